//! Uploads `owner.json` and the timeline histories again if the store lacks them. They are written only once, so a new prefix does not have
//! them, and a lifecycle rule deletes them first.

use pgherd_backup::{
    inventory_cache::list_histories,
    store::ObjectStore,
    wal::{self, Destination, Uploader, WalError},
};
use pgherd_core::backup::record::ClusterLocation;

use super::{
    archiver::await_turn,
    writer::{ArchiveWriter, Author},
};
use crate::state::{agent::Agent, archive::Refusal};

/// Has the primary write those that are missing.
///
/// # Errors
/// [`Refusal`]; a lasting one where the place is another cluster's, or has another history.
pub async fn put_back(agent: &Agent, store: &ObjectStore, location: &ClusterLocation) -> Result<(), Refusal> {
    await_turn(agent).await.map_err(Refusal::passing)?;
    let writer = ArchiveWriter::open(agent, store, location, &Author::Repairing).await?;
    Box::pin(put_histories(agent, writer.uploader())).await.map_err(|error| Refusal::of(&error))
}

async fn put_histories(agent: &Agent, uploader: &Uploader) -> Result<(), WalError> {
    let Uploader { store, location, .. } = uploader;
    let Some(history) = agent.board.status().history else { return Ok(()) };
    let mut timelines = vec![history.timeline];
    timelines.extend(history.ancestors.iter().map(|entry| entry.timeline));
    let listed = list_histories(store, location).await?;
    timelines.retain(|timeline| listed.iter().all(|(archived, _)| archived != timeline));
    for timeline in timelines {
        let name = format!("{timeline}.history");
        let file = agent.layout.pgdata.join("pg_wal").join(&name);
        // An ancestor's file may never have been received. The newest one names all of them.
        let is_here = std::fs::read(&file).is_ok_and(|content| content != wal::PLACEHOLDER.as_bytes());
        if is_here && !wal::is_archived(store, location, &name).await? {
            uploader.push(&Destination::Archive, &file, &name).await?;
            tracing::info!(file = name, "archived a history that the archive lacked");
        }
    }
    Ok(())
}
