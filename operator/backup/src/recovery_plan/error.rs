//! Why a recovery can't succeed, with what would help.

use jiff::Timestamp;
use pgherd_core::{
    backup::chain::{ChainError, UntrustedChain},
    postgres::{
        lsn::Lsn,
        timeline::{ParseHistoryError, TimelineId},
    },
};

use super::EarlyEnd;
use crate::{catalog::CatalogError, store::StoreError, wal::WalError};

/// So many missing files are named.
const NAMED: usize = 5;

/// Why it can't succeed, or why nobody can tell.
#[derive(Debug, thiserror::Error)]
pub enum ProofError {
    /// The backups could not be read.
    #[error("reading the backups")]
    Catalog(#[from] CatalogError),
    /// The archive could not be read.
    #[error("reading the WAL archive")]
    Wal(#[from] WalError),
    /// The notes for standbys could not be read.
    #[error("reading the archive's notes")]
    Notes(#[from] crate::notes::NoteError),
    /// The history file is damaged.
    #[error("the archive's {name} is damaged")]
    History {
        /// The file.
        name: String,
        #[source]
        source: ParseHistoryError,
    },
    /// The target's time is none.
    #[error("target.time: \"{0}\" is not a time such as 2026-11-22T02:00:00Z")]
    Time(String),
    /// It has not come yet.
    #[error("target.time: {0} is in the future")]
    Future(Timestamp),
    /// Commits up to that time may exist that the archive does not have.
    #[error("target.time: the archive is not known to reach {target}; {}", render_last(*.last, .gap.as_deref()))]
    NotReached {
        target: Timestamp,
        /// The last time that works.
        last: Option<Timestamp>,
        /// The first missing segment, where the archive goes on behind it.
        gap: Option<String>,
    },
    #[error(
        "target.name: the archive has no restore point {name:?} after the backup {id}; check the name, or name an older backup"
    )]
    NoRestorePoint { name: String, id: String },
    /// It was not written yet.
    #[error("target.lsn: {target} was never written on timeline {}: its WAL ends at {written}", .timeline.0)]
    Ahead {
        target: Lsn,
        timeline: TimelineId,
        /// Its end.
        written: Lsn,
    },
    /// Nothing that the archive has begins there or later.
    #[error(
        "target.lsn: the archive has no WAL record at or after {target} on timeline {}, so a recovery would not stop \
         there{}", .timeline.0, render_reachable(*.reachable)
    )]
    NoRecord {
        target: Lsn,
        timeline: TimelineId,
        /// The last target that can be reached, if that is known.
        reachable: Option<Lsn>,
    },
    #[error("backupId: there is no complete backup {0} of this cluster in the object store")]
    NoSuchBackup(String),
    /// It can't be replayed into the history.
    #[error("backupId: the backup {id} is not on the history of timeline {}", .timeline.0)]
    OffHistory {
        /// The backup.
        id: String,
        timeline: TimelineId,
    },
    /// It is too new.
    #[error(
        "the backup {id} ended after the target. The earliest time that it can restore is {stopped_at}, at {stop_lsn}: set a later \
         target, or choose an older one"
    )]
    AfterTarget {
        /// The backup.
        id: String,
        /// Where.
        stop_lsn: Lsn,
        /// When.
        stopped_at: String,
    },
    /// There is none.
    #[error(
        "the object store holds no backup on the history of timeline {}: make a Backup; times after it can be restored", .0.0
    )]
    NoBackup(TimelineId),
    /// There is none so old.
    #[error("no backup is as old as the target: the oldest one ended at {stop_lsn} ({stopped_at})")]
    TooEarly {
        /// Where the oldest ended.
        stop_lsn: Lsn,
        /// When.
        stopped_at: String,
    },
    /// The backup needs others, which are not as it needs them.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// Only such a chain leads to the target.
    #[error(transparent)]
    Untrusted(#[from] UntrustedChain),
    #[error("the backup {id} lacks its object {name}")]
    Incomplete { id: String, name: String },
    #[error("the backup {0} is being deleted")]
    BeingDeleted(String),
    #[error("the data of the backup {id} can't be read")]
    Unreadable {
        id: String,
        #[source]
        source: StoreError,
    },
    #[error("timeline: the archive has no timeline {}; its newest is {}", .timeline.0, .newest.0)]
    NoSuchTimeline { timeline: TimelineId, newest: TimelineId },
    /// Two servers wrote into one archive.
    #[error(
        "target.time: the timelines {} and {} were both being written at {target}, and their data differs; set timeline to one of them",
        .one.0, .other.0
    )]
    TwoHistories { target: Timestamp, one: TimelineId, other: TimelineId },
    /// The cluster was down then, or the end of the timeline is not in the archive.
    #[error(
        "target.time: the archive does not show what the database held at {target}: timeline {} is archived up to {last}, and timeline {} \
         began at {began}. Choose one of these two times, or set timeline",
        .left.0, .next.0
    )]
    BetweenTimelines { target: Timestamp, left: TimelineId, last: Timestamp, next: TimelineId, began: Timestamp },
    #[error(
        "target.time: at {target} the database may have been on timeline {}, of which the archive has no WAL. Choose a time before or \
         after that timeline, or set timeline to another one",
        .timeline.0
    )]
    BranchWithoutWal { target: Timestamp, timeline: TimelineId },
    #[error(
        "the present data is kept beside the restored data, which needs {0} free bytes on the volume: set a larger \
         spec.storage.size first"
    )]
    NoRoom(u64),
    /// It has tablespaces, which go nowhere.
    #[error("the backup {id} has tablespaces, which instances can't have: {}. Restore it by hand with pgherd restore --tablespace", .names.join(", "))]
    Tablespaces {
        /// The backup, or the one that it is made on.
        id: String,
        /// Their OIDs, and where they were.
        names: Vec<String>,
    },
    #[error(
        "the WAL up to the target creates a tablespace, and its replay would overwrite the files of the present data. Restore into a \
         new cluster, or choose a target before the tablespace was created"
    )]
    TablespaceInUse,
    /// The files are there, but a replay does not get through them.
    #[error(transparent)]
    EndsEarly(#[from] EarlyEnd),
    /// Files are missing.
    #[error("the archive lacks {count} file(s) that the recovery needs: {}{}", render_names(.names), render_reachable(*.reachable))]
    Missing {
        count: usize,
        /// The first of them.
        names: Vec<String>,
        /// The last target that can be reached without them, if that is known and behind the end of the backup.
        reachable: Option<Lsn>,
    },
}

impl ProofError {
    /// Whether only pgherd's reading of the WAL's records speaks against the recovery.
    pub(super) fn rests_on_reader(&self) -> bool {
        matches!(
            self,
            Self::EndsEarly(_) | Self::NotReached { .. } | Self::NoRestorePoint { .. } | Self::NoRecord { .. }
        )
    }

    pub(super) fn missing(name: String) -> Self {
        Self::Missing { count: 1, names: vec![name], reachable: None }
    }
}

fn render_last(last: Option<Timestamp>, gap: Option<&str>) -> String {
    let works =
        last.map_or("no time after the backup works".to_owned(), |last| format!("the last time that works is {last}"));
    match gap {
        Some(gap) => format!("{works}, since the archive lacks {gap}"),
        None => format!("{works}. Leave target out to get all that is archived, or wait until a later commit is"),
    }
}

fn render_names(names: &[String]) -> String {
    let more = if names.len() > NAMED { ", …" } else { "" };
    format!("{}{more}", names.get(..NAMED).unwrap_or(names).join(", "))
}

fn render_reachable(reachable: Option<Lsn>) -> String {
    reachable.map_or(String::new(), |end| format!("; a target.lsn up to {end} can be reached"))
}
