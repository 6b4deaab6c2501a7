//! Watches whether this instance is slow, and gives up the role for a healthy successor. The other remedy is in
//! [`crate::steps::hung`]. The rules are in [`pgherd_core::cluster::slowness`].
//!
//! The watching task never touches a volume, because it must go on while the disk stands still.

use std::{sync::Arc, time::Duration};

use pgherd_core::{
    agent_api::{Phase, SlowPart, Slowness},
    cluster::{
        register::PrimaryStall,
        slowness::{RECOVERING_MS, SLOW_MS, Silences, find_slowness, find_stall},
    },
};

use crate::{
    base::clock::Boottime,
    lease::holding::{HolderActivity, PrimaryLeadership},
    state::{agent::Agent, status},
};

/// The instance is judged this often, and whenever the register changes.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// What the watching task remembers between two checks.
struct Watch {
    started_at: Boottime,
    /// PostgreSQL's silence is counted from here at the earliest. It can't be expected to answer while its disk stands still.
    disk_was_slow_at: Boottime,
    /// The part that was slow last, and when.
    last_slow: Option<(SlowPart, Boottime)>,
}

/// Keeps the status's `slowness` current, and gives up the role when the operator has confirmed a stall; never ends.
pub async fn keep_watching(agent: Arc<Agent>) {
    let started_at = Boottime::now();
    let mut watch = Watch { started_at, disk_was_slow_at: started_at, last_slow: None };
    let mut register = agent.lease.register.subscribe();
    // A stall that an earlier run of this task has shown must be taken back, or it would end a healthy primary.
    let mut shown = agent.board.status().slowness;
    loop {
        let slowness = watch.observe(&agent);
        if slowness != shown {
            show(&agent, shown, slowness);
            shown = slowness;
        }
        give_up_if_confirmed(&agent).await;
        tokio::select! {
            biased;
            Ok(()) = register.changed() => {}
            () = agent.tick(CHECK_EVERY) => {}
        }
    }
}

impl Watch {
    fn observe(&mut self, agent: &Agent) -> Option<Slowness> {
        let (now, vitals) = (Boottime::now(), &agent.server.vitals);
        let disk_ms = now.millis_since(vitals.disk.at().max(self.started_at));
        if disk_ms >= SLOW_MS {
            self.disk_was_slow_at = now;
        }
        let silent_since = |expected_from: Boottime| vitals.answer.at().max(expected_from).max(self.disk_was_slow_at);
        let expected_from = observe_expected_from(agent);
        let connection = expected_from.zip(vitals.connection_waits_since());
        let silences = Silences {
            disk_ms,
            postgres_ms: expected_from.map_or(0, |from| now.millis_since(silent_since(from))),
            connection_ms: connection
                .map_or(0, |(from, since)| now.millis_since(since.max(from).max(self.disk_was_slow_at))),
            wal_ms: now.millis_since(vitals.wal.at()),
            is_starting: !agent.server.has_answered(),
        };
        let Some(slowness) = find_slowness(&silences) else {
            let (part, at) = self.last_slow?;
            return (now.millis_since(at) < RECOVERING_MS).then(|| Slowness::recovered(part));
        };
        self.last_slow = Some((slowness.part, now));
        Some(slowness)
    }
}

/// From when on PostgreSQL is expected to answer. None if it is not: it is stopped, or it is a standby that still starts.
fn observe_expected_from(agent: &Agent) -> Option<Boottime> {
    let duty = agent.lease.leadership.borrow().map(|leadership| leadership.duty);
    match duty {
        Some(HolderActivity::Serve { excused_until }) => Some(excused_until),
        Some(HolderActivity::Prepare) => None,
        None => (agent.server.role().is_some() && agent.server.has_answered()).then_some(Boottime(0)),
    }
}

fn show(agent: &Agent, before: Option<Slowness>, now: Option<Slowness>) {
    agent.board.update(|status| status.slowness = now);
    match (before, now) {
        (None, Some(slowness)) => tracing::warn!(why = %slowness.part, "this instance is slow"),
        (Some(_), None) => tracing::info!("this instance responds in time again"),
        _ => {}
    }
    if find_stall(before).is_some() != find_stall(now).is_some() {
        agent.lease.renew_now();
    }
}

/// The stall that the next renewal writes into the register.
#[must_use]
pub fn observe_stall(agent: &Agent) -> Option<PrimaryStall> {
    let serves = agent.lease.leadership.borrow().is_some_and(|leadership| leadership.duty != HolderActivity::Prepare);
    find_stall(agent.board.status().slowness.filter(|_| serves))
}

/// Kills PostgreSQL and releases the Lease if the operator has confirmed a stall that still lasts. The control loop cleans up afterwards;
/// it may be waiting for the disk now.
async fn give_up_if_confirmed(agent: &Agent) {
    let lease = &agent.lease;
    let Some(PrimaryLeadership { term, .. }) = *lease.leadership.borrow() else { return };
    let is_confirmed = lease.register.borrow().as_ref().is_some_and(|seen| {
        lease.still_holds(&seen.lease.register, term) && seen.lease.register.confirmed_stall().is_some()
    });
    let Some(stall) = is_confirmed.then(|| observe_stall(agent)).flatten() else { return };
    let why = format!("this primary is given up for a healthy replica, because {}", stall.part);
    tracing::warn!(why, stalled_ms = stall.ms, "killing PostgreSQL");
    agent.server.postgres.kill();
    status::show_silence(&agent.board);
    agent.board.set_phase(Phase::Stopped, why);
    if let Err(error) = lease.release_stalled(term).await {
        tracing::warn!(error = %error, "failed to release the Lease; trying again");
    }
    agent.wake.notify_one();
}
