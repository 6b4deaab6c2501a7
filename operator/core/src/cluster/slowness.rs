//! Slow is not dead: when an instance counts as slow, and when a slow primary is given up.
//!
//! Stopping a primary ends every session and empties its cache, so it needs two parties. The holder writes a [`PrimaryStall`] into the register
//! while nothing advances. The operator confirms the stall once it has lasted and a healthy replica can take over. Only then does the holder
//! kill PostgreSQL and release its Lease, and the usual failover follows. The safety of that failover does not depend on anything here.

use crate::{
    agent_api::{InstanceStatus, Phase, SlowPart, Slowness},
    cluster::{
        absence::find_absence,
        election::ElectionRules,
        register::{PrimaryStall, Register},
        view::ClusterView,
    },
    postgres::content::Content,
};

/// A part that has not responded for this many milliseconds is slow.
pub const SLOW_MS: u64 = 3_000;
/// An instance is still reported as slow for this many milliseconds after it has recovered. Storage that pauses for all instances does not
/// resume for all of them in the same moment, and the first one must not count as a healthy successor of the others.
pub const RECOVERING_MS: u64 = 5_000;
/// After this many milliseconds a stall is no longer taken for a pause, and remedies that cost more than a failover are tried.
pub const LASTING_MS: u64 = 300_000;

/// For how many milliseconds an instance has not seen each sign of life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Silences {
    /// Since a test write was completed.
    pub disk_ms: u64,
    /// Since PostgreSQL answered; 0 while no answer is expected.
    pub postgres_ms: u64,
    /// Since a new connection was opened that the postmaster has not answered; 0 while there is none.
    pub connection_ms: u64,
    /// Since WAL was written.
    pub wal_ms: u64,
    /// PostgreSQL has been started and has not answered yet.
    pub is_starting: bool,
}

/// What is slow now. A disk that stands still also stops PostgreSQL, so the disk is named first.
#[must_use]
pub fn find_slowness(silences: &Silences) -> Option<Slowness> {
    let server = if silences.is_starting { SlowPart::Recovery } else { SlowPart::Postgres };
    let parts = [(SlowPart::Disk, silences.disk_ms), (server, silences.postgres_ms)];
    if let Some((part, silent_ms)) = parts.into_iter().find(|(_, silent_ms)| *silent_ms >= SLOW_MS) {
        return Some(Slowness { part, silent_ms, stalled_ms: silent_ms.min(silences.wal_ms) });
    }
    // An open session gets its answers, so the server is not merely busy. Such sessions may write WAL, but no other client can connect.
    let silent_ms = silences.connection_ms;
    (silent_ms >= SLOW_MS).then_some(Slowness { part: SlowPart::Postgres, silent_ms, stalled_ms: silent_ms })
}

/// What a holder with this slowness writes into the register. A primary that still writes WAL is not stalled.
#[must_use]
pub fn find_stall(slowness: Option<Slowness>) -> Option<PrimaryStall> {
    let Slowness { part, stalled_ms, .. } = slowness.filter(|slowness| slowness.stalled_ms >= SLOW_MS)?;
    Some(PrimaryStall { part, ms: stalled_ms, is_confirmed: false })
}

/// PostgreSQL hangs on a healthy disk, and has done so for so long that a restart is the best remedy left.
#[must_use]
pub fn is_hung(slowness: Option<Slowness>, timeout_ms: u64) -> bool {
    find_stall(slowness).is_some_and(|stall| stall.part == SlowPart::Postgres && stall.ms >= LASTING_MS.max(timeout_ms))
}

/// What the operator knows when it looks at a stall.
#[derive(Clone, Copy, Debug)]
pub struct StallInput<'a> {
    /// The register, and what the pods said.
    pub view: &'a ClusterView<'a>,
    /// For how many milliseconds the Lease is unchanged. The stall has lasted that much longer than the register says.
    pub lease_age_ms: u64,
    /// For how many milliseconds a stall is tolerated.
    pub timeout_ms: u64,
    /// How many replicas every commit needs, whatever happens: W in mode `Required`, otherwise 0.
    pub required_acks: u32,
    /// For an election without a quorum.
    pub rules: ElectionRules,
}

