//! What pg_upgrade leaves to do before the data serves: settings, indexes that sort differently, statistics. All of it can be repeated.
//! No rollback is possible by now, so an index or table that fails is a warning and not an error.

use std::{sync::Mutex, time::Duration};

use super::{UpgradeError, extensions::describe_outdated, server::PrivateServer};
use crate::{
    postgres::{
        reindex::{
            mark::{Occasion, mark},
            repair::{Task, conclude, list_tasks},
        },
        sort_order::{BYTE_ORDER, list_databases, observe_orders},
        sql::{Session, SqlError},
    },
    volume::upgrade_record::{Pending, Record},
};

/// Keeps the new WAL from its first record on.
const KEEP_WAL: &str = "SELECT pg_create_physical_replication_slot(name, true) FROM unnest($1::text[]) AS name \
    WHERE name NOT IN (SELECT slot_name::text FROM pg_replication_slots)";
const READ_SETTINGS: &str = "SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0";
/// Copies the values as they are stored: ALTER ROLE would quote lists again. Returns the parameters that this version does not have.
const WRITE_SETTINGS: &str = "WITH given AS ( \
        SELECT setting, name, name LIKE '%.%' OR current_setting(name, true) IS NOT NULL AS known \
        FROM unnest($1::text[]) setting, split_part(setting, '=', 1) name), \
    written AS (INSERT INTO pg_db_role_setting SELECT 0, 0, array_agg(setting) FROM given WHERE known \
        HAVING count(*) > 0 AND NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0)) \
    SELECT name FROM given WHERE NOT known";
/// Table by table: vacuumdb stops at the first one that fails.
const ANALYZE: &str = "SELECT format('ANALYZE %s', oid::regclass) FROM pg_class \
    WHERE relkind IN ('r', 'm', 'p') AND relpersistence <> 't' ORDER BY pg_relation_size(oid)";
/// A large index takes its time.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
/// The status names so many warnings, with so many characters each.
const MAX_WARNINGS: usize = 10;
const MAX_CHARS: usize = 300;

/// Asks the running server of the old version for what [`finish`] needs.
pub(super) async fn observe_pending(old: &PrivateServer<'_>, slots: &[String]) -> Result<Pending, SqlError> {
    let session = old.connect("postgres").await?;
    let settings = session.query(READ_SETTINGS, &[]).await?.iter().map(|row| row.get(0)).collect();
    let mut pending = Pending { slots: slots.to_vec(), settings, ..Pending::default() };
    for database in list_databases(&session).await? {
        let orders = observe_orders(&old.connect(&database).await?).await?;
        pending.sort_orders.extend(orders.into_iter().map(|found| (found.name, found.order)));
    }
    Ok(pending)
}

/// Does the pending work of an upgraded data directory, on which no server runs.
///
/// # Errors
/// If the server does not start, or does not last. The work is still pending then.
pub async fn finish(server: &PrivateServer<'_>) -> Result<(), UpgradeError> {
    let Some(Record { pending: Some(pending), mut warnings, .. }) = Record::read(server.data)? else { return Ok(()) };
    server.start(&server.configure("autovacuum = off\n")?).await?;
    let done = work(server, &pending).await;
    let outdated = describe_outdated(server).await;
    server.stop().await?;
    warnings.extend(done?.iter().map(|warning| warning.chars().take(MAX_CHARS).collect::<String>()));
    if warnings.len() > MAX_WARNINGS {
        let more = warnings.split_off(MAX_WARNINGS).len();
        warnings.push(format!("and {more} more: pg_index.indisvalid shows which indexes are invalid"));
    }
    warnings.extend(
        outdated.unwrap_or_else(|error| vec![format!("the extensions may need ALTER EXTENSION UPDATE: {error}")]),
    );
    Ok(Record { warnings, ..Record::default() }.write(server.data)?)
}

/// Returns the warnings.
async fn work(server: &PrivateServer<'_>, pending: &Pending) -> Result<Vec<String>, SqlError> {
    let session = server.connect("postgres").await?;
    let mut warnings = Vec::new();
    if let Err(error) = session.query(KEEP_WAL, &[&pending.slots]).await {
        warnings.push(format!("replicas need a whole copy: {error}"));
    }
    for row in session.query(WRITE_SETTINGS, &[&pending.settings]).await? {
        warnings.push(format!(
            "ALTER ROLE ALL SET {} is dropped: this version has no such parameter",
            row.get::<_, &str>(0)
        ));
    }
    let databases = list_databases(&session).await?;
    for database in &databases {
        invalidate(server, database, pending).await?;
    }
    // From here on queries give right results, whatever fails.
    for database in databases {
        let failed = maintain(server, &database).await;
        let failed = failed.unwrap_or_else(|error| vec![format!("run REINDEX DATABASE and ANALYZE: {error}")]);
        warnings.extend(failed.iter().map(|what| format!("in database {database}, {what}")));
    }
    Ok(warnings)
}

/// Other indexes are as good as before, and each rebuilt one is WAL that a replica has to replay before a commit can succeed.
async fn invalidate(server: &PrivateServer<'_>, database: &str, pending: &Pending) -> Result<(), SqlError> {
    let session = server.connect(database).await?;
    let mut changed = observe_orders(&session).await?;
    changed.retain(|now| pending.sort_orders.get(&now.name).map_or(BYTE_ORDER, String::as_str) != now.order);
    mark(&session, Occasion::NewData, changed.iter().map(|now| now.collation).collect()).await.map(drop)
}

/// Rebuilds indexes and gathers statistics. Returns what failed. The first primary tries those indexes again, and checks the partitions.
async fn maintain(server: &PrivateServer<'_>, database: &str) -> Result<Vec<String>, SqlError> {
    let (one, other) = (server.connect(database).await?, server.connect(database).await?);
    let mut tasks = list_tasks(&one).await?;
    tasks.retain(Task::is_rebuild);
    tasks.sort_by_key(|task| task.needed_bytes);
    let invalid = run_on_both(&one, &other, tasks.iter().map(Task::render_rebuild).collect()).await;
    conclude(&one).await?;
    let tables = one.query(ANALYZE, &[]).await?.iter().map(|row| row.get(0)).collect();
    let unanalyzed = run_on_both(&one, &other, tables).await;
    Ok(invalid.iter().map(|what| format!("an index is invalid because {what}")).chain(unanalyzed).collect())
}

/// Runs each statement on one of the sessions, the last one first. Returns what failed.
async fn run_on_both(one: &Session, other: &Session, statements: Vec<String>) -> Vec<String> {
    let statements = Mutex::new(statements);
    let (first, second) = tokio::join!(run_each(one, &statements), run_each(other, &statements));
    [first, second].concat()
}

async fn run_each(session: &Session, statements: &Mutex<Vec<String>>) -> Vec<String> {
    let mut failed = Vec::new();
    loop {
        let Some(statement) = statements.lock().ok().and_then(|mut all| all.pop()) else { return failed };
        if let Err(error) = session.execute_within(&statement, STATEMENT_TIMEOUT).await {
            let why = error.refusal().map_or_else(|| error.to_string(), str::to_owned);
            failed.push(format!("{statement} failed: {why}"));
        }
    }
}
