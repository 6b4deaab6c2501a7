//! Notices rows that clients write on the server that should only follow. It reports them, and stops nothing.
//!
//! Each table of that server gets an ordinary trigger. Such a trigger does not fire for replicated rows, and its note is rolled back with
//! the write. The triggers are dropped before the server takes the writes, so they never slow an application down.

use std::{collections::BTreeMap, time::Duration};

use pgherd_core::moving::findings::tell;
use pgherd_sessions::sql::{Session, SqlError};
use tokio_postgres::error::SqlState;

use super::suspension::execute_quietly;
use crate::{
    MigrationError,
    servers::{records, side::Side, statements::TABLES},
};

/// `written` is for the user, who can empty it. It has no unique index, so that no writer waits for another one.
const WRITTEN: &str = "TABLE IF NOT EXISTS pgherd_migration.written (relation text NOT NULL, role text NOT NULL)";
/// `touched` gets a row for each transaction and table, also with the guard turned off. That voids the table's proof.
const PREPARE: &str = "CREATE UNLOGGED TABLE IF NOT EXISTS pgherd_migration.touched (relation oid NOT NULL); \
    CREATE OR REPLACE FUNCTION pgherd_migration.note_write() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER \
    SET search_path = pg_catalog, pg_temp AS $note$ BEGIN \
      INSERT INTO pgherd_migration.touched SELECT tg_relid WHERE current_setting('pgherd.touched_' || tg_relid, true) IS DISTINCT FROM 'on'; \
      PERFORM set_config('pgherd.touched_' || tg_relid, 'on', true); \
      INSERT INTO pgherd_migration.written SELECT tg_relid::regclass::text, session_user \
      WHERE current_setting('pgherd.migration_guard', true) IS DISTINCT FROM 'off' \
      EXCEPT TABLE pgherd_migration.written; \
      RETURN NULL; \
    END $note$";
const IS_PREPARED: &str =
    "SELECT FROM pg_proc WHERE oid = to_regproc('pgherd_migration.note_write') AND prosrc ~ 'touched'";
const CREATE_TRIGGERS: &str = "CREATE TRIGGER pgherd_migration_row AFTER INSERT OR UPDATE OR DELETE ON %1$s \
    FOR EACH ROW EXECUTE FUNCTION pgherd_migration.note_write(); \
    CREATE TRIGGER pgherd_migration_truncate AFTER TRUNCATE ON %1$s EXECUTE FUNCTION pgherd_migration.note_write();";
const IS_OWN: &str = "tgfoid = to_regproc('pgherd_migration.note_write')";
/// One transaction changes this many tables, because PostgreSQL's table of locks is small.
const BATCH: usize = 100;
/// A superuser's transaction may hold a table.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// Replication holds its locks for a moment only.
const SHORT_LOCK_TIMEOUT: Duration = Duration::from_millis(100);

/// Only the server that follows, or that has followed last, is watched.
pub(crate) async fn is_watched(session: &Session) -> Result<bool, SqlError> {
    Ok(session.one("SELECT to_regclass('pgherd_migration.written') IS NOT NULL", &[]).await?.get(0))
}

/// Gives the triggers to each table that lacks them. Returns the tables that were locked, and still lack them.
pub(crate) async fn watch(session: &Session, is_source: bool) -> Result<Vec<String>, SqlError> {
    if session.query(IS_PREPARED, &[]).await?.is_empty() {
        // The source may have other subscribers, and no publication sends the rows of an unlogged table.
        let kind = if is_source && records::publishes_all_tables(session).await? { "UNLOGGED" } else { "" };
        execute_quietly(session, &format!("CREATE {kind} {WRITTEN}; {PREPARE}")).await?;
    }
    // A table that a client is writing would hold up all others in its batch.
    let query = format!(
        "SELECT format('{CREATE_TRIGGERS}', c.oid::regclass), c.oid::regclass::text, c.oid IN (SELECT relation FROM pg_locks \
           WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()) AND relation IS NOT NULL \
           AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')) \
         {TABLES} AND has_table_privilege(c.oid, 'TRIGGER') AND has_schema_privilege(n.oid, 'USAGE') \
         AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND {IS_OWN})"
    );
    let rows = session.query(&query, &[]).await?;
    let (busy, free): (Vec<_>, Vec<_>) = rows.iter().partition(|row| row.get(2));
    run_in_batches(session, &Vec::from_iter(free.iter().map(|row| row.get(0)))).await?;
    let mut locked = Vec::new();
    for row in busy {
        match execute_quietly(session, &(render_lock_timeout(SHORT_LOCK_TIMEOUT) + row.get::<_, &str>(0))).await {
            Err(error) if error.answer().is_some() => locked.push(row.get(1)),
            done => done?,
        }
    }
    Ok(locked)
}

