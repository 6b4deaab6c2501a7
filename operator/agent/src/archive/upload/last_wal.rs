//! Hands the last WAL of a primary to the archive when no replica goes on with its history: after a restore in place, a major upgrade,
//! or the rollback of an upgrade. [`keep`] only makes hard links, so a slow store does not lengthen the outage. [`upload_all`] follows
//! while the cluster serves again, in this pod or in a later one.

use std::{collections::BTreeMap, path::Path};

use pgherd_backup::{
    store::ObjectStore,
    wal::{Destination, PushOutcome, WalError},
};
use pgherd_core::{
    backup::{owed::Handling, record::ClusterLocation},
    cluster::{promotions::is_timeline_taken, register::Register},
    postgres::{lsn::Lsn, segment::Segment, timeline::TimelineId},
};

use super::{
    retained_wal,
    writer::{ArchiveWriter, Author, WalFile},
};
use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, archive::Refusal},
    volume::{
        VolumeError,
        folders::{may_exist, name_of},
        last_wal,
        local_state::LocalState,
        removal::{Proof, SpareSegment, remove, remove_segments},
        wal_dir::observe_history,
        wal_scan::read_newest_wal,
    },
};

/// So many segments are uploaded before they are deleted from the volume.
const BATCH: usize = 64;

/// What becomes of the data directory whose WAL is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataDisposition {
    /// It serves again if the restore or the upgrade fails, and then goes on writing into its newest segment.
    MayServeAgain,
    /// Its history has ended. After a crash, its newest segment has commits too.
    GivenUp,
}

/// Keeps what the archive may lack of a data directory that has been the primary. No primary may run on it.
///
/// # Errors
/// [`VolumeError`]; the data directory must stay then.
pub fn keep(
    agent: &Agent,
    register: &Register,
    directory: &Path,
    disposition: DataDisposition,
) -> Result<(), VolumeError> {
    let has_led = |local: LocalState| local.was_primary && local.promoted_term == local.term;
    if agent.config().store.is_none() || !LocalState::read(directory)?.is_some_and(has_led) {
        return Ok(());
    }
    let pg_wal = directory.join("pg_wal");
    // A later primary may take the number of a timeline that the register has never seen, and no client has written to such a timeline.
    let Some(newest) = read_newest_wal(&pg_wal)?.filter(|newest| is_timeline_taken(register, newest.timeline)) else {
        return Ok(());
    };
    let bytes = newest.segment_bytes;
    let history = observe_history(directory, newest.timeline);
    let open = (disposition == DataDisposition::GivenUp)
        .then(|| Segment::at(newest.timeline, Lsn(newest.end.0 - 1), bytes).to_string());
    let in_pg_wal = retained_wal::observe_ready(&pg_wal)?.chain(open).map(|name| (pg_wal.join(&name), name));
    let retained = retained_wal::observe(&agent.layout)?.into_iter();
    let is_own =
        |name: &str| Segment::parse(name, bytes).is_some_and(|it| it == Segment::on(&history, it.begin(), bytes));
    let segments: BTreeMap<_, _> = in_pg_wal
        .chain(retained.map(|name| (agent.layout.kept_wal().join(&name), name)))
        .filter(|(path, name)| is_own(name) && may_exist(path))
        .map(|(path, name)| (name, path))
        .collect();
    let Some(last) = segments.keys().next_back().and_then(|name| Segment::parse(name, bytes)) else { return Ok(()) };
    tracing::info!(segments = segments.len(), "keeping the last WAL of this primary for the archive");
    let history_file = find_history_file(&pg_wal, last.timeline).map(|file| file.path);
    last_wal::keep(&agent.layout, &Vec::from_iter(segments.into_values().chain(history_file)))
}

/// The first timeline has none.
fn find_history_file(folder: &Path, timeline: TimelineId) -> Option<WalFile> {
    let name = format!("{timeline}.history");
    Some(WalFile { path: folder.join(&name), name }).filter(|file| may_exist(&file.path))
}

/// Uploads all that is kept. What has arrived is deleted from the volume, also if the rest fails.
///
/// # Errors
/// Why some of it is not in the archive.
pub async fn upload_all(agent: &Agent) -> Result<(), Refusal> {
    let _alone = agent.archive.last_wal.lock().await;
    let mut outcome = Ok(());
    for folder in last_wal::list(&agent.layout).map_err(|error| Refusal::of(&error))? {
        // The folders can belong to different archives, so one that is refused does not hold up the others.
        outcome = outcome.and(Box::pin(upload(agent, &folder)).await);
    }
    outcome
}

/// The same before a recovery that may need this WAL. An archive that will never take it is no reason to wait.
///
/// # Errors
/// Why some of it is not in the archive yet.
pub async fn upload_before_recovery(agent: &Agent) -> Result<(), String> {
    match Box::pin(upload_all(agent)).await {
        Err(refusal) if !refusal.lasting => {
            Err(format!("the last WAL of an earlier primary can't be archived: {}", refusal.text))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

async fn upload(agent: &Agent, folder: &Path) -> Result<(), Refusal> {
    let failed = |error: VolumeError| Refusal::of(&error);
    let (config, names) = (agent.config(), last_wal::list_segments(folder).map_err(failed)?);
    if let Some(store) = config.store.clone().filter(|_| !names.is_empty()) {
        let unreadable = || Refusal::lasting(format!("the WAL in {} can't be read", name_of(folder)));
        let newest = read_newest_wal(folder).map_err(failed)?.ok_or_else(unreadable)?;
        // After a major upgrade, that is not the archive of the present data.
        let location = ClusterLocation { store, cluster: config.cluster.clone(), system_id: newest.system_id.clone() };
        let store = ObjectStore::connect(&location.store).await.map_err(|error| Refusal::of(&error))?;
        let (end, history_file) = (newest.end, find_history_file(folder, newest.timeline));
        let author = Author::Ended { wal: folder.to_owned(), newest };
        let writer = ArchiveWriter::open(agent, &store, &location, &author).await?;
        let mut has_conflict = false;
        let mut judge = |_: &WalFile, outcome: Result<PushOutcome, WalError>| match outcome {
            Err(error @ WalError::Foreign { .. }) => {
                tracing::error!(error = %describe_chain(&error), "WAL that was kept for the archive is damaged");
                Ok(())
            }
            outcome => {
                outcome.map(drop).inspect_err(|error| has_conflict = matches!(error, WalError::WalConflict { .. }))
            }
        };
        let upload = async {
            writer.upload_all(&Destination::Archive, history_file.as_slice(), &mut judge).await?;
            for batch in names.chunks(BATCH) {
                let files =
                    Vec::from_iter(batch.iter().map(|name| WalFile { path: folder.join(name), name: name.clone() }));
                writer.upload_all(&Destination::Tail(end), &files, &mut judge).await?;
                forget(folder, batch).map_err(|error| describe_chain(&error))?;
            }
            Ok(())
        };
        let uploaded: Result<(), String> = Box::pin(upload).await;
        uploaded.map_err(|text| Refusal { lasting: has_conflict, ..Refusal::passing(text) })?;
        tracing::info!(segments = names.len(), "the archive has the last WAL of an earlier primary");
    } else {
        // A cluster that no longer has a store owes no WAL.
        forget(folder, &names).map_err(failed)?;
    }
    remove(folder, Proof::Unused).map_err(failed)
}

fn forget(folder: &Path, names: &[String]) -> Result<(), VolumeError> {
    remove_segments(
        folder,
        &Vec::from_iter(names.iter().filter_map(|name| SpareSegment::prove(name, Handling::Delete, None))),
    )
}
