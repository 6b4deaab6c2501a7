//! The object store's client, and the transfers that run ahead of PostgreSQL's requests. Uploads and downloads share both.

use std::{
    path::{Component, Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use pgherd_backup::{
    memory::observe_memory_limit,
    store::{LONG_RETRY_BUDGET, ObjectStore},
    wal::{Downloads, Uploads},
};
use pgherd_core::{
    backup::{
        record::{ClusterLocation, StoreConfig},
        windows::{Beside, WalWindow},
    },
    cluster::register::Register,
    postgres::lsn::Lsn,
};
use tokio::{sync::Mutex, time::Instant};

use super::upload::retained_wal;
use crate::{
    base::causes::describe_chain,
    postgres::probe::Sample,
    state::{agent::Agent, archive::Refusal},
    volume::{VolumeError, wal_dir::parse_segment_name},
};

/// While the former data of the cluster could serve instead, a restore in place waits only this long for the object store.
const IN_PLACE_TIMEOUT: Duration = Duration::from_secs(180);

/// The store's client, kept as long as its configuration stands.
pub(super) type Cached = Mutex<Option<(StoreConfig, Arc<ObjectStore>)>>;

/// What the conversations share.
#[derive(Default)]
pub(super) struct Shared {
    pub(super) cached: Cached,
    /// When a standby last found the store failing.
    pub(super) failed_at: Mutex<Option<Instant>>,
    /// The file that the archive last refused, since it has another one.
    pub(super) conflict: Mutex<Option<Conflict>>,
    /// Files that PostgreSQL has marked as ready and will ask for next.
    pub(super) uploads: Uploads,
    /// Segments that a recovery will ask for next.
    pub(super) downloads: Downloads,
}

/// A file of which the archive has another one, which is never overwritten.
pub(super) struct Conflict {
    pub(super) location: ClusterLocation,
    pub(super) name: String,
    pub(super) text: String,
    pub(super) at: Instant,
}

/// How long a restore waits for one object of its backup or of its WAL. The lock that keeps retention from them outlasts no longer outage.
pub(crate) fn decide_retry_budget(register: &Register) -> Duration {
    if register.rollback().is_some() { IN_PLACE_TIMEOUT } else { LONG_RETRY_BUDGET }
}

/// How much WAL may be on its way at the same time. A pod that is resized gets another answer.
pub(super) fn observe_window(agent: &Agent, beside: Beside) -> WalWindow {
    agent.config().transfer_budget(observe_memory_limit()).wal(beside)
}

/// Where this cluster's own archive is.
#[must_use]
pub fn own_location(agent: &Agent) -> Option<ClusterLocation> {
    let config = agent.config();
    let of_register = agent.lease.register.borrow().as_ref().and_then(|seen| seen.lease.register.system_id.clone());
    let system_id = of_register.or_else(|| agent.board.status().system_id)?;
    Some(ClusterLocation { store: config.store.clone()?, cluster: config.cluster.clone(), system_id })
}

/// A new connection to that archive.
pub(super) async fn connect_own(agent: &Agent) -> Result<(ObjectStore, ClusterLocation), String> {
    let location = own_location(agent).ok_or("no object store is configured")?;
    Ok((ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?, location))
}

/// Up to where a primary has nothing left to archive: the start of the first segment that waits or is still written.
pub(super) fn observe_archived(pgdata: &Path, sample: &Sample) -> Result<Lsn, VolumeError> {
    let (pg_wal, bytes) = (pgdata.join("pg_wal"), sample.segment_bytes.max(1));
    let waiting = retained_wal::observe_ready(&pg_wal)?.filter_map(|name| parse_segment_name(&name, bytes));
    Ok(Lsn(waiting.map(|(_, number)| number).fold(sample.received.0 / bytes, u64::min) * bytes))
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
