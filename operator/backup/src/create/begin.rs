//! The begin of a backup: a slot that keeps its WAL, then the kind (full or incremental), then the source, up to the end of the
//! checkpoint.

use jiff::Timestamp;
use pgherd_core::{
    backup::{
        maker::Maker,
        record::{ClusterLocation, ParentRecord},
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use pgherd_encryption::keys::Keys;
use tokio::sync::watch;

use super::{
    BackupError, BackupOptions, BackupPhase, BackupProgress,
    parent::{BackupKind, IncrementalOptions, Parent, find_parent},
    source::{Source, Started},
};
use crate::{
    format::frames::FramePool,
    local,
    replication::{
        ReplicationClient, ReplicationError,
        base_backup::{BaseBackupError, Tablespace, estimate_bytes},
        wal_stream::{self, WalFiles, WalSlot, WalStart, WalTaker},
    },
    store::ObjectStore,
    wal::{Actor, validate_owner},
};

/// What is known of a backup before its first byte.
#[derive(Clone, Debug)]
pub(crate) struct BackupIdentity {
    pub(super) id: String,
    pub(super) cluster: String,
    pub(crate) system_id: String,
    pub(super) server_version: u32,
    pub(super) timeline: TimelineId,
    pub(super) start_lsn: Lsn,
    pub(super) started_at: String,
    pub(super) wal_segment_bytes: u64,
    pub(super) parent: Option<ParentRecord>,
    pub(super) method: Option<String>,
    pub(super) made_by: Maker,
    pub(super) own_wal_only: bool,
}

impl BackupIdentity {
    /// What `backup_label` calls it.
    pub(crate) fn render_label(&self) -> String {
        format!("pgherd backup of {}", self.cluster)
    }
}

/// A source that is about to give its first byte, and what keeps its WAL and its parent.
pub(super) struct Begun {
    pub(super) source: Box<dyn Source>,
    pub(super) frames: FramePool,
    pub(super) wal: (WalTaker, WalFiles),
    pub(super) identity: BackupIdentity,
    pub(super) location: ClusterLocation,
    pub(super) archives: Vec<String>,
    pub(super) kind: BackupKind,
    pub(super) parent: Option<Parent>,
    pub(super) actor: Actor,
}

impl Begun {
    /// Connects, reserves WAL, and has the source begin.
    pub(super) async fn begin(
        options: &BackupOptions,
        keys: &Keys,
        store: &ObjectStore,
        progress: &watch::Sender<BackupProgress>,
    ) -> Result<Self, BackupError> {
        let mut client = ReplicationClient::connect(&options.connect).await?;
        let system = client.identify_system().await?;
        let mut location = options.location.clone();
        if location.system_id.is_empty() {
            location.system_id.clone_from(&system.system_id);
        } else if location.system_id != system.system_id {
            return Err(BackupError::WrongSystem { expected: location.system_id, found: system.system_id });
        }
        let actor = Box::pin(validate_origin(&mut client, system.timeline, store, &location)).await?;
        let mut identity = BackupIdentity {
            id: String::new(),
            cluster: location.cluster.clone(),
            system_id: system.system_id,
            server_version: client.server_version().await?,
            timeline: system.timeline,
            start_lsn: system.lsn,
            started_at: String::new(),
            wal_segment_bytes: client.wal_segment_bytes().await?,
            parent: None,
            method: None,
            made_by: options.made_by.clone(),
            own_wal_only: options.made_by.is_person() && !options.keeps_all_wal,
        };
        // The slot is there before the backup begins and goes with its connection: no WAL can vanish meanwhile.
        let mut slot = WalSlot::reserve(client, "pgherd_backup").await?;

        progress.send_modify(|progress| progress.phase = BackupPhase::Checkpoint);
        let full = BackupKind::Full(None);
        let (started, kind, parent) = match (&options.incremental, &options.local) {
            // Which blocks changed only the server knows.
            (Some(wanted), _) => begin_incremental(options, keys, store, &location, &identity, wanted).await?,
            (None, None) => (begin_full(options, &identity).await?, full, None),
            (None, Some(files)) => (local::begin(files, options, &identity, slot.name()).await?, full, None),
        };
        slot.renew_if_lost(&options.connect).await?;
        let Started { source, method, frames, lsn, timeline, tablespaces } = started;
        let now = Timestamp::now();
        identity.id = render_id(now, timeline, lsn);
        (identity.timeline, identity.start_lsn, identity.started_at) = (timeline, lsn, now.to_string());
        identity.method = method.map(str::to_owned);
        identity.parent = parent.as_ref().map(|parent| parent.record.clone());
        let name = |tablespace: &Tablespace| tablespace.oid.map_or_else(|| "base".to_owned(), |oid| oid.to_string());
        // A replica's backup starts at its last checkpoint, and carries all WAL since.
        let sizes = estimate_bytes(&tablespaces).map(|data| data + system.lsn.bytes_since(lsn));
        progress.send_modify(|progress| {
            progress.phase = BackupPhase::Streaming;
            progress.bytes_total = sizes;
            progress.backup_id = Some(identity.id.clone());
            progress.start_lsn = Some(lsn);
        });
        let archives = tablespaces.iter().map(name).collect();
        let (system_id, segment_bytes) = (identity.system_id.clone(), identity.wal_segment_bytes);
        let start = WalStart { system_id, timeline, lsn, segment_bytes };
        let wal = wal_stream::open(slot, options.connect.clone(), start, options.held_wal_bytes);
        Ok(Self { source, frames, wal, identity, location, archives, kind, parent, actor })
    }
}

/// Refuses the archive of another cluster, whose retention and recoveries would take the backup for one of their own.
async fn validate_origin(
    source: &mut ReplicationClient,
    timeline: TimelineId,
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<Actor, BackupError> {
    // A replica that was set up by hand may lack the history file. Its origin is not known then.
    let Ok(origin) = source.timeline_origin(timeline).await else { return Ok(Actor::User) };
    validate_owner(store, location, origin.as_deref()).await?;
    Ok(Actor::Cluster(origin))
}

async fn begin_full(options: &BackupOptions, identity: &BackupIdentity) -> Result<Started, BackupError> {
    let client = ReplicationClient::connect(&options.connect).await?;
    Started::by_server(client, options, identity, false).await
}

/// An incremental backup, or a full one in the same run where the catalog or the server says that it cannot be.
async fn begin_incremental(
    options: &BackupOptions,
    keys: &Keys,
    store: &ObjectStore,
    location: &ClusterLocation,
    identity: &BackupIdentity,
    wanted: &IncrementalOptions,
) -> Result<(Started, BackupKind, Option<Parent>), BackupError> {
    let reason = match find_parent(store, keys, location, identity, wanted).await {
        Err(reason) => reason,
        Ok((parent, manifest)) => match begin_on(&parent, options, identity, &manifest).await {
            Ok(started) if started.timeline == identity.timeline && started.tablespaces.len() <= 1 => {
                return Ok((started, parent.kind(), Some(parent)));
            }
            started => {
                parent.lock.release().await;
                explain_full(started)?
            }
        },
    };
    tracing::info!(reason, "a full backup instead of an incremental one");
    Ok((begin_full(options, identity).await?, BackupKind::Full(Some(reason)), None))
}

/// A checkpoint may take longer than a lock lasts.
async fn begin_on(
    parent: &Parent,
    options: &BackupOptions,
    identity: &BackupIdentity,
    manifest: &[u8],
) -> Result<Started, BackupError> {
    let started = async {
        let mut client = ReplicationClient::connect(&options.connect).await?;
        client.upload_manifest(manifest).await?;
        Started::by_server(client, options, identity, true).await
    };
    tokio::select! {
        started = started => started,
        never = parent.lock.renew() => match never {},
    }
}

/// Why what was begun as an incremental backup has to be a full one. What the server refuses before it has sent anything (no
/// summaries of the WAL since the parent, a standby without a checkpoint since) stands in the way of this kind alone; if it
/// does not, the full backup fails with it too. A lost connection is no such thing.
fn explain_full(started: Result<Started, BackupError>) -> Result<String, BackupError> {
    match started {
        Ok(started) if started.tablespaces.len() > 1 => Ok("the source has tablespaces".to_owned()),
        Ok(started) => Ok(format!("the source went to timeline {}", started.timeline.0)),
        Err(
            BackupError::Replication(ReplicationError::Server(error))
            | BackupError::BaseBackup(BaseBackupError::Replication(ReplicationError::Server(error))),
        ) if !error.ends_session() => Ok(format!("the server says: {}{}", error.message, explain(&error.message))),
        Err(error) => Err(error),
    }
}

/// PostgreSQL's words for a standby that is still at the checkpoint from before the parent say nothing of one.
fn explain(message: &str) -> &'static str {
    if message.starts_with("manifest requires WAL from final timeline") {
        "; this replica has seen no checkpoint since the parent was made: a later backup, or one of the primary, can be incremental"
    } else {
        ""
    }
}

/// `<UTC yyyymmddThhmmssZ>-<timeline>-<start LSN with a dash>`.
fn render_id(started: Timestamp, timeline: TimelineId, lsn: Lsn) -> String {
    let lsn = lsn.to_string().replace('/', "-");
    format!("{}-{timeline}-{lsn}", started.strftime("%Y%m%dT%H%M%SZ"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_says_when_and_from_where() {
        let started: Timestamp = "2026-11-22T02:03:04.567Z".parse().unwrap();
        assert_eq!(render_id(started, TimelineId(18), Lsn(0x16_B374_D848)), "20261122T020304Z-00000012-16-B374D848");
    }

    #[test]
    fn only_what_the_server_refuses_makes_a_full_backup_of_it() {
        let server = |severity: &str| crate::replication::ServerError {
            severity: severity.to_owned(),
            code: "55000".to_owned(),
            message: "WAL summaries are required".to_owned(),
            detail: None,
            hint: None,
            routine: None,
        };
        let refused = BackupError::Replication(server("ERROR").into());
        assert_eq!(explain_full(Err(refused)).unwrap(), "the server says: WAL summaries are required");
        let mut early = server("ERROR");
        early.message =
            "manifest requires WAL from final timeline 1 ending at 0/5, but this backup starts at 0/4".to_owned();
        let told = explain_full(Err(BackupError::Replication(early.into()))).unwrap();
        assert!(told.contains("0/4; this replica has seen no checkpoint since"), "{told}");
        let refused = BackupError::BaseBackup(BaseBackupError::Replication(server("ERROR").into()));
        assert!(explain_full(Err(refused)).is_ok());
        assert!(explain_full(Err(BackupError::Replication(server("FATAL").into()))).is_err(), "it shuts down");
        let lost = BackupError::Replication(ReplicationError::UnexpectedEnd("a base backup"));
        assert!(explain_full(Err(lost)).is_err());
    }
}
