//! What is remembered of object stores: whose the archive is, from where a recovery reads, which backup is still needed.

pub mod damaged_backups;
pub mod deliveries;
pub mod early_ends;
pub(crate) mod fault;
pub mod feed_state;
pub mod intake;
mod progress;
pub mod request;
pub mod tails;

use std::{
    collections::BTreeSet,
    error::Error,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicBool},
};

use jiff::Timestamp;
use pgherd_backup::{
    inventory_cache::InventoryCache,
    restore::BackupHold,
    wal::{Rival, UploadRoom},
};
use pgherd_core::{
    agent_api::{BackupCheck, RestoreAnswer, RestoreQuestion},
    backup::{fault::StoreFault, record::ClusterLocation},
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use tokio::{sync::Semaphore, time::Instant};

pub use self::feed_state::RecoverySource;
use self::{
    damaged_backups::DamagedBackups,
    deliveries::Deliveries,
    early_ends::EarlyEnds,
    fault::find_fault,
    feed_state::Feed,
    intake::Intake,
    progress::{Backlog, Uploaded},
    tails::TailRecord,
};
use crate::base::{causes::describe_chain, inquiry::Inquiry};

/// Why the archive is not to be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// What is wrong, and what helps.
    pub text: String,
    /// It stays so until somebody changes something.
    pub lasting: bool,
    /// The cause, if a request to the store has failed.
    pub fault: Option<StoreFault>,
}

impl Refusal {
    /// For a reason that ends by itself, and that is not the store's.
    pub(crate) fn passing(text: impl Into<String>) -> Self {
        Self { text: text.into(), lasting: false, fault: None }
    }