/// What is done about a stalled primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StallVerdict {
    /// A replica could take over, but the stall is tolerated for this many more milliseconds.
    Tolerate {
        /// The time that is left.
        left_ms: u64,
    },
    /// No healthy replica can be elected, so the primary is kept.
    NoSuccessor,
    /// A replica can be elected, but its commits would wait for the very disk that stands still.
    SuccessorCouldNotCommit,
    /// The primary is given up.
    GiveUp,
}

/// Decides about the stall in the register. None if there is no stall, or if the role is already moving.
#[must_use]
pub fn decide_stall(input: &StallInput<'_>) -> Option<StallVerdict> {
    let (view, register) = (input.view, input.view.register);
    let stall = register.stall.filter(|_| !register.state().is_term_over())?;
    let stalled_ms = stall.ms.saturating_add(input.lease_age_ms);
    let can_succeed = |status: &InstanceStatus| is_healthy_replica(register, status);
    let healthy: Vec<&InstanceStatus> = view.others().filter(|status| can_succeed(status)).collect();
    let can_elect = match register.quorum.acks {
        // Only the primary itself could prove a successor.
        _ if input.rules.mode.needs_all_of_holder(register) => false,
        0 => healthy
            .iter()
            .any(|status| is_within_lag(status, input.rules) && !was_absent(register, status, input.rules)),
        _ => {
            let mut voters = register.sets().flat_map(|set| &set.voters).filter_map(|voter| view.answer_of(voter));
            voters.any(can_succeed) && view.can_elect(can_succeed)
        }
    };
    // A primary that only hangs comes back as a replica and acknowledges commits. One whose disk stands still can't.
    let could_commit = stall.part != SlowPart::Disk || healthy.len() > input.required_acks as usize;
    Some(match input.timeout_ms.saturating_sub(stalled_ms) {
        _ if !can_elect => StallVerdict::NoSuccessor,
        _ if !could_commit && stalled_ms < LASTING_MS => StallVerdict::SuccessorCouldNotCommit,
        0 => StallVerdict::GiveUp,
        left_ms => StallVerdict::Tolerate { left_ms },
    })
}

/// The register with its stall confirmed, or with the confirmation taken back. None if it is so already.
#[must_use]
pub fn register_stall_answered(register: &Register, is_confirmed: bool, lease_age_ms: u64) -> Option<Register> {
    let stall = register.stall.filter(|stall| stall.is_confirmed != is_confirmed)?;
    // This write makes the Lease new again, so its age moves into the stall.
    let ms = stall.ms.saturating_add(lease_age_ms);
    Some(Register { stall: Some(PrimaryStall { is_confirmed, ms, ..stall }), ..register.clone() })
}

fn is_healthy_replica(register: &Register, status: &InstanceStatus) -> bool {
    let is_standby = matches!(status.phase, Phase::Replica | Phase::Sealed) && status.postgres_up;
    let is_current = status.system_id == register.system_id && register.find_restore_missed_by(status).is_none();
    is_standby && status.slowness.is_none() && is_current
}

fn is_within_lag(status: &InstanceStatus, rules: ElectionRules) -> bool {
    rules.max_lag.is_none_or(|bound| rules.last.flushed.bytes_since(status.received_lsn) <= bound)
}

/// An election would not promote such a replica while the stalled primary answers.
fn was_absent(register: &Register, status: &InstanceStatus, rules: ElectionRules) -> bool {
    let content = status.history.clone().map(|history| Content { history, lsn: status.received_lsn });
    let mark = register.known_mark(rules.last.mark);
    content.and_then(|content| find_absence(register, mark, status.term, &content)).is_some()
}
