//! Whether the data of a cluster is masked as its spec suggests. The evidence is in the databases, so it outlasts failovers and the
//! PostgresCluster itself.

use std::collections::BTreeMap;

use pgherd_core::agent_api::ScriptRecord;

use crate::context::{declared_script::DeclaredScript, scripts::Masking};

/// `checksums` are those of the scripts' present texts.
pub(super) fn judge_masking(
    scripts: &[DeclaredScript],
    checksums: &BTreeMap<String, String>,
    records: &[ScriptRecord],
) -> Masking {
    let mut masking = Masking::default();
    for script in scripts.iter().filter(|script| script.is_for_copies()) {
        let plan = &script.plan;
        let is_its = |record: &&ScriptRecord| {
            record.name == plan.name && (record.database == plan.database || !script.names_database)
        };
        let Some(record) = records.iter().rfind(is_its) else {
            masking.unrun.push(plan.name.clone());
            continue;
        };
        if checksums.get(&plan.name).is_some_and(|sha256| *sha256 != record.sha256) {
            masking.changed.push(plan.name.clone());
        }
        if !record.is_erased {
            masking.unerased.push(plan.name.clone());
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
            (vec![record("app", true)], 0, 0),
            (vec![record("app", false)], 0, 1),
            (vec![record("wiki", true)], 1, 0),
            (Vec::new(), 1, 0),
        ] {
            let masking = judge_masking(&declare_scripts(&spec), &BTreeMap::new(), &records);
            assert_eq!((masking.unrun.len(), masking.unerased.len()), (unrun, unerased), "{records:?}");
        }
        for (sha256, changed) in [("ran", 0), ("other", 1)] {
            let checksums = [("mask".to_owned(), sha256.to_owned())].into();
            let masking = judge_masking(&declare_scripts(&spec), &checksums, &[record("app", true)]);
            assert_eq!(masking.changed.len(), changed);
        }
    }
}
