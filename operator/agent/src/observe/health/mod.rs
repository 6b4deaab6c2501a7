//! Looks for faults that clients notice although PostgreSQL runs, and reports them in [`pgherd_core::agent_api::Health`].
//!
//! Each check runs rarely, and at once when a line of PostgreSQL's log gives a reason. No check stops or restarts PostgreSQL.

mod app_database;
pub mod checksums;
mod cleanup;
mod extension_uses;
mod foreign_senders;
mod loads;
mod outside_replica;
pub(crate) mod own_access;
pub mod own_roles;
pub mod replay;
mod slot_copies;
mod slow_resets;
mod tablespaces;
mod unlogged;

use std::{sync::Arc, time::Duration};

use pgherd_core::agent_api::Incident;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

use crate::{base::clock::wall_time, lease::fencer::observe_last_fence, state::agent::Agent};

/// A check runs this often without a reason.
const CHECK_EVERY: Duration = Duration::from_secs(120);
/// The shortest pause between two checks, however often the log gives a reason.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// Whether a check is due is asked this often.
const TICK: Duration = Duration::from_secs(5);
/// The timeout of each statement.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs all checks; never ends.
pub async fn keep_checking(agent: Arc<Agent>) {
    report_fence(&agent);
    tokio::join!(
        app_database::keep_reporting(&agent),
        cleanup::keep_reporting(&agent),
        replay::keep_explaining(&agent),
        checksums::keep_counting(&agent),
        own_roles::keep_repairing(&agent),
        keep_reporting_kills(&agent),
        foreign_senders::keep_ending(&agent),
        foreign_senders::keep_room(&agent),
        loads::keep_dropping_orphans(&agent),
        loads::keep_reporting_readers(&agent),
        loads::keep_reporting_runs(&agent),
        outside_replica::keep_reporting(&agent),
        slot_copies::keep_refreshing(&agent),
        slow_resets::keep_reporting(&agent),
        tablespaces::keep_reporting(&agent),
        unlogged::keep_reporting(&agent),
        extension_uses::keep_reporting(&agent),
    );
}

/// Returns when the next check is due: `hint` was notified, the server has restarted, or [`CHECK_EVERY`] has passed.
/// If the last check did not get a good result, `soon` makes the next one follow within seconds.
async fn await_next_check(agent: &Agent, hint: &Notify, soon: bool) {
    let (generation, began) = (agent.server.postgres.generation(), Instant::now());
    sleep(MIN_PAUSE).await;
    while timeout(TICK, hint.notified()).await.is_err() {
        if soon || began.elapsed() >= CHECK_EVERY || agent.server.postgres.generation() != generation {
            return;
        }
    }
}

async fn keep_reporting_kills(agent: &Agent) {
    loop {
        let process = agent.server.postgres.log().clues.await_kill().await;
        let what = format!("its {process} was killed by signal 9, probably because it ran out of memory");
        tracing::warn!(what, "PostgreSQL has ended");
        agent.board.update(|status| status.health.last_kill = Some(build_incident(what)));
    }
}

fn report_fence(agent: &Agent) {
    if let Some(at) = observe_last_fence(&agent.layout) {
        let what = "PostgreSQL was killed because the instance had not renewed the Lease in time".to_owned();
        agent.board.update(|status| status.health.last_fence = Some(Incident { at: at.as_second(), what }));
    }
}

fn build_incident(what: String) -> Incident {
    Incident { at: wall_time().as_second(), what }
}
