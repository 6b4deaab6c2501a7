//! Has the subscription copy tables of this cluster once more. It never changes the source.

use pgherd_sessions::sql::SqlError;
use tokio_postgres::error::SqlState;

use crate::{
    follow::suspension::{Incoming, suspend},
    servers::{
        link::Link,
        records,
        statements::SUBSCRIPTION,
        table::{Rows, Table, list_tables},
    },
};

const IS_WRITTEN: &str = "SELECT FROM pgherd_migration.written WHERE to_regclass(relation) = $1::text::regclass";

/// Returns the tables whose copy has begun. It spares those that clients have written here, because the source lacks these rows.
pub(super) async fn copy_again(link: &Link, names: &[&str]) -> Result<Vec<String>, SqlError> {
    let (own, [_, tables], mut begun) = (&link.follower, list_tables(link, Rows::Replicated).await?, Vec::new());
    for name in names {
        let Some(table) = tables.get(*name) else { continue };
        if !own.query(IS_WRITTEN, &[&table.quote()]).await?.is_empty() {
            continue;
        }
        if begun.is_empty() {
            suspend(own, Incoming::OldRows).await?;
        }
        match restart_copy(table).await {
            Ok(true) => begun.push((*name).to_owned()),
            Ok(false) => own.execute("ROLLBACK").await?,
            Err(error) if error.refusal().is_some() && error.code() != Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                tracing::warn!(table = name, %error, "failed to copy a table again, so it stays a blocker");
                own.execute("ROLLBACK").await?;
            }
            Err(error) => return Err(error),
        }
    }
    // The materialized views were filled from wrong rows.
    if !begun.is_empty() {
        own.execute(&records::render_drop(own, "filled").await?).await?;
    }
    Ok(begun)
}

/// One transaction empties the table and marks it as not copied, so that an interruption leaves nothing half done. No statement of
/// PostgreSQL does that without changing the source's publication.
async fn restart_copy(table: &Table<'_>) -> Result<bool, SqlError> {
    let (own, name) = (table.session, table.quote());
    own.execute(&format!("BEGIN; SET LOCAL lock_timeout = '3s'; LOCK ONLY {name}; SAVEPOINT whole")).await?;
    // The lock has waited for a client that was still writing.
    if !own.query(IS_WRITTEN, &[&name]).await?.is_empty() {
        return Ok(false);
    }
    match own.execute(&format!("TRUNCATE ONLY {name}")).await {
        // Another table refers to it.
        Err(error) if error.code() == Some(&SqlState::FEATURE_NOT_SUPPORTED) => {
            own.execute("ROLLBACK TO whole").await?;
            table.delete("").await?;
        }
        done => done?,
    }
    let reset = format!(
        "UPDATE pg_subscription_rel SET srsubstate = 'i', srsublsn = NULL WHERE srsubid = {SUBSCRIPTION} AND srrelid = $1::text::regclass"
    );
    own.query(&reset, &[&name]).await?;
    // The worker remembers that a table is ready. Its successor waits for the lock before it looks.
    own.execute(&format!("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_subscription WHERE subid = {SUBSCRIPTION} AND relid IS NULL; COMMIT"))
        .await?;
    Ok(true)
}
