//! The one way on which this instance's WAL leaves it: for the archiver, for what is left over, and for a divergent tail.

use std::{path::PathBuf, time::Duration};

use pgherd_backup::{
    store::ObjectStore,
    wal::{Destination, PushOutcome, Uploader, WalError},
};
use pgherd_core::backup::{record::ClusterLocation, windows::Beside};
use tokio::{task::JoinSet, time::timeout};

use super::{owner::refuse_unmasked, shared::observe_window};
use crate::{base::causes::describe_chain, state::agent::Agent};

/// A file on the volume, and its name in the archive.
#[derive(Clone, Debug)]
pub(super) struct WalFile {
    pub(super) name: String,
    pub(super) path: PathBuf,
}

/// All uploaders of an agent share one room, so together they take no more memory than PostgreSQL can spare.
///
/// # Errors
/// Why no WAL may leave this instance.
pub(super) fn open_uploader(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<Uploader, String> {
    refuse_unmasked(agent)?;
    let (window, room) = (observe_window(agent, Beside::Server), agent.archive.upload_room.clone());
    Ok(Uploader { store: store.clone(), location: location.clone(), window, room })
}

/// Uploads the files in their order, many at a time. `judge` gets each outcome, and says whether it ends the work.
///
/// # Errors
/// The first error that `judge` returns, or that no file has arrived for `time_limit`.
pub(super) async fn upload_all(
    uploader: &Uploader,
    destination: &Destination,
    files: &[WalFile],
    time_limit: Duration,
    mut judge: impl FnMut(&WalFile, Result<PushOutcome, WalError>) -> Result<(), WalError>,
) -> Result<(), String> {
    let (mut waiting, mut running) = (files.iter(), JoinSet::new());
    for done in 0..files.len() {
        let explain = |why: String| format!("{done} of {} segments were uploaded: {why}", files.len());
        for file in waiting.by_ref().take(uploader.width().saturating_sub(running.len())) {
            let (uploader, destination, file) = (uploader.clone(), destination.clone(), file.clone());
            running.spawn(async move {
                let outcome = Box::pin(uploader.push(&destination, &file.path, &file.name)).await;
                (file, outcome)
            });
        }
        let Ok(Some(ended)) = timeout(time_limit, running.join_next()).await else {
            return Err(explain(format!("the object store took no further one within {} s", time_limit.as_secs())));
        };
        let judged = ended.map_err(WalError::from).and_then(|(file, outcome)| judge(&file, outcome));
        judged.map_err(|error| explain(describe_chain(&error)))?;
    }
    Ok(())
}
