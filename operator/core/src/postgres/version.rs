//! The major versions of PostgreSQL that pgherd knows, and all that it must know about their differences. A new version begins with a row here.

use std::ops::RangeInclusive;

/// The versions that pgherd runs.
pub const SUPPORTED: RangeInclusive<u32> = 15..=19;

/// pgherd does not know how this version lays out its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("pgherd knows PostgreSQL {} to {}, but not {}", SUPPORTED.start(), SUPPORTED.end(), .0)]
pub struct UnknownVersion(pub u32);

/// Where the fields of `CheckPoint` (`pg_control.h`) are, in bytes from its beginning. WAL records and the control file both hold one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointLayout {
    /// `sizeof(CheckPoint)`.
    pub bytes: usize,
    /// `ThisTimeLineID`.
    pub timeline_at: usize,
    /// `nextXid`.
    pub next_transaction_at: usize,
    /// `time`.
    pub time_at: usize,
}

/// What differs between major versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionLayout {
    /// The first major version with this layout. It holds until the next one begins.
    first_major: u32,
    /// `PG_CONTROL_VERSION` of the releases with this layout.
    control_versions: &'static [u32],
    /// The layout of a checkpoint.
    pub checkpoint: CheckpointLayout,
    /// The bytes in the control file from `floatFormat` to `xlog_seg_size`.
    pub segment_size_after: usize,
    /// The size of an entry in a commit record's list of dropped statistics (`xl_xact_stats_item`).
    pub dropped_statistics_bytes: usize,
    /// Where `relpersistence` is among the columns of a row of `pg_class`, in bytes.
    pub relation_persistence_at: usize,
    /// The default of `max_locks_per_transaction`.
    pub default_locks: u64,
    /// A logical slot works with `wal_level = replica`.
    pub decodes_at_replica_level: bool,
    /// The column of `pg_stat_subscription_stats` that counts errors of the first copy of a table.
    pub copy_errors_column: &'static str,
    /// The server has the parameter `extension_control_path`.
    pub has_extension_path: bool,
    /// Parameters that this version has dropped, each with what to do instead. Listed from PostgreSQL 19 on.
    pub removed_parameters: &'static [(&'static str, &'static str)],
}

const FROM_15: VersionLayout = VersionLayout {
    first_major: 15,
    control_versions: &[1300, 1700],
    checkpoint: CheckpointLayout { bytes: 88, timeline_at: 8, next_transaction_at: 24, time_at: 64 },
    segment_size_after: 20,
    dropped_statistics_bytes: 12,
    relation_persistence_at: 114,
    default_locks: 64,
    decodes_at_replica_level: false,
    copy_errors_column: "sync_error_count",
    has_extension_path: false,
    removed_parameters: &[],
};

const FROM_18: VersionLayout = VersionLayout {
    first_major: 18,
    control_versions: &[1800],
    dropped_statistics_bytes: 16,
    relation_persistence_at: 118,
    has_extension_path: true,
    ..FROM_15
};

const FROM_19: VersionLayout = VersionLayout {
    first_major: 19,
    control_versions: &[1905],
    checkpoint: CheckpointLayout { bytes: 96, timeline_at: 8, next_transaction_at: 32, time_at: 72 },
    segment_size_after: 24,
    default_locks: 128,
    decodes_at_replica_level: true,
    copy_errors_column: "sync_table_error_count",
    removed_parameters: &[
        ("io_workers", "set io_min_workers and io_max_workers after the upgrade"),
        ("escape_string_warning", "it has no successor"),
    ],
    ..FROM_18
};

const LAYOUTS: [VersionLayout; 3] = [FROM_15, FROM_18, FROM_19];
/// In every version the control file begins with the system identifier, and goes on with its own version.
const CONTROL_VERSION_AT: usize = 8;

impl VersionLayout {
    /// The layout of a major version.
    ///
    /// # Errors
    /// [`UnknownVersion`] outside [`SUPPORTED`].
    pub fn of(major: u32) -> Result<Self, UnknownVersion> {
        SUPPORTED.contains(&major).then(|| Self::nearest(major)).ok_or(UnknownVersion(major))
    }

    /// The layout of the closest known version. It serves for servers that pgherd does not run, such as the source of a migration.
    #[must_use]
    pub fn nearest(major: u32) -> Self {
        LAYOUTS.into_iter().rfind(|layout| layout.first_major <= major).unwrap_or(FROM_15)
    }

    /// The layout of the content of `global/pg_control`. None for an unknown version, and for what is no control file.
    #[must_use]
    pub fn of_control(control: &[u8]) -> Option<Self> {
        let version = u32::from_le_bytes(*control.get(CONTROL_VERSION_AT..)?.first_chunk()?);
        LAYOUTS.into_iter().find(|layout| layout.control_versions.contains(&version))
    }
}

impl CheckpointLayout {
    /// A WAL record does not name its version, but each layout of a checkpoint has its own size.
    #[must_use]
    pub fn of_size(bytes: usize) -> Option<Self> {
        LAYOUTS.into_iter().map(|layout| layout.checkpoint).find(|checkpoint| checkpoint.bytes == bytes)
    }
}

/// The major version of a text such as `17.11`, `19rc1` or `19beta2`.
#[must_use]
pub fn parse_major(version: &str) -> Option<u32> {
    version.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_before_15_and_after_19_are_refused() {
        assert_eq!([15, 17, 18, 19].map(|major| VersionLayout::of(major).unwrap().default_locks), [64, 64, 64, 128]);
        assert_eq!(VersionLayout::of(14), Err(UnknownVersion(14)));
        assert_eq!(VersionLayout::of(20).unwrap_err().to_string(), "pgherd knows PostgreSQL 15 to 19, but not 20");
    }

    #[test]
    fn a_release_candidate_has_a_major_version() {
        assert_eq!(["17.11", "19rc1", "19beta2", "devel"].map(parse_major), [Some(17), Some(19), Some(19), None]);
    }
}
