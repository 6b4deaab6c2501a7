//! Keeps pgherd's own rows from the other subscribers of a database.
//!
//! A publication of all tables also sends those of the schema `pgherd_migration`, and its subscribers stop at a table that they lack. A
//! materialized view is as durable as a table, but is never published.

use pgherd_sessions::sql::{Session, SqlError};

pub(crate) async fn publishes_all_tables(session: &Session) -> Result<bool, SqlError> {
    Ok(session.one("SELECT EXISTS (SELECT FROM pg_publication WHERE puballtables)", &[]).await?.get(0))
}

/// Statements that give the record with this name the rows of a query, in place of its former ones.
pub(crate) async fn render_replacement(session: &Session, name: &str, rows: &str) -> Result<String, SqlError> {
    let kind = if publishes_all_tables(session).await? { "MATERIALIZED VIEW" } else { "TABLE" };
    Ok(format!("{}CREATE {kind} pgherd_migration.{name} AS {rows};", render_drop(session, name).await?))
}

/// The statement that drops the record. It is empty if there is none.
pub(crate) async fn render_drop(session: &Session, name: &str) -> Result<String, SqlError> {
    let query = format!(
        "SELECT format('DROP %s %s;', CASE relkind WHEN 'm' THEN 'MATERIALIZED VIEW' ELSE 'TABLE' END, oid::regclass) FROM pg_class \
         WHERE oid = to_regclass('pgherd_migration.{name}')"
    );
    Ok(session.list(&query).await?.concat())
}

pub(crate) async fn exists(session: &Session, name: &str) -> Result<bool, SqlError> {
    Ok(session.one(&format!("SELECT to_regclass('pgherd_migration.{name}') IS NOT NULL"), &[]).await?.get(0))
}
