//! Finds out what a promotion would break or change, while the source still serves. It reads only this instance's own copy.

mod catalog;
mod failback;
mod settings;

use std::{sync::Arc, time::Duration};

use pgherd_core::agent_api::{FollowerStage, Readiness};
use tokio::time::{Instant, sleep};

use super::await_source_server;
use crate::{
    base::causes::describe_chain,
    observe::differences::{SourceFiles, find_differences},
    postgres::{access::explain_refusal, sql::Session},
    state::{agent::Agent, error::StepError},
};

const TICK: Duration = Duration::from_millis(500);
const SHORTEST_PAUSE: Duration = Duration::from_secs(10);
/// With many databases, the pause is so many times as long as the check.
const PAUSE_FACTOR: u32 = 20;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Never ends.
pub async fn keep_checking(agent: Arc<Agent>) {
    let mut last = None;
    loop {
        await_source_server(&agent).await;
        sleep(TICK).await;
        // Clients wait once `promote` is set, so that change alone starts no check.
        let config = agent.config();
        let access = (config.hba.clone(), config.plain_clients, config.outside_replica.clone());
        let basis =
            (config.source_server().cloned(), config.parameters.clone(), access, agent.server.postgres.generation());
        let is_recent = last.as_ref().is_some_and(|(known, due)| *known == basis && Instant::now() < *due);
        if is_recent || !is_following(&agent) || agent.server.postgres.log().recovery().consistent_at.is_none() {
            continue;
        }
        let began = Instant::now();
        match check(&agent).await {
            Ok(found) if is_following(&agent) => {
                agent.board.update(|status| status.follower.get_or_insert_default().readiness = Some(found))
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(error = describe_chain(&error), "failed to check what the promotion would break")
            }
        }
        last = Some((basis, Instant::now() + SHORTEST_PAUSE.max(began.elapsed() * PAUSE_FACTOR)));
    }
}

pub(super) fn is_following(agent: &Agent) -> bool {
    agent.server.role().is_some()
        && agent.board.status().follower.is_some_and(|follower| follower.stage == FollowerStage::Following)
}

async fn check(agent: &Agent) -> Result<Readiness, StepError> {
    let session = match Session::connect_own(&agent.layout, "postgres", TIMEOUT).await {
        Ok(session) => session,
        Err(error) => {
            let Some(said) = error.refusal() else { return Err(error.into()) };
            let remedy = catalog::find_login_remedy(&error);
            let why = format!(
                "pgherd needs the superuser postgres and the database postgres: {}",
                explain_refusal(&error, said)
            );
            return Ok(Readiness { blockers: vec![why + &remedy.unwrap_or_default()], ..Readiness::default() });
        }
    };
    let source = SourceFiles::read_kept(&agent.layout.pgdata)?;
    let mut found = Readiness { differences: find_differences(agent, &source).await?, ..Readiness::default() };
    catalog::check(agent, &session, &mut found).await?;
    settings::check(agent, &source.shown.unwrap_or_default(), &mut found.differences).await?;
    found.failback = Some(failback::check(agent, &session).await?);
    Ok(found)
}

/// Keeps the last findings for the status of the promoted cluster. A forced promotion has passed over the blockers.
pub(in crate::steps::standby) fn add_findings(agent: &Agent, differences: &mut Vec<String>) {
    let found = agent.board.status().follower.and_then(|follower| follower.readiness).unwrap_or_default();
    for finding in found.blockers.into_iter().chain(found.differences) {
        if !differences.contains(&finding) && finding != settings::KEEPS_NO_WAL {
            differences.push(finding);
        }
    }
}
