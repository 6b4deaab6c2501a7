//! Whether the data of a cluster is masked as its spec suggests. The evidence is in the databases, so it outlasts failovers and the
//! PostgresCluster itself.

use std::collections::BTreeMap;

use pgherd_core::agent_api::ScriptRecord;
use pgherd_crds::PostgresClusterSpec;

use crate::context::{declared_script::DeclaredScript, scripts::Masking};

/// `checksums` are those of the scripts' present texts. `records` is None if the primary's agent is of 0.4.0. That release erased no old values.
pub(super) fn judge_masking(
    spec: &PostgresClusterSpec,
    scripts: &[DeclaredScript],
    checksums: &BTreeMap<String, String>,
    records: Option<&[ScriptRecord]>,
) -> Masking {
    let is_copy = spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.recovery.is_some());
    let mut masking = Masking::default();
    for script in scripts.iter().filter(|script| script.is_for_copies()) {
        let plan = &script.plan;
        let is_its = |record: &&ScriptRecord| {
            record.name == plan.name && (record.database == plan.database || !script.names_database)
        };
        match records.map(|records| records.iter().rfind(is_its)) {
            Some(Some(record)) => {
                if checksums.get(&plan.name).is_some_and(|sha256| *sha256 != record.sha256) {
                    masking.changed.push(plan.name.clone());
                }
                if !record.is_erased {
                    masking.unerased.push(plan.name.clone());
                }
            }
            None if is_copy => masking.unerased.push(plan.name.clone()),
            Some(None) | None => masking.unrun.push(plan.name.clone()),
        }
    }
    masking
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::{test_support::cluster, validate::scripts::declare_scripts};

    #[test]
    fn only_a_record_of_erased_values_in_the_named_database_proves_masking() {
        let spec = cluster(
            "{instances: 1, storage: {size: 1Gi}, bootstrap: {recovery: {from: {backupRef: {name: b}}}}, \
             scripts: [{name: mask, run: EachCopy, database: app, secretKeyRef: {name: sql, key: a}}]}",
        )
        .spec;
        let record = |database: &str, is_erased| ScriptRecord {
            name: "mask".into(),
            database: database.into(),
            sha256: "ran".into(),
            is_erased,
        };
        for (records, unrun, unerased) in [
            (Some(vec![record("app", true)]), 0, 0),
            (Some(vec![record("app", false)]), 0, 1),
            (Some(vec![record("wiki", true)]), 1, 0),
            (Some(Vec::new()), 1, 0),
            (None, 0, 1),
        ] {
            let masking = judge_masking(&spec, &declare_scripts(&spec), &BTreeMap::new(), records.as_deref());
            assert_eq!((masking.unrun.len(), masking.unerased.len()), (unrun, unerased), "{records:?}");
        }
        for (sha256, changed) in [("ran", 0), ("other", 1)] {
            let checksums = [("mask".to_owned(), sha256.to_owned())].into();
            let masking = judge_masking(&spec, &declare_scripts(&spec), &checksums, Some(&[record("app", true)]));
            assert_eq!(masking.changed.len(), changed);
        }
    }
}
