//! Finds out when the follower has all that the leader had at one moment.
//!
//! A barrier is a logical message, and no row, because a user's publication of all tables would send a row to subscribers that lack its table.

use std::time::Duration;

use pgherd_sessions::sql::{Session, SqlError};
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(2);
const LONGEST_POLL: Duration = Duration::from_millis(200);
/// The commit flushes all earlier ones, also those that clients have made asynchronously.
const SET: &str =
    "SELECT pg_logical_emit_message(true, 'pgherd', '')::text, set_config('synchronous_commit', 'local', true)";
/// The subscriptions commit synchronously, so what they have confirmed is applied, and is on the follower's replicas.
const ARRIVED: &str = "SELECT FROM pg_database d JOIN pg_replication_slots ON slot_name = 'pgherd_migration_' || d.oid \
    WHERE datname::text = ANY ($1) AND confirmed_flush_lsn >= $2::text::pg_lsn";

/// False if a barrier has not reached the follower of all these `databases` within the `time_limit`. The session must be in no transaction.
pub(crate) async fn pass(leader: &Session, databases: &[&str], time_limit: Duration) -> Result<bool, SqlError> {
    let (began, position): (_, String) = (Instant::now(), leader.one(SET, &[]).await?.get(0));
    while leader.query(ARRIVED, &[&databases, &position]).await?.len() < databases.len() {
        if began.elapsed() > time_limit {
            return Ok(false);
        }
        sleep((began.elapsed() / 20).clamp(POLL, LONGEST_POLL)).await;
    }
    Ok(true)
}
