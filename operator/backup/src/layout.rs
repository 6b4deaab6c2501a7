//! The kinds of objects in a bucket. One table says for each kind where it lies, how large it may be, whether the mirror copies it, and
//! who may delete it. Every deletion in a cluster's folder goes through [`Deleter`], which refuses what the table does not allow.
//!
//! The paths never change, because every release reads the buckets of the earlier ones.

use pgherd_core::backup::record::{AGE_SUFFIX, ClusterLocation};

use crate::store::{MAX_WHOLE_BYTES, ObjectStore, StoreError};

/// A kind of object. `docs/backup-format.md` describes the contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    CurrentDatabase,
    LivenessProbeRefusal,
    LivenessProbe,
    Owner,
    Successor,
    BackupRecord,
    BackupMarker,
    OwnWalMark,
    BackupIndex,
    BackupManifest,
    /// The tar archives, and anything else in a backup's folder.
    BackupData,
    DumpRecord,
    /// The files of a dump, and the note of the one that is being uploaded.
    DumpData,
    History,
    Wal,
    DivergentWal,
    Makers,
    AutomaticStart,
    Mirrored,
    MirrorProbe,
    TokenNote,
    Departure,
    BranchNote,
    BreakNote,
    Lock,
}

/// Who deletes an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleter {
    /// The process or the cluster that wrote it.
    Writer,
    /// Whoever removes the remains of backups that were never completed, and expired locks.
    Sweeper,
    /// Retention in either store, `pgherd prune`, and the deletion of a Backup.
    Retention,
    /// `spec.dump.keepLast` of the schedule that made the dump.
    DumpRetention,
}

/// The folder at which a path begins.
#[derive(Clone, Copy)]
enum Base {
    /// `PREFIX/CLUSTER/`.
    Cluster,
    /// `PREFIX/CLUSTER/SYSTEM_ID/`.
    Database,
}

struct Row {
    base: Base,
    /// A `*` stands for any text. An encrypted object also ends with [`AGE_SUFFIX`].
    path: &'static str,
    max_bytes: u64,
    is_mirrored: bool,
    deleters: &'static [Deleter],
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

impl ObjectKind {
    /// A key is of the first kind whose path fits. An object of no kind is neither copied nor deleted.
    const ALL: [Self; 25] = [
        Self::CurrentDatabase,
        Self::LivenessProbeRefusal,
        Self::LivenessProbe,
        Self::Owner,
        Self::Successor,
        Self::BackupRecord,
        Self::BackupMarker,
        Self::OwnWalMark,
        Self::BackupIndex,
        Self::BackupManifest,
        Self::BackupData,
        Self::DumpRecord,
        Self::DumpData,
        Self::History,
        Self::Wal,
        Self::DivergentWal,
        Self::Makers,
        Self::AutomaticStart,
        Self::Mirrored,
        Self::MirrorProbe,
        Self::TokenNote,
        Self::Departure,
        Self::BranchNote,
        Self::BreakNote,
        Self::Lock,
    ];

