//! What failure detection carries from one reconcile to the next. Losing it costs time and numbers in the status, never safety.

use std::collections::BTreeMap;

use pgherd_core::cluster::{
    former_primary::FailoverClock,
    observation::Observation,
    preferred::Attendance,
    register::{LeaseView, Term},
};
use pgherd_crds::v1alpha1::postgres_cluster::LastFailover;

use super::{changes::ChangesMemory, demotion::ArchiveGoal};
use crate::{clock::Now, postgres_cluster::observe::Observed};

/// What the decisions remember about one cluster.
#[derive(Debug, Default)]
pub struct Memory {
    /// Set while changes of role labels get no answer in time.
    pub label_pause: Option<LabelPause>,
    /// Since when the Lease has not changed, and who has not answered for how long.
    pub observation: Option<Observation>,
    /// The register's term, and when it was first seen (milliseconds of the monotonic clock).
    pub term_since: Option<(Term, u64)>,
    /// For how long the present failover has lasted. It bounds the wait for the former primary.
    pub failover_clock: Option<FailoverClock>,
    /// The winner of a failover that is not on record yet.
    pub awaited_winner: Option<AwaitedWinner>,
    /// The last failover that was completed here.
    pub last_failover: Option<LastFailover>,
    /// The unlogged relations in use that the primaries of the last two terms have reported last.
    pub used_unlogged: BTreeMap<Term, Vec<String>>,
    /// Since when too few voters stream for a commit to be acknowledged.
    pub commits_wait_since_ms: Option<u64>,
    /// Which voters are missing, for mode `Preferred`.
    pub attendance: Attendance,
    /// Since when a follower of a standby has met the target of `promote`.
    pub target_met_since_ms: Option<u64>,
    /// What the archive of a cluster that is being demoted has to reach.
    pub archive_goal: Option<ArchiveGoal>,
    /// The part for planned changes.
    pub changes: ChangesMemory,
}

/// The winner of an election that is not on record yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AwaitedWinner {
    /// The term that it was chosen for.
    pub term: Term,
    /// When it was first seen to take writes, in milliseconds since the Unix epoch.
    pub promoted_at_ms: Option<i64>,
}

/// A reconcile that waits for a label can't watch the primary, and what it has read of the register gets too old to be replaced. So after a
/// timeout, the reconciles go straight to the Services for a while.
#[derive(Clone, Debug)]
pub struct LabelPause {
    /// On the monotonic clock.
    pub until_ms: u64,
    /// The message in the status.
    pub why: String,
}

impl Memory {
    /// Takes in what this reconcile saw.
    pub fn observe(&mut self, lease: &LeaseView, observed: &Observed, now: Now) {
        let read_at_ms = if observed.read_at_ms > 0 { observed.read_at_ms } else { now.monotonic_ms };
        let view = observed.view_over(&lease.register);
        let before = self.observation.as_ref();
        let observation = Observation::update(before, read_at_ms, observed.asked_ms, &lease.version, &view);
        self.observation = Some(Observation { read_ms: observed.read_ms, ..observation });
        let since_ms = self.commits_wait_since_ms.unwrap_or(now.monotonic_ms);
        self.commits_wait_since_ms = view.commits_wait().then_some(since_ms);
        let present = lease.register.term;
        if let Some(primary) = view.admitting_primary() {
            // The report of the term before is needed until the switchover from that term is in the status.
            self.used_unlogged.retain(|term, _| term.next() == present);
            self.used_unlogged.extend(primary.health.used_unlogged_relations().map(|used| (present, used.to_vec())));
        }
        if self.term_since.is_none_or(|(term, _)| term != present) {
            self.term_since = Some((present, now.monotonic_ms));
        }
        self.failover_clock = FailoverClock::update(self.failover_clock, &lease.register, now.wall, now.monotonic_ms);
    }

    /// For how long a pod's agent has not answered, in milliseconds.
    #[must_use]
    pub fn unreachable_ms(&self, pod: &str) -> Option<u64> {
        self.observation.as_ref()?.unreachable_ms(pod)
    }
}
