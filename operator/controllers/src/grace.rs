//! When an object that lacks another object counts as stalled. Pure.
//!
//! GitOps tools apply the objects of a commit in any order, and fail the sync as soon as one is `Stalled`. So a Backup, BackupSchedule or
//! PostgresRole is `Reconciling` at first, which gives the other objects time to arrive.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::stored_time::has_passed;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{RECONCILING, STALLED},
        shared::Condition,
    },
};

use crate::condition::Status;

const GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(1);

/// Blockers that another object of the same commit can remove. A role can be refused for lack of a Secret, a group or a database.
const MAY_PASS: [Reason; 6] = [
    Reason::ClusterNotFound,
    Reason::ClusterMissing,
    Reason::ClusterDeleted,
    Reason::NoObjectStore,
    Reason::RoleRefused,
    Reason::RoleConflict,
];

/// Whether the blocker stalls an object with these published conditions. If not, the caller must publish `Reconciling`, because the grace
/// period is counted from that condition.
pub(super) fn is_stalled_by(blocker: Reason, published: &[Condition], now: Timestamp) -> bool {
    let find_true =
        |type_| published.iter().find(|condition| condition.type_ == type_ && condition.status == Status::True);
    let since = find_true(RECONCILING).and_then(|condition| condition.last_transition_time.parse().ok());
    let has_lasted = since.is_some_and(|since| has_passed(GRACE_PERIOD, since, now));
    !MAY_PASS.contains(&blocker) || has_lasted || find_true(STALLED).is_some()
}
