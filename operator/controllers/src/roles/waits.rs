//! The problems of roles that pass by themselves. Pure.

use pgherd_core::postgres::roles::{Lack, RoleProblem};
use pgherd_crds::PostgresCluster;

use crate::context::roles::AWAITS_MIGRATION;

/// What the role waits for. None if the problem needs the user.
pub(super) fn find_wait(cluster: &PostgresCluster, problem: &RoleProblem) -> Option<String> {
    if problem.lacks == Lack::ExtensionFiles {
        return Some(problem.message.clone());
    }
    let database = problem.find_absent_database().filter(|name| may_migration_create(cluster, name))?;
    Some(format!("the database \"{database}\" {AWAITS_MIGRATION}"))
}

/// Without a list, only the source knows which databases come. All of them exist once the migration has begun.
fn may_migration_create(cluster: &PostgresCluster, database: &str) -> bool {
    let Some(spec) = &cluster.spec.migration else { return false };
    let status = cluster.status.as_ref().and_then(|status| status.migration.as_ref());
    let is_renamed = spec.rename.as_ref().and_then(|rename| rename.postgres_database.as_deref()) == Some(database);
    let is_chosen = spec.databases.as_ref().is_none_or(|names| names.iter().any(|name| name == database));
    (is_renamed || is_chosen) && status.is_none_or(|status| !status.phase.is_begun())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_role_waits_only_for_an_absent_database_that_a_migration_has_yet_to_create() {
        let waits = |migration: Value, phase: &str, message: &str| {
            let cluster = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": "new"},
                "spec": {"instances": 1, "storage": {"size": "1Gi"}, "migration": migration}, "status": {"migration": {"phase": phase}}});
            let problem = RoleProblem::new("web", Lack::Database("shop".to_owned()), message);
            find_wait(&serde_json::from_value(cluster).unwrap(), &problem).is_some()
        };
        let (from, absent) = (json!({"clusterRef": {"name": "old"}}), "the database \"shop\" does not exist yet");
        assert!(waits(json!({"from": from}), "Refused", absent));
        assert!(waits(json!({"from": from, "databases": ["shop"]}), "Pending", absent));
        assert!(waits(
            json!({"from": from, "databases": ["crm"], "rename": {"postgresDatabase": "shop"}}),
            "Pending",
            absent
        ));
        assert!(!waits(json!({"from": from, "databases": ["crm"]}), "Pending", absent));
        assert!(!waits(json!({"from": from}), "Copying", absent));
        assert!(!waits(json!({"from": from}), "Pending", "permission denied"));
        assert!(!waits(Value::Null, "Pending", absent));
    }
}
