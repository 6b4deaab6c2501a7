//! What an instance says of the WAL archive.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    backup::{fault::StoreFault, lost::LostBranch},
    cluster::register::Term,
    postgres::{content::Content, lsn::Lsn, timeline::TimelineId},
};

/// The archiver as the agent of the primary sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveStatus {
    /// The origin under which it archives. None on a replica, and for a database that began with initdb.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Name of the last segment that reached the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_archived: Option<String>,
    /// Where that segment ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_archived_lsn: Option<Lsn>,
    /// Milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_archived_at_ms: Option<i64>,
    /// Why the last attempt failed; none once one has succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// The cause of `last_error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_fault: Option<StoreFault>,
    /// That failure stays until somebody changes something: the archive is another cluster's, or has another file of that name.
    #[serde(default)]
    pub refused: bool,
    /// Finished segments have waited for minutes, and PostgreSQL has archived none of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stalled: bool,
    /// When an attempt last failed, in milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failed_at_ms: Option<i64>,
    /// What the store lacks to keep the archive safe; none where it has all, or before the first write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub risk: Option<String>,
    /// On any instance: segments that it wrote as primary, and that the archive has yet to get.
    #[serde(default)]
    pub left_over: u64,
    /// The last term in which it counted them while another instance held the primary role; zero before the first such count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_over_term: Option<Term>,
    /// What can be restored from the store, as of the last look at it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<RestorableWindow>,
    /// What else that look found. None before the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub look: Option<ArchiveScan>,
    /// Why there is no window, where the store could not be looked through for half an hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_error: Option<String>,
    /// Why the store could not be looked through, where that has not worked since this instance became the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_look_error: Option<String>,
    /// The cause of `window_error` and `first_look_error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub look_fault: Option<StoreFault>,
}

/// A look at the store, also one that found nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveScan {
    /// Where it looked, `s3://…/`. An agent learns of another place later than the operator.
    pub place: String,
    /// Of the newest backup that is not on another history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest: Option<BackupVerdict>,
    /// Only during a database's first day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<EarlierDatabase>,
    /// When the store's SAS token expires, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_expire_at: Option<String>,
    /// The lost commits that the store keeps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<LostBranch>,
}

/// How the archive relates to the content of one data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ArchiveFinding {
    /// The cluster has no archive, or the instance had no reason to ask it.
    #[default]
    NotAsked,
    /// The instance had a reason to ask, but the object store did not answer in time.
    Unreachable,
    /// The archive has nothing that the data directory lacks.
    Level,
    /// The same, after the data directory has taken WAL from the archive.
    Replayed,
    /// An error has ended the replay of the archive, which may have more.
    Interrupted,
    /// The archive's newest history has WAL that the data directory lacks.
    Further(Content),
    /// Another cluster has taken over the archive. The text names that cluster.
    Displaced(String),
}

impl ArchiveFinding {
    /// The finding for a member that has got the archive's WAL up to `placed`, and has replayed it. The archive can end within a record,
    /// which no replay passes.
    #[must_use]
    pub fn after_replay(self, own: &Content, placed: Lsn) -> Self {
        let received = Content { lsn: own.lsn.max(placed), ..own.clone() };
        match self {
            Self::Further(archive) if received.covers(&archive) => Self::Replayed,
            Self::Level if placed > Lsn::ZERO => Self::Replayed,
            other => other,
        }
    }

    /// Another member may get WAL from the archive that this one lacks.
    #[must_use]
    pub fn may_have_more(&self) -> bool {
        matches!(self, Self::Unreachable | Self::Interrupted | Self::Further(_))
    }
}

/// Another database that has backups under this cluster's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EarlierDatabase {
    /// Its system identifier.
    pub system_id: String,
    /// When its newest backup ended, RFC 3339.
    pub last_backup: String,
}

impl EarlierDatabase {
    /// Until when a new database with this system identifier is told of an earlier one: for a day after its initdb.
    #[must_use]
    pub fn reported_until(system_id: &str) -> Option<Timestamp> {
        // The upper half of a system identifier is the second of its initdb.
        let made = i64::try_from(system_id.parse::<u64>().ok()? >> 32).ok()?;
        Timestamp::from_second(made + 24 * 3600).ok()
    }
}

/// How far a backup can be recovered with what the store holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BackupVerdict {
    /// It can be recovered to the end of the archive.
    Recovers,
    /// To its own end: the WAL behind it has yet to be archived.
    WalPending,
    /// Up to a gap, or to a break.
    WalMissing {
        /// The first files that are missing.
        files: Vec<String>,
        /// How many there are.
        count: u32,
        /// Where and why a replay stops, if the one file is there but can't be replayed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        broken: Option<String>,
    },
    /// Not along the present history.
    OffHistory,
    /// Not at all, for this reason.
    Gone(String),
}

impl BackupVerdict {
    /// The first files that are missing behind the backup, and how many there are.
    #[must_use]
    pub fn gaps(&self) -> Option<(&[String], u32)> {
        match self {
            Self::WalMissing { files, count, .. } => Some((files, *count)),
            _ => None,
        }
    }
}

/// `POST /v1/backup-check` takes the ids of complete backups. It answers with a look that began after it was first given these ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupCheck {
    /// Where it looked, `s3://…/`.
    pub place: String,
    /// Of all backups there, by id.
    pub verdicts: BTreeMap<String, BackupVerdict>,
    /// The ids of those that keep only their own WAL.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub own_wal_only: BTreeSet<String>,
}

/// The last targets that a recovery reaches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WindowEnd {
    /// RFC 3339.
    pub time: String,
    /// Where a record begins.
    pub lsn: Lsn,
}

/// What can be restored from the store: any time from `earliest` to `end`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorableWindow {
    /// Id of the oldest backup.
    pub earliest_backup: String,
    /// When it became consistent, RFC 3339.
    pub earliest_time: String,
    /// The same as a position.
    pub earliest_lsn: Lsn,
    /// The next ones after it, a few: the oldest may have been found not to come back, of which an agent knows nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next_backups: Vec<EarlyBackup>,
    /// How many backups there are.
    pub backups: u32,
    /// The archive has WAL up to here, gaps aside; none when it has none yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_lsn: Option<Lsn>,
    /// Where the window ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<WindowEnd>,
    /// Files that are missing behind older backups; of many, the first ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<String>,
    /// How many there are.
    #[serde(default)]
    pub gap_count: u32,
}

/// A backup at the beginning of a [`RestorableWindow`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EarlyBackup {
    /// Its id.
    pub id: String,
    /// When it became consistent, RFC 3339.
    pub time: String,
    /// The same as a position.
    pub lsn: Lsn,
}

/// `POST /v1/archive-barrier` answers with this: the primary wrote a record, switched segments and waited (bounded)
/// until the archive had everything up to `lsn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveBarrier {
    /// The position that the archive must reach.
    pub lsn: Lsn,
    /// The timeline.
    pub timeline: TimelineId,
    /// The archive has it.
    pub archived: bool,
}
