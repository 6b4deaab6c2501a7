//! Shows in the status how far a recovery, a promotion, a checkpoint or a stop is. The operator does not give up work that advances.

use std::{sync::Arc, time::Duration};

use pgherd_core::{
    agent_api::{Phase, Work, WorkKind},
    cluster::register::Term,
    watchdog::Watchdog,
};
use tokio::time::Instant;

use crate::{postgres::config::Role, state::agent::Agent};

/// Work is shown from the second look on, so the steps of a small database are not shown at all.
const SHOW_EVERY: Duration = Duration::from_secs(1);

/// Keeps the status's `work` current; never ends.
pub async fn keep_showing(agent: Arc<Agent>) {
    let postgres = &agent.server.postgres;
    // It outlasts a pause between two attempts, because a new attempt is no progress.
    let mut watchdog = Watchdog::new(Instant::now());
    let (mut bytes_before, mut shown, mut promotion) = (None, agent.board.status().work, None);
    loop {
        agent.tick(SHOW_EVERY).await;
        let kind =
            find_kind(&agent).filter(|kind| *kind != WorkKind::Promotion || is_first_promotion(&agent, &mut promotion));
        let seen = kind.map(|kind| (kind, postgres.activity()));
        let now = Instant::now();
        watchdog.observe(seen.map(|(kind, activity)| (postgres.generation(), kind, activity.advances(kind))), now);
        let work = seen.zip(bytes_before).map(|((kind, activity), bytes_before)| {
            let replays = matches!(kind, WorkKind::Recovery | WorkKind::Promotion);
            Work {
                kind,
                advances: activity.advances(kind),
                idle_ms: u64::try_from(watchdog.idle(now).as_millis()).unwrap_or(u64::MAX),
                replayed_lsn: activity.replayed.filter(|_| replays),
                written_bytes: (!replays).then(|| activity.checkpointer_bytes.saturating_sub(bytes_before)),
            }
        });
        bytes_before = seen.map(|(_, activity)| bytes_before.unwrap_or(activity.checkpointer_bytes));
        if work != shown {
            agent.board.update(|status| status.work = work);
            shown = work;
        }
    }
}

/// A server that crashes in each promotion works a little each time, and must not keep its term by that. `first` is the term and the
/// start of the server in which a promotion was last seen to begin.
fn is_first_promotion(agent: &Agent, first: &mut Option<(Term, u64)>) -> bool {
    let Some(term) = agent.lease.known().map(|register| register.term) else { return false };
    let present = Some((term, agent.server.postgres.generation()));
    *first = first.filter(|(known, _)| *known == term).or(present);
    *first == present
}

fn find_kind(agent: &Agent) -> Option<WorkKind> {
    let server = &agent.server;
    if server.postgres.is_stopping() {
        return Some(WorkKind::Stop);
    }
    let role = server.role()?;
    let is_chosen = || agent.lease.known().is_some_and(|register| agent.lease.still_holds(&register, register.term));
    if !server.has_answered() {
        Some(WorkKind::Recovery)
    } else if server.is_handing_over() {
        Some(WorkKind::Checkpoint)
    } else if (matches!(role, Role::Standby { .. }) && is_chosen()) || agent.board.status().phase == Phase::Promoting {
        Some(WorkKind::Promotion)
    } else {
        None
    }
}