/// Drops the triggers, and keeps what they have noted. Those on tables that the login does not own go only with their function.
pub(crate) async fn stop_watching(session: &Session) -> Result<(), SqlError> {
    let query = format!(
        "SELECT format('DROP TRIGGER %I ON %s;', tgname, tgrelid::regclass) FROM pg_trigger WHERE {IS_OWN} \
         AND pg_has_role((SELECT relowner FROM pg_class WHERE oid = tgrelid), 'USAGE')"
    );
    run_in_batches(session, &session.list(&query).await?).await
}

/// Also drops the notes, because the server is about to take the writes.
pub(crate) async fn forget(session: &Session) -> Result<(), SqlError> {
    if !is_watched(session).await? {
        return Ok(());
    }
    stop_watching(session).await?;
    let drop = "SET LOCAL lock_timeout = '3s'; DROP FUNCTION pgherd_migration.note_write CASCADE; \
        DROP TABLE IF EXISTS pgherd_migration.written, pgherd_migration.touched";
    execute_quietly(session, drop).await
}

/// How many transactions of clients have written each table, by its OID.
pub(crate) async fn count_transactions(session: &Session) -> Result<BTreeMap<u32, i64>, SqlError> {
    let rows = session.query("SELECT relation, count(*) FROM pgherd_migration.touched GROUP BY 1", &[]).await?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Puts a lock that the triggers' removal has waited for into words.
pub(crate) fn explain_lock(error: SqlError) -> MigrationError {
    if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) {
        return MigrationError::Waits(
            "a session holds a lock on a table of the server that follows: end its transaction, or wait if it is a VACUUM".to_owned(),
        );
    }
    error.into()
}

async fn run_in_batches(session: &Session, statements: &[String]) -> Result<(), SqlError> {
    for batch in statements.chunks(BATCH) {
        execute_quietly(session, &(render_lock_timeout(LOCK_TIMEOUT) + &batch.concat())).await?;
    }
    Ok(())
}

/// Autovacuum can work on a large table for hours, and yields only to a statement that has waited for `deadlock_timeout`. So that
/// time is added to `wait`, within the session's time limit. Only a superuser may shorten it.
fn render_lock_timeout(wait: Duration) -> String {
    format!(
        "SELECT set_config('deadlock_timeout', '10ms', true) WHERE current_setting('is_superuser')::bool; \
         SELECT set_config('lock_timeout', (least(setting::int, 2000) + {})::text, true) FROM pg_settings WHERE name = 'deadlock_timeout';",
        wait.as_millis()
    )
}

/// A sentence on what was written there. `is_source` says which server the follower is.
pub(crate) async fn describe_writes(follower: &Side, is_source: bool) -> Result<Option<String>, SqlError> {
    let query = "SELECT format('%s in the database %I, by %s', relation, current_database(), string_agg(DISTINCT role, ' and ')) \
        FROM pgherd_migration.written GROUP BY relation ORDER BY 1";
    let mut tables = Vec::new();
    for (_, session) in &follower.databases {
        if is_watched(session).await? {
            tables.extend(session.list(query).await?);
        }
    }
    let what = match is_source {
        true => "clients have written to the former server after the move, and this cluster lacks these writes",
        false => "clients have written to this cluster while it follows, and the source lacks these writes",
    };
    let mut sentences = Vec::new();
    tell(&mut sentences, what, &tables);
    Ok(sentences.pop())
}
