//! The condition `CommitsReplicated`: whether the primary of a cluster with replicas commits on its own disk only.

use pgherd_crds::{
    Reason,
    v1alpha1::conditions::{COMMITS_REPLICATED, READY},
};

use super::{Draft, StatusInput};
use crate::condition::Status;

/// Only there while it is False. A cluster whose first replicas are still being built has lost nothing, and does not show it.
pub(super) fn commits_replicated(input: &StatusInput<'_>) -> Option<Draft> {
    let cluster = input.cluster;
    let (register, primary) = (input.own_register()?, input.holder_status().filter(|it| it.is_primary)?);
    let is_alone = cluster.may_write_alone() && cluster.acks > 0 && register.quorum_to_apply().acks == 0;
    let had_replicas = cluster.status.synchronous.as_ref().is_some_and(|it| it.effective > 0)
        || input.published(COMMITS_REPLICATED).is_some_and(|known| known.reason == Reason::WritesAlone)
        || (input.was_true(READY) && !primary.health.late_replicas.is_empty());
    let message = format!(
        "no replica confirms commits, so new commits are only on the disk of {}, and a failover would wait for it",
        primary.pod
    );
    (is_alone && had_replicas).then(|| Draft::new(COMMITS_REPLICATED, Status::False, Reason::WritesAlone, message))
}
