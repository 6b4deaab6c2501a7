//! The one way on which WAL leaves this instance. Only an [`ArchiveWriter`] writes to the archive, and nobody gets one before the masking,
//! the archive's owner and its history were checked (I11).

use std::{path::PathBuf, time::Duration};

use pgherd_backup::{
    store::ObjectStore,
    wal::{Destination, PushOutcome, Uploader, Uploads, VolumeWal, WalError},
};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use tokio::{task::JoinSet, time::timeout};

use super::{
    history_conflict::{compare, describe, find_first_own, refuse_rival},
    owner::{claim_again, claim_own, claim_with_history, claim_without_server, validate_named_owner},
    preconditions::build_uploader,
};
use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, archive::Refusal},
    volume::{wal_dir::observe_history_in, wal_scan::NewestWal},
};

/// The checks and an upload are given up once the store has answered nothing for this time.
pub(in crate::archive) const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A file on the volume, and its name in the archive.
#[derive(Clone, Debug)]
pub(in crate::archive) struct WalFile {
    pub(in crate::archive) name: String,
    pub(in crate::archive) path: PathBuf,
}

/// Whose WAL is to be written. That decides what the archive is compared with.
pub(in crate::archive) enum Author {
    /// This instance's server tells the history, or has done so until it stopped.
    Running,
    /// The same, and the store is asked for its owner even if that is known, because `owner.json` may be gone.
    Repairing,
    /// A former primary with this history, on which no server runs.
    Stopped(TimelineHistory),
    /// A former primary whose last WAL is in the folder `wal`. Its data directory may be gone.
    Ended { wal: PathBuf, newest: NewestWal },
    /// Another primary has claimed the archive.
    Behind {
        origin: Option<String>,
        /// What the folder `wal` shares with that primary, as the ancestors of the primary's timeline.
        shared: TimelineHistory,
        wal: PathBuf,
        segment_bytes: u64,
    },
}

impl Author {
    /// The WAL in the folder `wal` lies on the primary's history `served` up to `shared_to`.
    pub(in crate::archive) fn behind(
        origin: Option<&str>,
        served: &TimelineHistory,
        shared_to: Lsn,
        wal: PathBuf,
        segment_bytes: u64,
    ) -> Self {
        let shared = served.up_to(shared_to).fork(shared_to, served.timeline);
        Self::Behind { origin: origin.map(str::to_owned), shared, wal, segment_bytes }
    }
}

/// The right to write to the archive for now.
pub(in crate::archive) struct ArchiveWriter(Uploader);

impl ArchiveWriter {
    /// # Errors
    /// [`Refusal`]: then nothing may be written there.
    pub(in crate::archive) async fn open(
        agent: &Agent,
        store: &ObjectStore,
        location: &ClusterLocation,
        author: &Author,
    ) -> Result<Self, Refusal> {
        let uploader = build_uploader(agent, store, location)?;
        let check = async {
            match author {
                Author::Running => claim_own(agent, store, location).await,
                Author::Repairing => {
                    claim_again(agent, store, location).await?;
                    refuse_rival(agent, store, location).await
                }
                Author::Stopped(history) => claim_without_server(agent, store, location, history).await,
                Author::Ended { wal, newest } => {
                    let history = observe_history_in(wal, newest.timeline);
                    claim_with_history(agent, store, location, &history, wal).await?;
                    // The archive may have more of this timeline, because the data serves again after a failed restore or upgrade.
                    let own = VolumeWal {
                        history: history.fork(newest.end, TimelineId(u32::MAX)),
                        first: newest.timeline,
                        is_writer: false,
                        pg_wal: wal.clone(),
                        kept: wal.clone(),
                        segment_bytes: newest.segment_bytes,
                    };
                    compare(agent, store, location, &own).await?.map_or(Ok(()), |rival| Err(describe(&rival)))
                }
                Author::Behind { origin, shared, wal, segment_bytes } => {
                    validate_named_owner(store, location, origin.as_deref()).await?;
                    let own = VolumeWal {
                        first: find_first_own(agent, shared.timeline),
                        history: shared.clone(),
                        is_writer: false,
                        pg_wal: wal.clone(),
                        kept: agent.layout.kept_wal(),
                        segment_bytes: *segment_bytes,
                    };
                    compare(agent, store, location, &own).await?.map_or(Ok(()), |rival| Err(describe(&rival)))
                }
            }
        };
        let checked = timeout(STALL_TIMEOUT, Box::pin(check)).await;
        checked.map_err(|_| Refusal::passing("the object store does not answer"))?.map(|()| Self(uploader))
    }

    /// The writer that has begun the archiver's uploads, as long as those are well ahead of the file `name`.
    pub(super) fn resume(
        agent: &Agent,
        store: &ObjectStore,
        location: &ClusterLocation,
        uploads: &Uploads,
        name: &str,
    ) -> Option<Self> {
        let uploader = build_uploader(agent, store, location).ok()?;
        uploads.is_well_ahead(&uploader, agent.server.postgres.generation(), name).then_some(Self(uploader))
    }

    pub(super) fn uploader(&self) -> &Uploader {
        &self.0
    }

    /// Uploads the files in their order, many at a time. `judge` gets each outcome, and says whether it ends the work.
    ///
    /// # Errors
    /// The first error that `judge` returns, or that no file has arrived for [`STALL_TIMEOUT`].
    pub(in crate::archive) async fn upload_all(
        &self,
        destination: &Destination,
        files: &[WalFile],
        mut judge: impl FnMut(&WalFile, Result<PushOutcome, WalError>) -> Result<(), WalError>,
    ) -> Result<(), String> {
        let (mut waiting, mut running) = (files.iter(), JoinSet::new());
        for done in 0..files.len() {
            let explain = |why: String| format!("{done} of {} segments were uploaded: {why}", files.len());
            for file in waiting.by_ref().take(self.0.width().saturating_sub(running.len())) {
                let (uploader, destination, file) = (self.0.clone(), destination.clone(), file.clone());
                running.spawn(async move {
                    let outcome = Box::pin(uploader.push(&destination, &file.path, &file.name)).await;
                    (file, outcome)
                });
            }
            let Ok(Some(ended)) = timeout(STALL_TIMEOUT, running.join_next()).await else {
                return Err(explain(format!(
                    "the object store took no further one within {} s",
                    STALL_TIMEOUT.as_secs()
                )));
            };
            let judged = ended.map_err(WalError::from).and_then(|(file, outcome)| judge(&file, outcome));
            judged.map_err(|error| explain(describe_chain(&error)))?;
        }
        Ok(())
    }
}

/// Uploads the files of a divergent tail under `prefix`. No recovery reads there, so any archive may get them.
pub(in crate::archive) async fn upload_divergent(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    prefix: &str,
    files: &[WalFile],
) -> Result<(), String> {
    let writer = ArchiveWriter(build_uploader(agent, store, location).map_err(|refusal| refusal.text)?);
    writer.upload_all(&Destination::Divergent(prefix.to_owned()), files, |_, outcome| outcome.map(drop)).await
}
