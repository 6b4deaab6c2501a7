//! Watches the primary beside the work of a load. An error here ends that work.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::{
    load::Load,
    pace::{Machine, Pace, Server, Shares, Supply, decide_pace},
    sessions::Session,
};
use crate::LoadError;

/// Memory and volumes are measured this often. PostgreSQL is asked at every fifth time.
const TICK: Duration = Duration::from_millis(100);
/// A load gives up when it has waited this long without a break.
const PATIENCE: Duration = Duration::from_secs(600);

const SERVER: &str = "SELECT current_setting('max_locks_per_transaction')::int8 \
      * (current_setting('max_connections')::int8 + current_setting('max_prepared_transactions')::int8), \
    (SELECT count(*) FROM pg_locks WHERE NOT fastpath AND mode <> 'SIReadLock'), \
    (SELECT coalesce(min(pg_current_wal_lsn() - flush_lsn), 0)::int8 FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')), \
    pg_size_bytes(current_setting('maintenance_work_mem'))";

pub(super) async fn decide_shares(keeper: &Session, measure: &dyn Fn() -> Machine) -> Result<Shares, LoadError> {
    Ok(Shares::decide(&measure(), &observe_server(keeper).await?))
}

/// Returns only when the load has to end.
pub(super) async fn keep_pace(load: &Load<'_>, keeper: &Session, measure: &dyn Fn() -> Machine) -> LoadError {
    let mut went_at = Instant::now();
    let mut watch = async || -> Result<(), LoadError> {
        let server = observe_server(keeper).await?;
        for _ in 0..5 {
            require_wanted(load)?;
            match decide_pace(&measure(), &server) {
                Pace::Go => {
                    went_at = Instant::now();
                    load.set_pace(None)?;
                }
                Pace::Wait(why) if went_at.elapsed() < PATIENCE => load.set_pace(Some(&why))?,
                Pace::Wait(why) | Pace::Stop(why) => return Err(LoadError::Yielded(why)),
            }
            sleep(TICK).await;
        }
        Ok(())
    };
    loop {
        if let Err(error) = watch().await {
            return error;
        }
    }
}

/// Returns when the loaded database no longer has the load's name. It yields to the application only on a volume that fills up.
pub(super) async fn await_renaming(
    load: &Load<'_>,
    keeper: &Session,
    measure: &dyn Fn() -> Machine,
) -> Result<(), LoadError> {
    while !keeper.query("SELECT FROM pg_database WHERE datname = $1", &[&load.name()]).await?.is_empty() {
        if let Pace::Stop(why) = decide_pace(&Machine { memory: None, ..measure() }, &Server::default()) {
            return Err(LoadError::Yielded(why));
        }
        for _ in 0..10 {
            require_wanted(load)?;
            sleep(TICK).await;
        }
    }
    Ok(())
}

fn require_wanted(load: &Load<'_>) -> Result<(), LoadError> {
    if load.folder.is_told_to_end()? { Err(LoadError::Ended) } else { Ok(()) }
}

async fn observe_server(keeper: &Session) -> Result<Server, LoadError> {
    let row = keeper.one(SERVER).await?;
    let [total, used, lag, sort_bytes] =
        [0, 1, 2, 3].map(|column| u64::try_from(row.get::<_, i64>(column)).unwrap_or_default());
    Ok(Server { locks: Supply { total, free: total.saturating_sub(used) }, lag, sort_bytes })
}
