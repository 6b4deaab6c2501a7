//! What the checks before an upload have in common, and the check that a copy is masked.

use std::time::Duration;

use pgherd_backup::{store::ObjectStore, wal::Uploader};
use pgherd_core::backup::{record::ClusterLocation, windows::Beside};

use crate::{
    archive::store_access::observe_window,
    postgres::probe::Sample,
    state::{agent::Agent, archive::Refusal},
};

/// What helps where a place is another cluster's.
pub const REMEDY: &str = "set another spec.backup.objectStore.prefix";
/// What may change is asked again after this time: PostgreSQL tries all the time.
pub const VALID: Duration = Duration::from_secs(30);

/// Keeps the WAL of a copy out of the store until its data is proven to be recovered and masked.
pub(crate) fn refuse_unmasked(agent: &Agent) -> Result<(), String> {
    match agent.config().awaits_masking {
        true => Err("the data of this copy is not proven to be recovered and masked".to_owned()),
        false => Ok(()),
    }
}

/// None unless PostgreSQL runs as primary. It archives right after a promotion, while the last sample still shows a standby.
pub(super) async fn sample_primary(agent: &Agent) -> Option<Sample> {
    let mut sample = agent.server.sample()?;
    if sample.in_recovery {
        sample = agent.server.sample_now().await.inspect_err(|error| tracing::debug!(%error, "no sample")).ok()?;
    }
    (!sample.in_recovery).then_some(sample)
}

/// All uploaders of an agent share one room, so together they take no more memory than PostgreSQL can spare.
/// Only an `ArchiveWriter` may upload with the result.
pub(super) fn build_uploader(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<Uploader, Refusal> {
    refuse_unmasked(agent).map_err(Refusal::passing)?;
    let (window, room) = (observe_window(agent, Beside::Server), agent.archive.upload_room.clone());
    Ok(Uploader { store: store.clone(), location: location.clone(), window, room })
}
