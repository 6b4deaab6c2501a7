//! What the conversations with PostgreSQL share: the store's client, and files that are worked on ahead.

use std::{
    path::{Component, Path, PathBuf},
    sync::Arc,
};

use pgherd_backup::{
    store::ObjectStore,
    wal::{PushOutcome, WalError},
};
use pgherd_core::{
    backup::record::{ClusterLocation, StoreConfig},
    postgres::lsn::Lsn,
};
use tokio::{sync::Mutex, time::Instant};

use super::{ahead::Ahead, kept};
use crate::{
    postgres::probe::Sample,
    state::{agent::Agent, archive::Refusal},
    volume::wal_dir::parse_segment_name,
};

/// So much WAL, in bytes, is in memory at a time beside the file that was asked for; one segment may be larger.
const AHEAD_BYTES: u64 = 64 << 20;
/// And no more files than this.
const MOST_AHEAD: u64 = 8;

/// The store's client, kept as long as its configuration stands.
pub(super) type Cached = Mutex<Option<(StoreConfig, Arc<ObjectStore>)>>;

/// What came of a file that was brought ahead, where to, and of which run of the server: the configuration may have changed
/// since, and so may what lies under a name after a promotion that came to nothing.
pub(super) type Upload = (ClusterLocation, u64, Result<PushOutcome, WalError>);
/// What came of a file that was fetched ahead, and where from.
pub(super) type Download = (ClusterLocation, Result<Option<Vec<u8>>, WalError>);

/// What the conversations share.
#[derive(Default)]
pub(super) struct Shared {
    pub(super) cached: Cached,
    /// When a standby last found the store failing.
    pub(super) failed_at: Mutex<Option<Instant>>,
    /// The file that the archive last refused, since it has another one.
    pub(super) conflict: Mutex<Option<Conflict>>,
    /// Files that PostgreSQL has marked as ready and will ask for next.
    pub(super) uploads: Mutex<Ahead<Upload>>,
    /// Segments that a recovery will ask for next.
    pub(super) downloads: Mutex<Ahead<Download>>,
}

/// A file of which the archive has another one, which is never overwritten.
pub(super) struct Conflict {
    pub(super) location: ClusterLocation,
    pub(super) name: String,
    pub(super) text: String,
    pub(super) at: Instant,
}

/// How many segments of this size are worked on ahead.
pub(super) fn count_ahead(segment_bytes: u64) -> usize {
    let count = AHEAD_BYTES.checked_div(segment_bytes).unwrap_or(1).clamp(1, MOST_AHEAD);
    usize::try_from(count).unwrap_or(1)
}

/// Where this cluster's own archive is.
#[must_use]
pub fn own_location(agent: &Agent) -> Option<ClusterLocation> {
    let config = agent.config();
    let of_register = agent.lease.register.borrow().as_ref().and_then(|seen| seen.lease.register.system_id.clone());
    let system_id = of_register.or_else(|| agent.board.status().system_id)?;
    Some(ClusterLocation { store: config.store.clone()?, cluster: config.cluster.clone(), system_id })
}

/// Up to where a primary has nothing left to archive: the start of the first segment that waits or is still written.
pub(super) fn observe_archived(pgdata: &Path, sample: &Sample) -> Lsn {
    let (pg_wal, bytes) = (pgdata.join("pg_wal"), sample.segment_bytes.max(1));
    let waiting = kept::observe_ready(&pg_wal).filter_map(|name| parse_segment_name(&name, bytes));
    Lsn(waiting.map(|(_, number)| number).fold(sample.received.0 / bytes, u64::min) * bytes)
}

pub(super) async fn connect(cached: &Cached, config: &StoreConfig) -> Result<Arc<ObjectStore>, Refusal> {
    let mut cached = cached.lock().await;
    if let Some((of, store)) = cached.as_ref()
        && of == config
    {
        return Ok(Arc::clone(store));
    }
    let store = Arc::new(ObjectStore::connect(config).await.map_err(|error| Refusal::of(&error))?);
    *cached = Some((config.clone(), Arc::clone(&store)));
    Ok(store)
}

/// The absolute path of a file of pg_wal, which pg_rewind gives as such; None for anything that leads elsewhere.
pub(super) fn resolve(agent: &Agent, path: &str) -> Option<PathBuf> {
    resolve_in(&agent.layout.pgdata, Path::new(path))
}

pub(super) fn resolve_in(pgdata: &Path, path: &Path) -> Option<PathBuf> {
    let path = path.strip_prefix(pgdata).unwrap_or(path);
    let plain = path.components().all(|component| matches!(component, Component::Normal(_)));
    (plain && path.starts_with("pg_wal")).then(|| pgdata.join(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_bounds_what_is_done_ahead() {
        assert_eq!([1 << 20, 16 << 20, 1 << 30].map(count_ahead), [8, 4, 1]);
    }

    #[test]
    fn only_files_of_pg_wal_are_touched() {
        let pgdata = Path::new("/data");
        assert_eq!(resolve_in(pgdata, Path::new("pg_wal/RECOVERYXLOG")), Some("/data/pg_wal/RECOVERYXLOG".into()));
        assert_eq!(resolve_in(pgdata, Path::new("/data/pg_wal/0A")), Some("/data/pg_wal/0A".into()), "of pg_rewind");
        for path in [
            "/etc/passwd",
            "/data/pg_hba.conf",
            "/data/pg_wal/../pg_hba.conf",
            "/database/pg_wal/x",
            "pg_wal/../pg_hba.conf",
            "../x",
            "base/1",
            "",
            "./pg_wal/x",
        ] {
            assert_eq!(resolve_in(pgdata, Path::new(path)), None, "{path}");
        }
    }
}
