//! `spec.bootstrap.recovery.keepFor`, with which a copy deletes itself.

use pgherd_core::{cluster::removal::expiry::KEEP_FOR, quantity::parse_spec_duration};
use pgherd_crds::v1alpha1::postgres_cluster::{ClusterDeletionPolicy, PostgresClusterSpec};

use super::Problems;

const FIELD: &str = "spec.bootstrap.recovery.keepFor";

/// True if the cluster is a copy that expires.
pub(super) fn validate_keep_for(spec: &PostgresClusterSpec, problems: &mut Problems) -> bool {
    let Some(text) = spec.keep_for() else { return false };
    if !parse_spec_duration(text).is_ok_and(|keep_for| KEEP_FOR.contains(&keep_for)) {
        problems.add(FIELD, "must be a whole number with m or h, from 10m to 24h");
    }
    if spec.deletion_policy != Some(ClusterDeletionPolicy::Delete) {
        problems.add(FIELD, "needs deletionPolicy: Delete; to keep the copy, remove spec.bootstrap");
    }
    if spec.backup.is_some() {
        problems.add(FIELD, "cannot be combined with backup; to keep the copy, remove spec.bootstrap");
    }
    true
}
