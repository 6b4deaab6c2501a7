//! Decides whether a copy's volumes are deleted with it. A copy has no backups, so they stay if it may be the only database. Pure.

use pgherd_crds::v1alpha1::{
    conditions::{DATA_INTACT, HISTORY_COMPLETE, PRIMARY_AVAILABLE, VOLUMES_STAY},
    postgres_cluster::ClusterDeletionPolicy,
};

use crate::objects::Cluster;

/// The copy's `deletionPolicy`.
pub(super) fn decide_policy(source: &Cluster) -> ClusterDeletionPolicy {
    // Only a serving primary proves that the data is there. A hibernated cluster may have lost its volumes without knowing it.
    let has_data = source.condition(PRIMARY_AVAILABLE, "True").is_some();
    let is_losing =
        [DATA_INTACT, HISTORY_COMPLETE, VOLUMES_STAY].iter().any(|it| source.condition(it, "False").is_some());
    let is_going = source.metadata.deletion_timestamp.is_some();
    if has_data && !is_losing && !is_going { ClusterDeletionPolicy::Delete } else { ClusterDeletionPolicy::Retain }
}
