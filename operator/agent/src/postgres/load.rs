//! Asks PostgreSQL what its sessions do and wait for. It locks no table of a user, and no statement leaves this file with its literals.
//!
//! A session's texts can be in any encoding, so they are fetched as bytes. A conversion could fail.

use std::{collections::BTreeMap, sync::LazyLock};

use jiff::Timestamp;
use pgherd_core::load::{
    Backend, LoadSample, WaitKind,
    locks::{LockQueue, LockWait, build_queues},
    scans::{LARGE_ROWS, TableName, TableScans},
    text::{clean_name, scrub_statement},
};
use tokio::sync::OnceCell;
use tokio_postgres::{Row, Statement};

use super::sql::{Session, SqlError};
use crate::base::clock::wall_time;

/// A chain of waits is followed with at most this many further queries.
const MAX_ROUNDS: usize = 3;

/// An expression for the bytes of a text.
fn as_bytes(column: &str) -> String {
    format!(r"decode(replace(coalesce({column}::text, ''), '\', '\\'), 'escape')")
}

/// The query for [`read_backend`], with the condition for its rows.
fn build_query(condition: &str) -> String {
    let [role, database, application, query] = ["usename", "datname", "application_name", "query"].map(as_bytes);
    format!(
        "SELECT pid, backend_type, {role}, {database}, {application}, coalesce(state, ''), coalesce(wait_event_type, ''), \
        coalesce(wait_event, ''), substring({query} FOR 4096), \
        (extract(epoch FROM backend_start) * 1000000)::int8, (extract(epoch FROM xact_start) * 1000000)::int8, \
        (wait_event_type = 'Lock' AND query_start < now() - interval '1 second') IS TRUE AS may_wait_long \
        FROM pg_stat_activity WHERE {condition}"
    )
}

/// Processes that wait for work, and a vacuum that pauses, are no load. Of the WAL senders, only those of backups matter.
static ACTIVE: LazyLock<String> = LazyLock::new(|| {
    build_query(
        "state IN ('active', 'fastpath function call') AND (usename = 'postgres' AND application_name = 'pgherd') IS NOT TRUE \
        AND (wait_event_type = 'Activity' OR wait_event = 'VacuumDelay') IS NOT TRUE \
        AND (backend_type <> 'walsender' OR starts_with(query, 'BASE_BACKUP'))",
    )
});
static CHOSEN: LazyLock<String> = LazyLock::new(|| build_query("pid = ANY($1)"));

/// The longest waits, or those of the given processes. `pg_blocking_pids` stops all other locking for a moment, so its calls are limited.
const WAITS: &str = "SELECT pid, coalesce(extract(epoch FROM clock_timestamp() - waitstart) * 1000, 0)::int8, locktype, mode, \
    pg_blocking_pids(pid) FROM (SELECT * FROM pg_locks WHERE NOT granted AND pid IS NOT NULL \
        AND CASE WHEN cardinality($1::int4[]) = 0 THEN waitstart < now() - interval '1 second' ELSE pid = ANY($1) END \
        ORDER BY locktype = 'advisory', waitstart LIMIT 100) waits";

/// `prepared` belongs to this session. Without `may_ask_locks`, the sample tells of lock queues only that there are none.
pub(super) async fn observe_load(
    session: &Session,
    prepared: &OnceCell<Statement>,
    may_ask_locks: bool,
) -> Result<LoadSample, SqlError> {
    let rows = session.query_prepared(&ACTIVE, prepared).await?;
    let (backups, active): (Vec<_>, Vec<_>) =
        rows.iter().map(read_backend).partition(|backend| backend.process.as_deref() == Some("walsender"));
    let queues = match (rows.iter().any(|row| row.get("may_wait_long")), may_ask_locks) {
        (false, _) => Some(Vec::new()),
        (true, false) => None,
        (true, true) => Some(observe_queues(session, &active).await?),
    };
    Ok(LoadSample { active, queues, has_backup: !backups.is_empty() })
}