    #[rustfmt::skip]
    const fn row(self) -> Row {
        use {Base::{Cluster, Database}, Deleter::{DumpRetention, Retention, Sweeper, Writer}};
        const COPIED: bool = true;
        const LOCAL: bool = false;
        let (base, path, max_bytes, is_mirrored, deleters): (_, _, _, _, &[Deleter]) = match self {
            Self::CurrentDatabase => (Cluster,  "current.json",             256 * KIB,       LOCAL,  &[Writer]),
            Self::LivenessProbeRefusal    => (Cluster,  "knocks/*.refused",         KIB,             LOCAL,  &[]),
            Self::LivenessProbe           => (Cluster,  "knocks/*",                 KIB,             LOCAL,  &[Writer]),
            // The mirror is claimed for the same owner, and so gets these two of its own.
            Self::Owner           => (Database, "owner.json",               64 * KIB,        LOCAL,  &[]),
            Self::Successor       => (Database, "successors/*.json",        64 * KIB,        LOCAL,  &[]),
            // A backup with a record is complete, so it is never the sweeper's.
            Self::BackupRecord    => (Database, "base/*/backup.json",       16 * MIB,        COPIED, &[Writer, Retention]),
            Self::BackupMarker    => (Database, "base/*/inprogress.json",   MIB,             LOCAL,  &[Writer, Sweeper, Retention]),
            Self::OwnWalMark      => (Database, "base/*/own-wal-only.json", KIB,             LOCAL,  &[Sweeper, Retention]),
            Self::BackupIndex     => (Database, "base/*/index.json.zst",    600 * MIB,       COPIED, &[Writer, Sweeper, Retention]),
            Self::BackupManifest  => (Database, "base/*/backup_manifest",   600 * MIB,       COPIED, &[Writer, Sweeper, Retention]),
            Self::BackupData      => (Database, "base/*",                   8 * GIB,         COPIED, &[Writer, Sweeper, Retention]),
            Self::DumpRecord      => (Database, "dumps/*/dump.json",        16 * MIB,        LOCAL,  &[DumpRetention]),
            Self::DumpData        => (Database, "dumps/*",                  8 * GIB,         LOCAL,  &[Writer, DumpRetention]),
            Self::History         => (Database, "wal/*.history",            MIB,             COPIED, &[]),
            Self::Wal             => (Database, "wal/*.zst",                MAX_WHOLE_BYTES, COPIED, &[Retention]),
            Self::DivergentWal    => (Database, "divergent/*",              MAX_WHOLE_BYTES, COPIED, &[]),
            Self::Makers          => (Database, "retention/_makers.json",   16 * MIB,        LOCAL,  &[]),
            Self::AutomaticStart  => (Database, "retention/_automatic.json", KIB,            LOCAL,  &[]),
            Self::Mirrored        => (Database, "mirrored.json",            64 * KIB,        LOCAL,  &[]),
            Self::MirrorProbe     => (Database, "mirror-probe",             64 * KIB,        LOCAL,  &[Writer]),
            Self::TokenNote       => (Database, "notes/token-*.json",       256 * KIB,       LOCAL,  &[]),
            Self::Departure       => (Database, "notes/departure.json",     256 * KIB,       LOCAL,  &[Writer]),
            Self::BranchNote      => (Database, "notes/branch-*.json",      64 * KIB,        COPIED, &[]),
            Self::BreakNote       => (Database, "notes/break-*.json",       64 * KIB,        COPIED, &[Writer]),
            Self::Lock            => (Database, "locks/*.json",             KIB,             LOCAL,  &[Writer, Sweeper]),
        };
        Row { base, path, max_bytes, is_mirrored, deleters }
    }

    /// The kind of the object with this key. None if it belongs to another location, or pgherd writes no such object.
    #[must_use]
    pub fn of(location: &ClusterLocation, key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.find_name(location, key).is_some())
    }

    /// The text that a key has in place of the `*`. None if the key does not fit this kind's path.
    pub(crate) fn find_name<'a>(self, location: &ClusterLocation, key: &'a str) -> Option<&'a str> {
        let path = key.strip_suffix(AGE_SUFFIX).unwrap_or(key).strip_prefix(&self.render_base(location))?;
        match self.row().path.split_once('*') {
            Some((start, end)) => path.strip_prefix(start)?.strip_suffix(end),
            None => (path == self.row().path).then_some(""),
        }
    }

    /// The key of a kind that has only one object.
    #[must_use]
    pub fn key(self, location: &ClusterLocation) -> String {
        self.render_base(location) + self.row().path
    }

    /// The key of the object whose path has `name` in place of the `*`.
    #[must_use]
    pub fn key_of(self, location: &ClusterLocation, name: &str) -> String {
        self.render_base(location) + &self.row().path.replace('*', name)
    }

    /// The prefix, with a slash at its end, below which all objects of this kind lie.
    #[must_use]
    pub fn folder(self, location: &ClusterLocation) -> String {
        self.render_base(location) + self.relative_folder()
    }

    /// The same below the folder of the database or the cluster.
    pub(crate) fn relative_folder(self) -> &'static str {
        let path = self.row().path;
        path.find('/').map_or("", |slash| &path[..=slash])
    }

    /// No object of this kind has more bytes. A reader refuses a longer one as damaged.
    #[must_use]
    pub const fn max_bytes(self) -> u64 {
        self.row().max_bytes
    }

    fn render_base(self, location: &ClusterLocation) -> String {
        match self.row().base {
            Base::Cluster => ClusterLocation { system_id: String::new(), ..location.clone() }.root(),
            Base::Database => location.root() + "/",
        }
    }
}

