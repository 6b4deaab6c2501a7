//! Runs the scripts of `spec.scripts` on the primary. A script may take hours, so it runs in a task while the operator asks how far it is.

pub(crate) mod copy;
mod login;
mod run;

use std::time::Duration;

use pgherd_core::{
    agent_api::{ScriptsReport, ScriptsRequest},
    cluster::register::Term,
};
use tokio::{
    sync::{Mutex, watch},
    task::JoinHandle,
    time::timeout,
};

use self::run::{Outcome, ScriptError, run_script};
use crate::{agent::Agent, layout::Layout};

/// An answer waits this long for the scripts to end, so that short ones need only one request.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The scripts that the operator has sent last, until it has fetched their result.
#[derive(Default)]
pub struct ScriptRunner(Mutex<Option<Run>>);

struct Run {
    request: ScriptsRequest,
    /// The term in which the scripts were started. A result says nothing about the data of another term.
    term: Term,
    report: watch::Receiver<ScriptsReport>,
    task: JoinHandle<()>,
}

impl Drop for Run {
    /// This closes the session, and PostgreSQL rolls the script back.
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Starts the scripts unless they are running, and says how far they are.
pub async fn answer(agent: &Agent, request: ScriptsRequest) -> ScriptsReport {
    let mut current = agent.scripts.0.lock().await;
    let is_open = agent.server.admission.is_open(agent.server.postgres.generation());
    let Some(term) = agent.lease.led_term().filter(|_| is_open) else {
        return ScriptsReport::Interrupted { why: "the instance is not a primary that admits clients".to_owned() };
    };
    current.take_if(|run| run.request != request || run.term != term);
    let run = current.get_or_insert_with(|| {
        let first = request.scripts.first().map(|script| script.plan.name.clone()).unwrap_or_default();
        let (sender, report) = watch::channel(ScriptsReport::Running { name: first });
        let task = tokio::spawn(run_all(agent.layout.clone(), request.clone(), sender));
        Run { request, term, report, task }
    });
    let has_ended = timeout(ANSWER_WITHIN, &mut run.task).await.is_ok();
    let report = run.report.borrow().clone();
    if has_ended {
        *current = None;
    }
    report
}

async fn run_all(layout: Layout, request: ScriptsRequest, report: watch::Sender<ScriptsReport>) {
    let mut outdated = Vec::new();
    for script in &request.scripts {
        let name = script.plan.name.clone();
        report.send_replace(ScriptsReport::Running { name: name.clone() });
        match run_script(&layout, script).await {
            Ok(Outcome::Ran | Outcome::RanBefore) => {}
            Ok(Outcome::RanWithOtherText) => outdated.push(name),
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
