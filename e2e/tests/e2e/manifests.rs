//! The manifests that tests apply, as a user writes them.

use pgherd_e2e::{postgres::major, rules::SETTINGS, store};

/// A PostgresCluster with volumes of 1 GiB. `more` is the rest of its spec: lines of YAML, indented by two spaces.
pub(crate) fn cluster(name: &str, instances: u32, more: &str) -> String {
    format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {{name: {name}}}\nspec:\n  {}\n  \
         instances: {instances}\n  storage: {{size: 1Gi}}\n{more}",
        version()
    )
}

/// The same, with the settings that [`Rules::All`](pgherd_e2e::rules::Rules::All) needs.
pub(crate) fn cluster_with_settings(name: &str, instances: u32, more: &str) -> String {
    cluster(name, instances, &format!("{SETTINGS}{more}"))
}

/// The same as [`cluster`], for poolers in mode `Transaction`. The tests' PgBouncer has the flaw for which a new pooler refuses that mode.
pub(crate) fn cluster_accepting_pooler_flaw(name: &str, instances: u32, more: &str) -> String {
    let accepting = "metadata: {annotations: {pgherd.dev/accept-pooler-flaw: CVE-2026-145683}, ";
    cluster(name, instances, more).replacen("metadata: {", accepting, 1)
}

/// The line of a spec that says which PostgreSQL it is.
pub(crate) fn version() -> String {
    format!("version: {}", major())
}

/// The part of a spec that makes a commit wait for one replica.
pub(crate) const REQUIRED: &str = "  synchronous: {mode: Required, replicas: 1}\n";

/// The part of a spec that lets a commit wait for no replica.
pub(crate) const ASYNCHRONOUS: &str = "  synchronous: {mode: \"Off\"}\n";

/// The part of a spec that archives and backs up to the tests' store.
pub(crate) fn backup_to_store() -> String {
    format!("  backup:\n{}", store::object_store_yaml(4))
}

/// The same, for a cluster that starts empty without asking the store.
pub(crate) fn throwaway_backup() -> String {
    backup_to_store() + "    restoreOnCreate: Never\n"
}

/// The part of a spec that recovers from a Backup object.
pub(crate) fn recovery_from_object(backup: &str) -> String {
    format!("  bootstrap:\n    recovery:\n      from: {{backupRef: {{name: {backup}}}}}\n")
}

/// The part of a spec that recovers from the bucket alone: the newest backup of a cluster of that name.
pub(crate) fn recovery_from_bucket(cluster: &str) -> String {
    format!("  bootstrap:\n    recovery:\n      from:\n        cluster: {cluster}\n{}", store::object_store_yaml(8))
}

/// A Backup.
pub(crate) fn backup(name: &str, cluster: &str) -> String {
    format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: Backup\nmetadata: {{name: {name}}}\nspec: {{clusterRef: {{name: {cluster}}}}}\n"
    )
}

/// A BackupSchedule.
pub(crate) fn schedule(name: &str, cluster: &str, cron: &str) -> String {
    format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: BackupSchedule\nmetadata: {{name: {name}}}\nspec:\n  clusterRef: {{name: {cluster}}}\n  \
         schedule: \"{cron}\"\n"
    )
}

/// A Backup whose data goes with it.
pub(crate) fn backup_with_data(name: &str, cluster: &str) -> String {
    format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: Backup\nmetadata: {{name: {name}}}\nspec: {{clusterRef: {{name: {cluster}}}, \
         deletionPolicy: Delete}}\n"
    )
}

/// A suspended BackupSchedule. While it is the cluster's only one, pgherd makes no backup by itself.
pub(crate) fn no_backups(cluster: &str) -> String {
    schedule(&format!("{cluster}-none"), cluster, "@yearly") + "  suspend: true\n"
}