/// Whether the mirror copies the object with this key.
pub(crate) fn is_mirrored(location: &ClusterLocation, key: &str) -> bool {
    ObjectKind::of(location, key).is_some_and(|kind| kind.row().is_mirrored)
}

impl Deleter {
    /// Deletes one object of this location, if the table allows that.
    pub(crate) async fn delete(
        self,
        store: &ObjectStore,
        location: &ClusterLocation,
        key: &str,
    ) -> Result<(), StoreError> {
        self.validate(location, key)?;
        store.delete(key).await
    }

    /// Deletes objects of this location. If the table forbids one of them, it deletes none.
    pub(crate) async fn delete_all(
        self,
        store: &ObjectStore,
        location: &ClusterLocation,
        keys: &[String],
    ) -> Result<(), StoreError> {
        keys.iter().try_for_each(|key| self.validate(location, key))?;
        store.delete_all(keys).await
    }

    fn validate(self, location: &ClusterLocation, key: &str) -> Result<(), StoreError> {
        if ObjectKind::of(location, key).is_some_and(|kind| kind.row().deleters.contains(&self)) {
            return Ok(());
        }
        Err(StoreError::Undeletable(key.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{format::names, store::fake::FakeStore, wal::OWNER_NAME};

    const SEGMENT: &str = "000000010000000000000003";

    #[test]
    fn each_key_has_its_own_kind() {
        let location = FakeStore::start().location();
        let in_backup = |name: &str| location.backup_prefix("b") + name;
        let written_elsewhere = [
            (in_backup(names::RECORD_NAME), ObjectKind::BackupRecord),
            (in_backup(names::MARKER_NAME), ObjectKind::BackupMarker),
            (in_backup(names::OWN_WAL_NAME), ObjectKind::OwnWalMark),
            (in_backup(&names::render_stored_name(names::INDEX_NAME, true)), ObjectKind::BackupIndex),
            (in_backup(names::MANIFEST_NAME), ObjectKind::BackupManifest),
            (in_backup(&names::render_object_name("base", 0, true)), ObjectKind::BackupData),
            (location.wal_key("00000002.history"), ObjectKind::History),
            (location.wal_key(SEGMENT), ObjectKind::Wal),
            (location.sealed_wal_key(SEGMENT).unwrap(), ObjectKind::Wal),
            (format!("c/7/{OWNER_NAME}"), ObjectKind::Owner),
        ];
        for (key, kind) in
            ObjectKind::ALL.map(|kind| (kind.key_of(&location, "x"), kind)).into_iter().chain(written_elsewhere)
        {
            assert_eq!(ObjectKind::of(&location, &key), Some(kind), "{key}");
        }
    }

    #[tokio::test]
    async fn retention_deletes_nothing_if_one_object_is_not_for_it_to_delete() {
        let fake = FakeStore::start();
        let (store, location) = (fake.connect().await, fake.location());
        let segment = location.wal_key(SEGMENT);
        fake.hold([segment.clone()]);
        for other in [
            "c/7/wal/00000002.history",
            "c/7/divergent/2-m/x.zst",
            "c/7/owner.json",
            "c/7/notes.txt",
            "c/8/base/b/backup.json",
        ] {
            let refused = Deleter::Retention.delete_all(&store, &location, &[segment.clone(), other.to_owned()]).await;
            assert!(refused.is_err() && fake.keys().contains(&segment), "{other}");
        }
        Deleter::Retention.delete_all(&store, &location, &[segment]).await.unwrap();
        assert_eq!(fake.keys(), [""; 0]);
    }
}
