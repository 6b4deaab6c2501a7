//! A backup holds everything that was committed before it was asked for. So a replica is read only once it has replayed that.

use std::time::{Duration, Instant};

use pgherd_backup::replication::{ConnectOptions, ReplicationClient, ReplicationError};
use pgherd_core::postgres::lsn::Lsn;

const ASK_EVERY: Duration = Duration::from_millis(200);
/// The timeout for one answer.
const ANSWER: Duration = Duration::from_secs(15);

/// Why the replica is not read.
#[derive(Debug, thiserror::Error)]
pub enum CatchUpError {
    #[error("it has replayed WAL up to {replayed}, and the primary was at {wanted} when the backup began")]
    Behind { replayed: Lsn, wanted: Lsn },
    #[error("it does not follow the primary's history")]
    OtherHistory,
    #[error("it could not be compared with the primary")]
    Ask(#[from] ReplicationError),
}

/// Waits until the replica has replayed what the primary has flushed by now.
///
/// # Errors
/// [`CatchUpError`], after `time_limit` at the latest.
pub async fn await_replay(
    primary: &ConnectOptions,
    replica: &ConnectOptions,
    time_limit: Duration,
) -> Result<(), CatchUpError> {
    let mut client = ReplicationClient::connect(primary).await?;
    let wanted = client.identify_system().await?;
    client.close().await;
    // `IDENTIFY_SYSTEM` tells what a replica has received. What it has replayed takes SQL.
    let with_sql = ConnectOptions { database: Some("postgres".to_owned()), ..replica.clone() };
    let (mut client, begun) = (ReplicationClient::connect(&with_sql).await?, Instant::now());
    let outcome = loop {
        let found = client.identify_system().await?;
        let rows = client.sql("SELECT pg_catalog.pg_last_wal_replay_lsn()", ANSWER).await?;
        let replayed: Lsn = rows.first().and_then(|row| row.first()?.as_ref()?.parse().ok()).unwrap_or_default();
        if found.system_id != wanted.system_id || (replayed > wanted.lsn && found.timeline != wanted.timeline) {
            break Err(CatchUpError::OtherHistory);
        }
        if replayed >= wanted.lsn && found.timeline == wanted.timeline {
            break Ok(());
        }
        if begun.elapsed() >= time_limit {
            break Err(CatchUpError::Behind { replayed, wanted: wanted.lsn });
        }
        tokio::time::sleep(ASK_EVERY).await;
    };
    client.close().await;
    outcome
}
