//! Runs the scripts of `spec.scripts` on the primary. A script may take hours, so it runs in a task while the operator asks how far it is.

mod attempt;
pub(crate) mod copy;
mod erase;
mod error;
mod login;
mod records;
mod run;

use std::time::Duration;

use pgherd_core::{
    agent_api::{ScriptRecord, ScriptsReport, ScriptsRequest},
    cluster::register::Term,
};
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;

pub use self::error::ScriptError;
use self::run::{ScriptOutcome, run_script};
use crate::{
    base::layout::Layout,
    state::{agent::Agent, script_runner::Run},
};

/// An answer waits this long for the scripts to end, so that short ones need only one request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The records of the scripts that have run in any database, oldest first.
///
/// # Errors
/// [`ScriptError`] if this is not a primary that admits clients, or if the records of a database can't be read.
pub async fn list_records(agent: &Agent) -> Result<Vec<ScriptRecord>, ScriptError> {
    find_open_term(agent)?;
    records::list_all(&agent.layout).await
}

fn find_open_term(agent: &Agent) -> Result<Term, ScriptError> {
    match agent.lease.led_term() {
        Some(term) if agent.server.admission.is_open(agent.server.postgres.generation()) => Ok(term),
        _ => Err(ScriptError::Interrupted("the instance is not a primary that admits clients".to_owned())),
    }
}

/// Starts the scripts unless they are running, and says how far they are.
pub async fn answer(agent: &Agent, request: ScriptsRequest) -> ScriptsReport {
    let mut current = agent.scripts.0.lock().await;
    let term = match find_open_term(agent) {
        Ok(term) => term,
        Err(error) => return ScriptsReport::Interrupted { why: error.to_string() },
    };
    let stopped = current.take_if(|run| run.request != request || run.term != term).map(|run| run.task);
    let run = current.get_or_insert_with(|| {
        let first = request.scripts.first().map(|script| script.plan.name.clone()).unwrap_or_default();
        let (sender, report) = watch::channel(ScriptsReport::Running { name: first });
        let stop = CancellationToken::new();
        let work = run_all(agent.layout.clone(), request.clone(), sender, stop.clone());
        let task = tokio::spawn(async move {
            // The run before has to take its attempt back first.
            if let Some(stopped) = stopped
                && let Err(error) = stopped.await
            {
                tracing::warn!(error = %error, "the previous run of the scripts has ended abnormally");
            }
            work.await;
        });
        Run { request, term, report, task, _stop: stop.drop_guard() }
    });
    let has_ended = timeout(ANSWER_TIMEOUT, &mut run.task).await.is_ok();
    let report = run.report.borrow().clone();
    if has_ended {
        *current = None;
    }
    report
}

async fn run_all(
    layout: Layout,
    request: ScriptsRequest,
    report: watch::Sender<ScriptsReport>,
    stop: CancellationToken,
) {
    let mut outdated = Vec::new();
    for script in &request.scripts {
        let name = script.plan.name.clone();
        report.send_replace(ScriptsReport::Running { name: name.clone() });
        match run_script(&layout, script, &stop).await {
            Ok(ScriptOutcome::Ran | ScriptOutcome::RanBefore) => {}
            Ok(ScriptOutcome::RanWithOtherText) => outdated.push(name),
            Err(error) => {
                report.send_replace(match error {
                    ScriptError::Failed(why) => ScriptsReport::Failed { name, why },
                    ScriptError::Interrupted(why) => ScriptsReport::Interrupted { why },
                });
                return;
            }
        }
    }
    report.send_replace(ScriptsReport::Done { outdated });
}
