//! The condition `OutsideReplicaCurrent`: whether a failback is still possible.

use jiff::SignedDuration;
use pgherd_crds::{
    Reason,
    v1alpha1::{conditions::OUTSIDE_REPLICA_CURRENT, postgres_cluster::OutsideReplicaState},
};

use super::{Draft, StatusInput};
use crate::{
    condition::Status,
    postgres_cluster::status::outside_replica::{build_outside_replica, find_age},
};

/// A replica is away for a moment after each switchover, and when it restarts.
const GONE_AFTER: SignedDuration = SignedDuration::from_mins(2);

/// Only there while it is False.
pub(super) fn outside_replica_current(input: &StatusInput<'_>) -> Option<Draft> {
    let replica = build_outside_replica(input)?;
    let at = replica.replay_lsn.as_ref().map(|lsn| format!(" at {lsn}")).unwrap_or_default();
    let (reason, message) = match replica.state {
        OutsideReplicaState::Stalled => (
            Reason::OutsideReplicaStalled,
            format!(
                "the outside replica is connected, but its replay stands{at}, so promoting it would lose commits. Its log says why. \
                 Usually its max_wal_senders or max_connections is lower than this cluster's"
            ),
        ),
        OutsideReplicaState::Disconnected if find_age(&replica, input.now.wall)? >= GONE_AFTER => {
            (Reason::OutsideReplicaGone, format!("the outside replica has disconnected{at}. Its log says why"))
        }
        _ => return None,
    };
    Some(Draft::new(OUTSIDE_REPLICA_CURRENT, Status::False, reason, message))
}
