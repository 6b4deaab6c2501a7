//! Logical subscriptions in the copy of another cluster: they belong to that one, and so do the replication slots at their publishers.
//! Disabled while no worker may start, and left so; whoever wants the copy to receive gives it slots of its own.

use std::time::Duration;

use pgherd_core::postgres::quote::quote_identifier;

use crate::{
    base::layout::Layout,
    postgres::sql::{Session, SqlError},
};

/// How long a session and each statement may take.
const TIMEOUT: Duration = Duration::from_secs(20);
/// So many are named.
const NAMED: usize = 10;
/// In a database that takes no sessions no worker runs either.
const ENABLED: &str = "SELECT d.datname::text, s.subname::text FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid \
    WHERE s.subenabled AND d.datallowconn AND d.datconnlimit <> -2 ORDER BY 1, 2";
const WITH_SLOT: &str = "SELECT d.datname::text, s.subname::text, s.subslotname::text FROM pg_subscription s \
    JOIN pg_database d ON d.oid = s.subdbid WHERE s.subslotname IS NOT NULL AND d.datallowconn AND d.datconnlimit <> -2 ORDER BY 1, 2";

/// Disables all subscriptions of all databases; which ones, as `database.name`.
pub(super) async fn disable_subscriptions(layout: &Layout) -> Result<Vec<String>, SqlError> {
    let connect = async |database: &str| Session::connect_own(layout, database, TIMEOUT).await;
    let rows = connect("postgres").await?.query(ENABLED, &[]).await?;
    let mut disabled = Vec::new();
    for row in rows {
        let (database, name): (String, String) = (row.get(0), row.get(1));
        let statement = format!("ALTER SUBSCRIPTION {} DISABLE", quote_identifier(&name));
        connect(&database).await?.execute(&statement).await?;
        disabled.push(format!("{database}.{name}"));
    }
    Ok(disabled)
}

/// Takes the slots from the disabled subscriptions, because `DROP SUBSCRIPTION` would drop a slot that the source still uses. Returns
/// sentences that name the first slots.
pub(super) async fn detach_slots(layout: &Layout) -> Result<Vec<String>, SqlError> {
    let connect = async |database: &str| Session::connect_own(layout, database, TIMEOUT).await;
    let mut detached = Vec::new();
    for row in connect("postgres").await?.query(WITH_SLOT, &[]).await? {
        let (database, name, slot): (&str, &str, &str) = (row.get(0), row.get(1), row.get(2));
        let statement = format!("ALTER SUBSCRIPTION {} SET (slot_name = NONE)", quote_identifier(name));
        connect(database).await?.execute(&statement).await?;
        detached.push(format!(
            "the subscription {database}.{name} has no slot_name, because the slot {slot} belongs to the source"
        ));
    }
    detached.truncate(NAMED);
    Ok(detached)
}

/// Warnings for a database that has returned after a loss. Its subscriptions stay enabled, and their slots may be ahead of the archive.
pub(super) async fn warn_of_subscriptions(layout: &Layout) -> Result<Vec<String>, SqlError> {
    let rows = Session::connect_own(layout, "postgres", TIMEOUT).await?.query(ENABLED, &[]).await?;
    let warnings = rows.iter().take(NAMED).map(|row| {
        let (database, name): (&str, &str) = (row.get(0), row.get(1));
        format!("the subscription {database}.{name} does not receive again what it had received after the last archived commit: compare its tables with the publisher's")
    });
    Ok(warnings.collect())
}

/// What is added to the words of where the data came from.
pub(crate) fn render_disabled(disabled: &[String]) -> String {
    if disabled.is_empty() {
        return String::new();
    }
    let more = if disabled.len() > NAMED { ", …" } else { "" };
    let named = disabled.get(..NAMED).unwrap_or(disabled).join(", ");
    format!("; its {} enabled subscriptions are disabled: {named}{more}", disabled.len())
}
