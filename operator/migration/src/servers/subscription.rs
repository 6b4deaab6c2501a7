//! The subscriptions and the replication slots by which one server follows the other.

use std::time::Duration;

use pgherd_core::postgres::quote::quote_literal;
use pgherd_sessions::sql::{Session, SqlError};

use super::{
    statements::{NAME, SLOT, TRUSTED},
    version::observe_major,
};
use crate::{MigrationError, TIMEOUT, follow::suspension::execute_quietly};

pub(crate) async fn has_subscription(session: &Session) -> Result<bool, SqlError> {
    let sql = "SELECT EXISTS (SELECT FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid \
               WHERE s.subname = 'pgherd_migration' AND d.datname = current_database() \
               AND s.subowner IN :trusted)";
    Ok(session.one(&sql.replace(":trusted", TRUSTED), &[]).await?.get(0))
}

/// Has the follower take what the leader publishes, by the leader's slot. With `copies` that begins with all rows there are.
pub(crate) async fn subscribe(
    follower: &Session,
    leader: &Session,
    conninfo: &str,
    copies: bool,
) -> Result<(), MigrationError> {
    let slot: String = leader.one(SLOT, &[]).await?.get(0);
    if copies {
        // Of an attempt that came to nothing.
        drop_slot(leader, Duration::ZERO).await?;
    }
    let outlives_failover = knows_failover(leader).await? && knows_failover(follower).await?;
    // A commit that a replica has not must not be confirmed: the other server would not send it again.
    let statement = format!(
        "CREATE SUBSCRIPTION {NAME} CONNECTION {} PUBLICATION {NAME} \
         WITH (slot_name = {}, copy_data = {copies}, create_slot = {copies}, synchronous_commit = 'on'{})",
        quote_literal(conninfo),
        quote_literal(&slot),
        if outlives_failover { ", failover = true" } else { "" }
    );
    Ok(execute_with_password(follower, &statement).await?)
}

/// Keeps the statements out of the server's log, where the login may do that.
pub(crate) async fn execute_with_password(session: &Session, statements: &str) -> Result<(), SqlError> {
    if session.one("SELECT current_setting('is_superuser')::bool", &[]).await?.get(0) {
        session.execute_hidden(statements).await
    } else {
        session.execute(statements).await
    }
}

/// From PostgreSQL 17 on a slot can outlive a failover of its server.
async fn knows_failover(session: &Session) -> Result<bool, SqlError> {
    Ok(observe_major(session).await? >= 17)
}

/// Has the server keep everything for the other one from now on. Returns the slot's position.
pub(crate) async fn make_slot(session: &Session) -> Result<String, MigrationError> {
    let slot: String = session.one(SLOT, &[]).await?.get(0);
    let more = if knows_failover(session).await? { ", false, false, true" } else { "" };
    // The server must give up too, or the slot stays in use.
    let (limit, slot) = (TIMEOUT.as_millis(), quote_literal(&slot));
    let sql = format!(
        "SET LOCAL statement_timeout = {limit}; SELECT pg_create_logical_replication_slot({slot}, 'pgoutput'{more})"
    );
    session.execute(&sql).await?;
    Ok(session
        .list(&format!("SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = {slot}"))
        .await?
        .concat())
}

/// Ends that, and drops the slot that the leader kept for it.
pub(crate) async fn unsubscribe(
    follower: &Session,
    leader: Option<&Session>,
    time_limit: Duration,
) -> Result<(), MigrationError> {
    drop_subscription(follower).await?;
    let Some(leader) = leader else { return Ok(()) };
    // The copy of a table has a slot of its own, which remains if that copy has failed or was still running.
    let row = follower
        .one(
            "SELECT system_identifier::text, ARRAY(SELECT oid::text FROM pg_subscription) FROM pg_control_system()",
            &[],
        )
        .await?;
    let of_tables = "SELECT slot_name::text FROM pg_replication_slots WHERE database = current_database() \
        AND slot_name ~ ('^pg_[0-9]+_sync_[0-9]+_' || $1 || '$') AND split_part(slot_name, '_', 2) <> ALL ($2)";
    for slot in leader.query(of_tables, &[&row.get::<_, &str>(0), &row.get::<_, Vec<&str>>(1)]).await? {
        drop_named_slot(leader, slot.get(0), time_limit).await?;
    }
    drop_slot(leader, time_limit).await
}

/// Drops the subscription, if there is one, without asking the other server.
pub(crate) async fn drop_subscription(follower: &Session) -> Result<(), SqlError> {
    if has_subscription(follower).await? {
        let end = format!(
            "ALTER SUBSCRIPTION {NAME} DISABLE; ALTER SUBSCRIPTION {NAME} SET (slot_name = NONE); DROP SUBSCRIPTION {NAME}"
        );
        execute_quietly(follower, &end).await?;
    }
    Ok(())
}

/// Drops the slot of the session's database once nobody reads it.
pub(crate) async fn drop_slot(session: &Session, time_limit: Duration) -> Result<(), MigrationError> {
    drop_named_slot(session, session.one(SLOT, &[]).await?.get(0), time_limit).await
}

async fn drop_named_slot(session: &Session, slot: &str, time_limit: Duration) -> Result<(), MigrationError> {
    let begun = tokio::time::Instant::now();
    loop {
        let sql = "SELECT active FROM pg_replication_slots WHERE slot_name = $1::text";
        match session.query(sql, &[&slot]).await?.first().map(|row| row.get::<_, bool>(0)) {
            None => return Ok(()),
            Some(false) => {
                session.query("SELECT pg_drop_replication_slot($1::text)", &[&slot]).await?;
                return Ok(());
            }
            Some(true) if begun.elapsed() >= time_limit => {
                return Err(MigrationError::Waits(format!("the replication slot {slot} is still in use")));
            }
            Some(true) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}
