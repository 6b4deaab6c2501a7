//! Finds the segments that tell what a rewind would discard. It looks where pg_rewind looks: on the volume, and then in the archive.

use std::time::Duration;

use pgherd_backup::{
    rewind::search_discarded,
    store::ObjectStore,
    wal::{self, segment_name},
};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{lsn::Lsn, rewind::DiscardedWal, version::VersionLayout},
};
use tokio::{sync::OnceCell, time::timeout};

use crate::{
    archive::{store_access::connect_own, upload::retained_wal},
    base::causes::describe_chain,
    postgres::branch::OwnEnd,
    state::agent::Agent,
    volume::folders::may_exist,
};

/// The store has this long for each segment, as it has for pg_rewind.
const SEGMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// It is connected when the volume first lacks a segment.
type Archive = OnceCell<(ObjectStore, ClusterLocation)>;

/// None if the last checkpoint before the fork is not found. The log says which segment could not be read.
pub(super) async fn observe(agent: &Agent, own: &OwnEnd, fork: Lsn, layout: VersionLayout) -> Option<DiscardedWal> {
    let (archive, bytes) = (&Archive::new(), own.segment_bytes.max(1));
    let read = |begin: Lsn| async move {
        let name = segment_name(own.history.timeline_at(Lsn(begin.0 + bytes - 1)), begin, bytes);
        let outcome = timeout(SEGMENT_TIMEOUT, read_segment(agent, archive, &name))
            .await
            .unwrap_or_else(|_| Err("it takes too long".to_owned()));
        outcome.inspect_err(|why| tracing::warn!(file = name, why, "failed to read WAL for a rewind")).ok()
    };
    Box::pin(search_discarded(fork..own.lsn, bytes, layout, read)).await.unwrap_or_else(|error| {
        tracing::warn!(error = %describe_chain(&error), "failed to search the WAL for a rewind");
        None
    })
}

async fn read_segment(agent: &Agent, archive: &Archive, name: &str) -> Result<Vec<u8>, String> {
    let in_pg_wal = Some(agent.layout.pgdata.join("pg_wal").join(name)).filter(|path| may_exist(path));
    if let Some(path) = in_pg_wal.or_else(|| retained_wal::find(&agent.layout, name)) {
        return tokio::fs::read(path).await.map_err(|error| error.to_string());
    }
    let (store, location) = archive.get_or_try_init(|| connect_own(agent)).await?;
    let found = Box::pin(wal::read(store, location, name)).await.map_err(|error| describe_chain(&error))?;
    found.ok_or_else(|| "neither the volume nor the archive has it".to_owned())
}
