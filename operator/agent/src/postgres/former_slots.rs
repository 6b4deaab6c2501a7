//! Replaces a former primary's failover slots by copies of its successor's. PostgreSQL copies no slot while one of the same name is there.
//!
//! A new copy is usable only if this server has kept the WAL and the catalog rows that the successor's slot needs. The old slots prove that.
//! Without them the copy stays unusable until the consumer has advanced, and a second switchover would lose the slot.

use super::sql::{Session, SqlError};

const FORMER: &str = "FROM pg_replication_slots \
    WHERE pg_is_in_recovery() AND slot_type = 'logical' AND failover AND NOT synced AND NOT active";
/// From PostgreSQL 19 on, the function waits until each copy is usable.
const SYNCHRONIZE: &str = "SET LOCAL statement_timeout = '1min'; SELECT pg_sync_replication_slots()";

/// Does nothing on a primary. It needs PostgreSQL 17 or later, and a session that is closed afterwards.
pub(super) async fn replace_with_copies(session: &Session) -> Result<(), SqlError> {
    // This temporary slot holds the oldest position until the session ends.
    let hold = format!(
        "SELECT pg_copy_logical_replication_slot(slot_name, 'pgherd_former', true, 'pgoutput') FROM (SELECT slot_name {FORMER} \
         AND invalidation_reason IS NULL AND current_setting('sync_replication_slots')::bool ORDER BY restart_lsn LIMIT 1) oldest"
    );
    let held = session.query(&hold, &[]).await;
    session.execute(&format!("SELECT pg_drop_replication_slot(slot_name) {FORMER}")).await?;
    let copied = match held {
        Ok(held) if held.is_empty() => Ok(()),
        Ok(_) => session.execute(SYNCHRONIZE).await,
        Err(error) => Err(error),
    };
    // PostgreSQL goes on after a timeout, and its own process makes the copies otherwise.
    if let Err(error) = copied {
        tracing::warn!(%error, "the copies of the failover slots may stay unusable until their consumers advance");
    }
    Ok(())
}
