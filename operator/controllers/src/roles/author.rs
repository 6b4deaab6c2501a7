//! Who has seen a role's declaration. [`pgherd_core::postgres::roles::record`] says what follows from that. Pure.

use kube::ResourceExt;
use pgherd_core::postgres::roles::record::RecordAuthor;
use pgherd_crds::{PostgresCluster, v1alpha1::postgres_cluster::RestorePhase};

/// `declarer` is the UID of the cluster or of a PostgresRole. None during a restore in place, because the primary may already have the
/// restored data, while the status does not say so yet.
pub(super) fn find_author(cluster: &PostgresCluster, declarer: &str) -> Option<RecordAuthor> {
    let restores = || cluster.status.iter().flat_map(|status| status.restore.iter().chain(&status.earlier_restore));
    if restores().any(|restore| matches!(restore.phase, RestorePhase::Stopping | RestorePhase::Restoring)) {
        return None;
    }
    let completed = restores().find(|restore| restore.phase == RestorePhase::Completed);
    Some(RecordAuthor {
        cluster: cluster.uid().unwrap_or_default(),
        declarer: declarer.to_owned(),
        restored_at: completed.and_then(|restore| restore.completed_at.clone()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::test_support::cluster;

    #[test]
    fn only_a_completed_restore_changes_the_author() {
        let author = |status| {
            let mut shop = cluster("{instances: 1, storage: {size: 1Gi}}");
            shop.status = Some(serde_json::from_value(status).unwrap());
            find_author(&shop, "role")
        };
        let done = json!({"id": "a", "phase": "Completed", "completedAt": "2027-01-01T00:00:00Z"});
        let (new, restored) = (author(json!({})), author(json!({"restore": done})));
        assert!(new.is_some() && restored.is_some() && new != restored);
        assert_eq!(author(json!({"term": 7, "timeline": 3, "systemId": "1"})), new);
        for phase in ["Checking", "Refused", "Failed", "Ignored"] {
            assert_eq!(author(json!({"restore": {"id": "b", "phase": phase}, "earlierRestore": done})), restored);
        }
        assert_eq!(author(json!({"restore": {"id": "b", "phase": "Restoring"}, "earlierRestore": done})), None);
    }
}
