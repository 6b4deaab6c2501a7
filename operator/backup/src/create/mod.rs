//! Makes a backup: from a running PostgreSQL into the object store, without touching a disk. [`run`] does it in this order:
//!
//! | step | file |
//! |---|---|
//! | keep the WAL, decide between full and incremental, have the source start | `begin`, `parent`, `source` |
//! | take the id by `inprogress.json`, begin the upload of `backup.json` | `claim`, `marker` |
//! | send the archives, with the WAL between their files | `scan`, `interleave`, `archives`, `upload`, `object` |
//! | **prove that the backup is whole** | `prove` |
//! | write index and manifest | `record` |
//! | complete `backup.json`: from here on the backup exists | `claim` |
//!
//! What a backup leaves that fails or dies before that is removed by `abandoned`. All queues wait, so memory is bounded: `memory` says by
//! what.

mod abandoned;
mod archives;
mod begin;
mod claim;
mod error;
mod interleave;
mod marker;
mod memory;
pub(crate) mod object;
mod parent;
mod prove;
mod record;
mod run;
mod scan;
mod source;
mod upload;

use std::time::Duration;

use pgherd_core::{
    backup::{
        compression::DEFAULT_LEVEL,
        maker::Maker,
        record::{BackupRecord, ClusterLocation},
        windows::{Beside, HELD_WAL_FLOOR_BYTES, PART_BYTES, TransferBudget},
    },
    postgres::lsn::Lsn,
};
use serde::{Deserialize, Serialize};

pub(crate) use abandoned::remove_rest;
pub use abandoned::{SILENT_AGE, SweepScope, sweep_abandoned};
pub(crate) use begin::BackupIdentity;
pub use error::BackupError;
pub(crate) use marker::{MAX_MARKER_BYTES, Marker};
pub(crate) use memory::MIN_PART_BYTES;
pub use memory::observe_peak_rss;
pub use parent::{BackupKind, IncrementalOptions};
pub use run::run_backup;
pub(crate) use source::{Source, SourceEvent, Started};

use crate::{local::LocalOptions, replication::ConnectOptions, store::LONG_RETRY_BUDGET};

/// On whose behalf a backup runs. What an earlier attempt of the same owner left is removed at once: whoever starts attempts
/// starts one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupOwner {
    /// The UID of the Backup.
    pub id: String,
    pub attempt: u32,
}

/// Some stores take no more parts of an object.
pub const OBJECT_PARTS: u64 = 1000;

/// What to back up, where to, and with how much.
#[derive(Clone, Debug)]
pub struct BackupOptions {
    /// The instance to copy from.
    pub connect: ConnectOptions,
    /// Where to. An empty `system_id` is filled in from the instance; another one is an error.
    pub location: ClusterLocation,
    /// The level of zstd.
    pub level: i32,
    /// Frames compressed at the same time. A backup from local files uses at least as many as it has readers.
    pub workers: usize,
    /// Size of an uploaded part in bytes; at least 5 MiB.
    pub part_bytes: usize,
    /// Parts of an object at most, at least 1: what follows goes into the next object.
    pub object_parts: u64,
    /// Parts uploaded at the same time.
    pub concurrency: usize,
    /// Compressed WAL that may wait in memory for the end of a long file.
    pub held_wal_bytes: u64,
    /// Kilobytes of the data directory that are read at most in a second.
    pub max_rate: Option<u32>,
    /// An immediate checkpoint instead of a spread one.
    pub fast_checkpoint: bool,
    /// On whose behalf; `None` for a backup by hand.
    pub owner: Option<BackupOwner>,
    /// Who makes it, for `backup.json`.
    pub made_by: Maker,
    /// A backup by hand keeps all later WAL, and not only its own. See [`BackupRecord::own_wal_only`].
    pub keeps_all_wal: bool,
    /// An incremental backup where that is possible; `None` for a full one.
    pub incremental: Option<IncrementalOptions>,
    /// The files of the data directory are read here, instead of having the server send them; `None` has it send them. An
    /// incremental backup is always sent by the server.
    pub local: Option<LocalOptions>,
    /// For so long each request is repeated that the store fails for a reason that may pass.
    pub retry_budget: Duration,
}

impl BackupOptions {
    /// The defaults: [`DEFAULT_LEVEL`], 2 workers, the narrowest windows (see [`Self::fit`]), [`OBJECT_PARTS`] in an object, no limit, an
    /// immediate checkpoint, [`LONG_RETRY_BUDGET`].
    #[must_use]
    pub fn new(connect: ConnectOptions, location: ClusterLocation) -> Self {
        Self {
            connect,
            location,
            level: DEFAULT_LEVEL,
            workers: 2,
            part_bytes: MIN_PART_BYTES,
            object_parts: OBJECT_PARTS,
            concurrency: TransferBudget::default().upload_parts(Beside::Nobody, PART_BYTES),
            held_wal_bytes: HELD_WAL_FLOOR_BYTES,
            max_rate: None,
            fast_checkpoint: true,
            owner: None,
            made_by: Maker::Unknown,
            keeps_all_wal: false,
            incremental: None,
            local: None,
            retry_budget: LONG_RETRY_BUDGET,
        }
    }
}

/// What a backup is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackupPhase {
    /// Connecting to the instance and to the store.
    #[default]
    Connecting,
    /// Waiting for the checkpoint.
    Checkpoint,
    /// Data flows.
    Streaming,
    /// Checking the manifest and writing what makes the backup visible.
    Finishing,
    Done,
}

/// How far a backup is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupProgress {
    /// Bytes received from PostgreSQL, or read.
    pub bytes_done: u64,
    /// The estimate of all bytes, without WAL that is written meanwhile; known once data flows.
    pub bytes_total: Option<u64>,
    /// Bytes stored, compressed.
    pub stored_bytes: u64,
    /// What it is doing.
    pub phase: BackupPhase,
    /// The id, once it is known.
    pub backup_id: Option<String>,
    /// The start position, once it is known.
    pub start_lsn: Option<Lsn>,
}

/// A finished backup.
#[derive(Clone, Debug)]
pub struct BackupOutcome {
    /// What `backup.json` says.
    pub record: BackupRecord,
    /// What kind it became.
    pub kind: BackupKind,
    /// Where it lies, with the system id filled in.
    pub location: ClusterLocation,
    /// Peak resident memory of this process in bytes, if the kernel tells.
    pub peak_rss_bytes: Option<u64>,
    /// The level of zstd.
    pub level: i32,
    /// Bytes that frames and parts hold at most; see `memory.rs`.
    pub bounded_bytes: u64,
    /// Seconds from the first to the last byte of data.
    pub seconds: f64,
}
