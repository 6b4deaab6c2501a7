//! Puts an earlier spec back where a rollout was stopped.

use std::borrow::Cow;

use pgherd_crds::{
    PostgresCluster, PostgresClusterSpec,
    v1alpha1::postgres_cluster::{RolloutPhase, UpgradePhase},
};
use serde_json::{Map, Value};

use crate::postgres_cluster::validate::rolled::{find_rolled_fields, replace_fields};

/// The cluster as it is to be worked on: where a rollout was stopped, with what the instances ran with before.
#[must_use]
pub fn put_back(cluster: &PostgresCluster) -> Cow<'_, PostgresCluster> {
    let rollout = cluster.status.as_ref().and_then(|status| status.rollout.as_ref());
    // The data is of the new version by then: what ran before can't read it.
    let is_upgraded = |worked: &Map<String, Value>| {
        let upgrade = cluster.status.as_ref().and_then(|status| status.upgrade.as_ref());
        let version =
            upgrade.filter(|upgrade| matches!(upgrade.phase, UpgradePhase::Starting | UpgradePhase::Completed));
        version.is_some_and(|upgrade| worked.get("/version") != Some(&Value::from(upgrade.version)))
    };
    let rollout = rollout.filter(|rollout| !is_upgraded(&rollout.worked));
    let stopped = rollout
        .filter(|rollout| rollout.phase == RolloutPhase::Stopped && rollout.refused == find_rolled_fields(cluster));
    let spec = stopped.and_then(|rollout| {
        let spec = replace_fields(&cluster.spec, &rollout.worked)?;
        // Where the spec names none, the operator may have another one by now.
        let image = spec.image.clone().or_else(|| rollout.worked_image.clone());
        Some(PostgresClusterSpec { image, ..spec })
    });
    match spec {
        Some(spec) => Cow::Owned(PostgresCluster { spec, ..cluster.clone() }),
        None => Cow::Borrowed(cluster),
    }
}

#[cfg(test)]
mod tests {
    use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::RolloutStatus};

    use super::*;
    use crate::postgres_cluster::test_support::{FULL, MINIMAL, cluster};

    fn stopped(spec: &str, before: &str) -> PostgresCluster {
        let mut cluster = cluster(spec);
        let (worked, refused) = (find_rolled_fields(&self::cluster(before)), find_rolled_fields(&cluster));
        let rollout = RolloutStatus { phase: RolloutPhase::Stopped, worked, refused, ..RolloutStatus::default() };
        cluster.status = Some(PostgresClusterStatus { rollout: Some(rollout), ..PostgresClusterStatus::default() });
        cluster
    }

    #[test]
    fn what_was_put_back_is_what_worked_and_nothing_else_changes() {
        for (spec, before) in [(FULL, MINIMAL), (MINIMAL, FULL), (FULL, FULL), (MINIMAL, MINIMAL)] {
            let cluster = stopped(spec, before);
            let spec = put_back(&cluster).spec.clone();
            let (found, worked) = (find_rolled_fields(&put_back(&cluster)), find_rolled_fields(&self::cluster(before)));
            for field in found.keys().chain(worked.keys()).filter(|field| !field.starts_with("/backup")) {
                assert_eq!(found.get(field), worked.get(field), "{field}");
            }
            assert_eq!((&spec.backup, &spec.synchronous), (&cluster.spec.backup, &cluster.spec.synchronous));
        }
    }

    #[test]
    fn only_a_change_of_what_was_refused_counts_again() {
        let mut cluster = stopped("{instances: 1, storage: {size: 1Gi}, image: bad}", MINIMAL);
        cluster.spec.instances = 2;
        assert_eq!(put_back(&cluster).spec.image, None);
        cluster.spec.image = Some("other".into());
        assert_eq!(put_back(&cluster).spec.image.as_deref(), Some("other"));
    }

    #[test]
    fn an_image_that_the_operator_chose_is_put_back_as_well() {
        let mut cluster = stopped("{instances: 1, storage: {size: 1Gi}, env: []}", MINIMAL);
        let rollout = cluster.status.as_mut().and_then(|status| status.rollout.as_mut()).unwrap();
        rollout.worked_image = Some("registry/pg:17.1".into());
        assert_eq!(put_back(&cluster).spec.image.as_deref(), Some("registry/pg:17.1"));
    }
}
