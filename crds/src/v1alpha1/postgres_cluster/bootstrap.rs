//! Where data comes from: that of a new cluster, and that of one which is restored in place.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{PostgresClusterSpec, Standby};
use crate::v1alpha1::shared::{LocalReference, ObjectStore};

/// Where the data of a new cluster comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!(has(self.initdb) && has(self.recovery))").message("give only one of initdb and recovery: restored data keeps the encoding, locale and size of WAL files that it has"))]
pub struct BootstrapSpec {
    /// How an empty database is made. Default: UTF8, with the locale C.UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initdb: Option<Initdb>,
    /// Restore a backup and recover to a target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
}

/// How an empty database is made; every database of the cluster inherits it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.localeProvider) || self.localeProvider != 'icu' || has(self.locale)").message("localeProvider icu needs a locale, such as de-DE, or und for no particular language"))]
#[x_kube(validation = Rule::new("!has(self.localeProvider) || self.localeProvider != 'builtin' || !has(self.locale) || self.locale in ['C', 'C.UTF-8', 'PG_UNICODE_FAST']").message("localeProvider builtin knows the locales C, C.UTF-8 and (from PostgreSQL 18 on) PG_UNICODE_FAST; others need libc or icu"))]
pub struct Initdb {
    /// Encoding, such as UTF8 or LATIN1. Default: UTF8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub encoding: Option<String>,
    /// Who knows the rules of `locale`. Default: `libc`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub locale_provider: Option<LocaleProvider>,
    /// The locale, which decides how text is sorted. Examples: de_DE.UTF-8 (libc), de-DE (icu), C.UTF-8 (builtin). The
    /// image must have it. Default: C.UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub locale: Option<String>,
    /// Size of a WAL file in MiB: a power of two from 1 to 1024. Default: 16.
    #[x_kube(validation = Rule::new("self in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]").message("walSegmentSize must be a power of two from 1 to 1024 (MiB)"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1024))]
    pub wal_segment_size: Option<u32>,
}

/// Which library sorts and compares text. `libc`: the image's C library. `icu`: the ICU library. `builtin`: PostgreSQL
/// itself, from version 17 on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LocaleProvider {
    /// The image's C library.
    #[default]
    #[serde(rename = "libc")]
    Libc,
    /// The ICU library.
    #[serde(rename = "icu")]
    Icu,
    /// PostgreSQL itself, from 17 on.
    #[serde(rename = "builtin")]
    Builtin,
}

/// Restore a backup and recover to a target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!(has(self.timeline) && has(self.from.archive))").message("timeline cannot be combined with from.archive: an archive of pg_basebackup holds one history"))]
#[x_kube(validation = Rule::new("!(has(self.target) && has(self.target.standby)) || has(self.from.connectionSecretRef) || (has(self.from.cluster) && !has(self.from.backupId))")
    .message("a standby follows an archive: give from.objectStore and from.cluster, and none of from.backupRef, from.archive and from.backupId"))]
#[x_kube(validation = Rule::new("!(has(self.target) && has(self.target.standby)) || !(has(self.timeline) || has(self.keepFor))")
    .message("a standby always follows the source's newest timeline, and does not expire: remove timeline and keepFor"))]
#[x_kube(validation = Rule::new("!has(self.from.connectionSecretRef) || (has(self.target) && has(self.target.standby))")
    .message("from.connectionSecretRef needs target.standby: the cluster follows that server until you promote it"))]
#[x_kube(validation = Rule::new("!(has(self.letPostgresTry) && self.letPostgresTry) || !(has(self.from.archive) || (has(self.target) && has(self.target.standby)))")
    .message("letPostgresTry has no effect on from.archive or on a standby: remove it"))]
pub struct Recovery {
    /// The backup to restore, or the server to follow.
    pub from: RecoverySource,
    /// Where to stop. Default: at the end of the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,
    /// The timeline whose history is followed. Default: the one that was being written at target.time. For other targets it is the newest
    /// one that the backup lies on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub timeline: Option<u32>,
    /// If true, PostgreSQL tries the recovery even if pgherd finds a break in the WAL, or does not find the target there. The cluster
    /// still opens only if the recovery reaches its target, or the end of the archive. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub let_postgres_try: Option<bool>,
    /// The operator deletes the cluster with its volumes this long after its recovery has completed: from 10m to 24h. It can only
    /// be set when the cluster is created. It needs `deletionPolicy: Delete`, and no `backup`. To keep the copy after all, remove
    /// `bootstrap`. Default: the cluster stays.
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,3}[mh]$') && duration(self) >= duration('10m') && duration(self) <= duration('24h')").message("keepFor must be a whole number with m or h, from 10m to 24h"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 5))]
    pub keep_for: Option<String>,
}

impl PostgresClusterSpec {
    /// `bootstrap.recovery.keepFor`.
    #[must_use]
    pub fn keep_for(&self) -> Option<&str> {
        self.bootstrap.as_ref()?.recovery.as_ref()?.keep_for.as_deref()
    }
}

/// Restore a running cluster in place. The primary serves until it is clear that the restore can be done; then it stops, its data
/// directory is moved aside, and the replicas follow what was restored. If the restore keeps failing, or is removed or replaced before it
/// is complete, the data from before serves again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.id != oldSelf.id || self == oldSelf").message("each restore needs its own id: set a new restore.id together with the other changes"))]
#[x_kube(validation = Rule::new("!has(self.target) || !has(self.target.standby)")
    .message("restore.target cannot be standby: a standby is a new cluster with bootstrap.recovery"))]