async fn observe_queues(session: &Session, active: &[Backend]) -> Result<Vec<LockQueue>, SqlError> {
    let mut backends: BTreeMap<i32, Backend> = active.iter().map(|backend| (backend.pid, backend.clone())).collect();
    let (mut waits, mut unfollowed) = (Vec::new(), Vec::<i32>::new());
    for _ in 0..=MAX_ROUNDS {
        waits.extend(session.query(WAITS, &[&unfollowed]).await?.iter().map(read_wait));
        let is_waiting = |pid: &i32| {
            backends
                .get(pid)
                .is_some_and(|backend| matches!(backend.wait, WaitKind::Lock | WaitKind::Advisory | WaitKind::Other))
        };
        let mut next = list_blockers(&waits, |pid| is_waiting(pid) && waits.iter().all(|wait| wait.pid != *pid));
        next.retain(|pid| !unfollowed.contains(pid));
        if next.is_empty() {
            break;
        }
        unfollowed = next;
    }
    let unknown = list_blockers(&waits, |pid| !backends.contains_key(pid));
    if !unknown.is_empty() {
        let rows = session.query(&CHOSEN, &[&unknown]).await?;
        backends.extend(rows.iter().map(read_backend).map(|backend| (backend.pid, backend)));
    }
    Ok(build_queues(&waits, &backends, wall_time()))
}

fn list_blockers(waits: &[LockWait], is_wanted: impl Fn(&i32) -> bool) -> Vec<i32> {
    let mut pids = Vec::from_iter(waits.iter().flat_map(|wait| &wait.blockers).copied());
    pids.sort_unstable();
    pids.dedup();
    pids.retain(is_wanted);
    pids
}

fn read_wait(row: &Row) -> LockWait {
    let waited_ms = u64::try_from(row.get::<_, i64>(1)).unwrap_or_default();
    LockWait { pid: row.get(0), waited_ms, lock_type: row.get(2), mode: row.get(3), blockers: row.get(4) }
}

fn read_backend(row: &Row) -> Backend {
    let time = |column| row.get::<_, Option<i64>>(column).and_then(|time| Timestamp::from_microsecond(time).ok());
    let process = row.get::<_, Option<&str>>(1).filter(|kind| *kind != "client backend");
    Backend {
        pid: row.get(0),
        process: process.map(|kind| clean_name(kind.as_bytes())),
        role: clean_name(row.get(2)),
        database: clean_name(row.get(3)),
        application: clean_name(row.get(4)),
        state: row.get(5),
        wait: WaitKind::classify(row.get(6), row.get(7)),
        statement: scrub_statement(row.get(8)),
        backend_start: time(9),
        transaction_start: time(10),
    }
}

/// The counters of the large tables in the session's database. Their size comes from the statistics, because to measure it takes a lock.
pub(crate) async fn observe_scans(session: &Session, database: &str) -> Result<Vec<TableScans>, SqlError> {
    let query = format!(
        "SELECT {}, {}, rows, pg_stat_get_tuples_returned(class.oid) AS rows_read FROM pg_class class \
        JOIN pg_namespace space ON space.oid = relnamespace, \
        LATERAL (SELECT greatest(reltuples::int8, pg_stat_get_live_tuples(class.oid)) AS rows) size \
        WHERE relkind IN ('r', 'm') AND rows >= {LARGE_ROWS} ORDER BY rows_read DESC LIMIT 200",
        as_bytes("nspname"),
        as_bytes("relname")
    );
    let read = |row: &Row| {
        let table =
            TableName { database: database.to_owned(), schema: clean_name(row.get(0)), name: clean_name(row.get(1)) };
        TableScans { table, rows: row.get::<_, i64>(2).unsigned_abs(), rows_read: row.get::<_, i64>(3).unsigned_abs() }
    };
    Ok(session.query(&query, &[]).await?.iter().map(read).collect())
}
