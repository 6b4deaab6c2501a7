//! `top`: asks each instance for its load, now or in the past. It changes nothing, and needs the same right as `psql`, because it shows
//! statements.

mod advice;
mod chart;
mod conclusion;
mod facts;
mod overview;
mod screen;
#[cfg(test)]
mod tests;

use std::time::Duration;

use console::Term;
use futures::future::join_all;
use pgherd_core::load::history::{LoadAnswerEnd, Record};
use tokio::time::{sleep, timeout};

use self::overview::{Answer, LoadOverview, Period};
use crate::{
    api::CLUSTERS,
    cli::Top,
    diagnosis::{State, find_state},
    error::{DONE, Error, Result},
    exec::{EXEC, Instance, PROGRAM, Server, describe_failure, failed_to_run},
    screens::members::list_pods,
    session::Session,
    terminal, time, wait,
};

/// An instance whose node is lost must not hide the others for long.
const PRESENT_TIMEOUT: Duration = Duration::from_secs(20);
const PAST_TIMEOUT: Duration = Duration::from_secs(60);
/// Each look starts a small program in every instance, and the past changes slowly.
const PRESENT_PAUSE: Duration = Duration::from_secs(2);
const PAST_PAUSE: Duration = Duration::from_secs(30);

pub(crate) async fn run(session: &Session, call: &Top) -> Result<i32> {
    if !call.watch {
        return terminal::print(&look(session, call).await?).map(|()| DONE);
    }
    let watching = async {
        let mut has_shown = false;
        loop {
            match look(session, call).await {
                Ok(screen) => show(session, &screen)?,
                // A restart of the instances, or of the API server, is a reason to go on watching.
                Err(error @ (Error::Unreachable { .. } | Error::Failed(_))) if has_shown => {
                    terminal::warn(&error.to_string())
                }
                Err(error) => return Err(error),
            }
            has_shown = true;
            sleep(if call.since.is_some() { PAST_PAUSE } else { PRESENT_PAUSE }).await;
        }
    };
    wait::limit(session, watching).await
}

/// A terminal is redrawn. A pipe gets one screen, or one line of JSON, after the other.
fn show(session: &Session, screen: &str) -> Result<()> {
    if terminal::width().is_some() && !session.wants_json {
        Term::stdout().clear_screen().map_err(|error| Error::Io("clear the screen".to_owned(), error))?;
    }
    terminal::print(screen)
}

async fn look(session: &Session, call: &Top) -> Result<String> {
    let (name, now) = (&call.cluster.name, session.now());
    let at = call.at.as_deref().map(|text| time::parse_moment("--at", "", text, &now)).transpose()?;
    let period = Period::choose(call.since, at, &now)?;
    let cluster = session.api.get(CLUSTERS, name).await?;
    if find_state(&cluster) == State::Stopped {
        return Err(Error::Failed(format!(
            "{name} is stopped. Its history is on its volumes, and can be shown when it runs again."
        )));
    }
    let pods = list_pods(&cluster);
    let first = pods.first().ok_or_else(|| Error::Failed(format!("{name} has no instance yet.")))?;
    session.api.require("create", EXEC, first).await?;
    let answers = join_all(pods.iter().map(|pod| ask(Instance { session, pod }, period))).await;
    let answers = Vec::from_iter(pods.into_iter().zip(answers.into_iter().collect::<Result<Vec<_>>>()?));
    let style = session.style();
    let overview = LoadOverview::new(&cluster, period, answers, &style.now);
    if overview.instances.is_empty() {
        return Err(Error::Failed(format!("No instance of {name} has told its load. {}", overview.notes.join(" "))));
    }
    Ok(match (session.wants_json, call.watch) {
        (true, true) => overview.to_json(&style).to_string(),
        (true, false) => format!("{:#}", overview.to_json(&style)),
        (false, _) => screen::draw(&overview, &style).join("\n"),
    })
}

async fn ask(instance: Instance<'_>, period: Period) -> Result<Answer> {
    let bounds = period.bounds().map(|(from, to)| [format!("--from-ms={from}"), format!("--to-ms={to}")]);
    let program = Vec::from_iter([PROGRAM, "show-load"].into_iter().chain(bounds.iter().flatten().map(String::as_str)));
    let time_limit = if bounds.is_some() { PAST_TIMEOUT } else { PRESENT_TIMEOUT };
    let Ok(output) = timeout(time_limit, instance.start(&program, None)?.wait_with_output()).await else {
        return Ok(Answer::Failed(format!("it has not answered within {} seconds", time_limit.as_secs())));
    };
    let output = output.map_err(failed_to_run)?;
    Ok(match output.status.code() {
        Some(0) => parse_answer(&output.stdout),

        _ => Answer::Failed(describe_failure(&output)),
    })
}

fn parse_answer(bytes: &[u8]) -> Answer {
    let mut lines = bytes.trim_ascii_end().split(|byte| *byte == b'\n');
    let end = lines.next_back().and_then(|line| serde_json::from_slice::<LoadAnswerEnd>(line).ok());
    match (lines.map(serde_json::from_slice::<Record>).collect(), end) {
        (Ok(records), Some(end)) => Answer::Records(records, end.saving),
        (Err(error), _) => Answer::Failed(format!("its answer can't be read: {error}")),
        (_, None) => Answer::Failed("its answer is incomplete".to_owned()),
    }
}