    /// For an error after which the next attempt may succeed.
    pub(crate) fn of(error: &(dyn Error + 'static)) -> Self {
        Self { text: describe_chain(error), lasting: false, fault: find_fault(error) }
    }

    /// For an archive that is another cluster's.
    pub(crate) fn lasting(text: String) -> Self {
        Self { text, lasting: true, fault: None }
    }
}

impl From<Refusal> for request::Answer {
    fn from(refusal: Refusal) -> Self {
        Self::Failed(refusal.text)
    }
}

/// What was found out last about whose the archive is.
#[derive(Debug)]
pub(crate) struct OwnerFinding {
    pub(crate) location: ClusterLocation,
    pub(crate) origin: Option<String>,
    pub(crate) answer: Result<(), Refusal>,
    /// None where the archive is this cluster's and can't be taken over: that holds until the next look at the store.
    pub(crate) until: Option<Instant>,
    /// It said so once, and has named no other owner since.
    pub(crate) was_owner: bool,
}

/// What was found out last about another history on one of this data's timelines.
#[derive(Debug)]
pub(crate) struct RivalFinding {
    /// The place, the data's newest timeline, and whether this instance has written that timeline.
    pub(crate) of: (ClusterLocation, TimelineId, bool),
    pub(crate) rival: Option<Rival>,
    pub(crate) at: Instant,
}

/// The primary's looks at one place on one timeline.
#[derive(Debug, Default)]
pub(crate) struct ArchiveScans {
    pub(crate) of: Option<(ClusterLocation, TimelineId)>,
    /// What earlier looks have listed and read.
    pub(crate) inventory_cache: InventoryCache,
    /// Ids of the backups that the operator asked about last.
    pub(crate) asked: BTreeSet<String>,
    /// The dismissal of lost commits that the last look knew.
    pub(crate) dismissal: Option<String>,
    /// When the next look is due; None for now.
    pub(crate) due: Option<Instant>,
    /// Looks in a row that failed or found something amiss.
    pub(crate) misses: u32,
    /// What the last one found.
    pub(crate) answer: Option<Result<BackupCheck, String>>,
    /// When one last worked, or the first began.
    pub(crate) seen: Option<Instant>,
    pub(crate) has_worked: bool,
    /// A verdict changes once the archive has passed this position.
    pub(crate) awaited: Option<Lsn>,
    /// The end of the window, and up to where WAL was searched for it.
    pub(crate) end: Option<(Timestamp, Lsn)>,
    pub(crate) searched: Lsn,
    /// The last look has found that recoveries end here, although later WAL does not wait in pg_wal.
    pub(crate) stops_at: Option<Lsn>,
    /// The agent has uploaded the WAL before this position itself, or has looked for it in the store.
    pub(crate) accounted: Lsn,
    pub(crate) backlog: Backlog,
}

pub struct Archive {
    pub(crate) owner: tokio::sync::Mutex<Option<OwnerFinding>>,
    pub(crate) rival: tokio::sync::Mutex<Option<RivalFinding>>,
    pub(crate) looks: tokio::sync::Mutex<ArchiveScans>,
    /// Held while the last WAL of an earlier primary is uploaded.
    pub(crate) last_wal: tokio::sync::Mutex<()>,
    /// This agent has noted a break in the WAL since the last look began.
    pub(crate) has_new_break: AtomicBool,
    /// Whether the cluster can be restored in place.
    pub(crate) restore_check: Arc<Inquiry<RestoreQuestion, RestoreAnswer>>,
    /// How far the last search for a recovery's target has come.
    pub(crate) search: pgherd_backup::recovery_plan::SearchLog,
    /// The backups that a restore passes over.
    pub damaged_backups: DamagedBackups,
    pub early_ends: EarlyEnds,
    /// What a recovery to a target has got.
    pub deliveries: Deliveries,
    /// One backup from local files at a time.
    pub local_backups: Arc<Semaphore>,
    /// What an instance of a standby cluster fetches.
    pub feed: Feed,
    /// What this member fetches during a failover.
    pub intake: tokio::sync::Mutex<Intake>,
    /// The divergent tails of this volume; None until their file was read.
    pub(crate) tails: tokio::sync::Mutex<Option<Vec<TailRecord>>>,
    /// The memory that all uploads of WAL share.
    pub(crate) upload_room: UploadRoom,
    uploaded: Mutex<Uploaded>,
    recovery_source: Mutex<Option<RecoverySource>>,
    held_backup: Mutex<Option<BackupHold>>,
}

impl Default for Archive {
    fn default() -> Self {
        Self {
            owner: tokio::sync::Mutex::default(),
            rival: tokio::sync::Mutex::default(),
            looks: tokio::sync::Mutex::default(),
            last_wal: tokio::sync::Mutex::default(),
            has_new_break: AtomicBool::default(),
            restore_check: Arc::default(),
            search: pgherd_backup::recovery_plan::SearchLog::default(),
            damaged_backups: DamagedBackups::default(),
            early_ends: EarlyEnds::default(),
            deliveries: Deliveries::default(),
            local_backups: Arc::new(Semaphore::new(1)),
            feed: Feed::default(),
            intake: tokio::sync::Mutex::default(),
            tails: tokio::sync::Mutex::default(),
            upload_room: UploadRoom::default(),
            uploaded: Mutex::default(),
            recovery_source: Mutex::default(),
            held_backup: Mutex::default(),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Archive {
    pub(crate) fn uploaded(&self) -> MutexGuard<'_, Uploaded> {
        lock(&self.uploaded)
    }

    /// The archive that restore_command reads while a new cluster is recovered from another one's.
    #[must_use]
    pub fn recovery_source(&self) -> Option<RecoverySource> {
        lock(&self.recovery_source).clone()
    }

    pub fn set_recovery_source(&self, source: Option<RecoverySource>) {
        *lock(&self.recovery_source) = source;
    }

    /// Keeps the backup that this replica was made from, or lets it go: its WAL is needed until the replica streams.
    pub fn hold_backup(&self, hold: Option<BackupHold>) {
        *lock(&self.held_backup) = hold;
    }
}