pub struct RestoreSpec {
    /// A name for this restore, such as today's date. Each id is carried out once.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$')").message("id must have letters, digits, '.', '_' and '-', and begin and end with a letter or digit"))]
    #[schemars(length(min = 1, max = 63))]
    pub id: String,
    /// The backup to restore, as `status.id` of a Backup shows it. Default: the newest backup before the target. With
    /// `target.name`, it must be older than that restore point.
    #[x_kube(validation = Rule::new("self.matches('^[0-9A-Za-z-]{1,80}$')").message("backupId must be an id as status.id of a Backup shows it"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_id: Option<String>,
    /// Where to stop. Default: at the end of the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,
    /// The timeline whose history is followed. Default: the one that was being written at target.time, and for other targets the
    /// present one. An earlier one undoes a restore: what came after its target is in the archive still.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub timeline: Option<u32>,
}

/// A backup, by its object or by its place in a store, or a running server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.connectionSecretRef) || has(self.backupRef) != has(self.objectStore)").message("give exactly one of backupRef and objectStore"))]
#[x_kube(validation = Rule::new("!has(self.connectionSecretRef) || !(has(self.backupRef) || has(self.archive) || has(self.backupId) || (has(self.systemId) && !has(self.objectStore)))").message("connectionSecretRef names a running server: give it alone, or with the objectStore and cluster of that server's archive"))]
#[x_kube(validation = Rule::new("has(self.objectStore) == (has(self.cluster) || has(self.archive))").message("objectStore needs cluster, the name that the cluster had when it was backed up, or archive, the key of a tar archive of pg_basebackup"))]
#[x_kube(validation = Rule::new("!has(self.archive) || !(has(self.cluster) || has(self.systemId) || has(self.backupId) || has(self.encryption))").message("archive cannot be combined with cluster, systemId, backupId or encryption: those are for backups made by pgherd"))]
#[x_kube(validation = Rule::new("!has(self.encryption) || has(self.objectStore)").message("encryption goes with objectStore: with backupRef the identity of the Backup's cluster is used"))]
pub struct RecoverySource {
    /// A Backup in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_ref: Option<LocalReference>,
    /// A Secret that names a running server, which the cluster follows by streaming. Its key `uri` has a login with the right
    /// `REPLICATION`, and its key `ca.crt` has the server's CA. It needs `target.standby`. With `objectStore`, the archive of that
    /// server provides the copy and bridges interruptions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_secret_ref: Option<LocalReference>,
    /// The object store to restore from, if there is no Backup object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_store: Option<ObjectStore>,
    /// The private keys, if the backup is encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<RecoveryEncryption>,
    /// The name of the cluster that made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub cluster: Option<String>,
    /// Imports a tar file that `pg_basebackup --format=tar --wal-method=fetch` wrote, plain or compressed with gzip or
    /// zstd. This is its whole path in the bucket. The server's superuser must be called postgres.
    #[x_kube(validation = Rule::new("!self.startsWith('/')").message("archive is the key of an object, without the bucket and without a slash at its start"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub archive: Option<String>,
    /// The database system identifier, needed if clusters of the same name share the store.
    #[x_kube(validation = Rule::new("self.matches('^[0-9]{1,20}$')").message("systemId must be a decimal number"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// The id of the backup to restore. Default: the newest backup before the target. With `target.name`, it must be
    /// older than that restore point.
    #[x_kube(validation = Rule::new("self.matches('^[0-9A-Za-z-]{1,80}$')").message("backupId must be an id as status.id of a Backup shows it"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_id: Option<String>,
}

/// What opens the encrypted backup of another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryEncryption {
    /// Secret with the key `identity`: one or more lines `AGE-SECRET-KEY-1…`.
    pub identity_secret_ref: LocalReference,
}

/// Where recovery stops; one field at most.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.time), has(self.lsn), has(self.name), has(self.immediate), has(self.standby)].filter(x, x).size() == 1").message("give exactly one of time, lsn, name, immediate and standby"))]
pub struct Target {
    /// The last commit at or before this time. It needs a zone: RFC 3339, or as PostgreSQL prints and logs it, such as
    /// `2026-11-22 02:00:00.5+00` or `2026-11-22 02:00:00.5 UTC`.
    #[x_kube(validation = Rule::new("self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)? ?(Z|UTC|GMT|[+-][0-9]{2}(:?[0-9]{2})?)$')").message("time must be RFC 3339 with a zone, such as 2026-11-22T02:00:00Z, or as PostgreSQL prints it, such as 2026-11-22 02:00:00+00 or 2026-11-22 02:00:00 UTC"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// A WAL position such as 0/3000060. The first record that begins at or after it is the last one that is replayed.
    #[x_kube(validation = Rule::new("self.matches('^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$')").message("lsn must look like 16/B374D848"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lsn: Option<String>,
    /// A restore point made by pg_create_restore_point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub name: Option<String>,
    /// If true, restores the state at the end of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub immediate: Option<bool>,
    /// Makes the cluster a standby of the one that `from` names. Only in `bootstrap.recovery`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<Standby>,
}
