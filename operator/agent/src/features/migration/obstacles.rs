//! Reads both servers before a migration changes anything, and names all that would keep it from working.

use std::collections::BTreeMap;

use tokio_postgres::error::SqlState;

use super::{
    COPY_TIMEOUT, MigrationError,
    access::Access,
    connect_here,
    database::{exists, has_own_tables},
    side::{observe_layout, one},
    statements::TABLES,
};
use crate::{
    base::layout::Layout,
    postgres::sql::{Session, SqlError},
};

/// So many objects are named for each problem of a database.
const NAMED: usize = 50;
/// The message of a condition may have 32 KiB.
const MAX_BYTES: usize = 24_000;
/// In minor releases before these, a subscription ignores the settings in its connection string.
const PASSES_SETTINGS: [i32; 4] = [150_016, 160_012, 170_008, 180_002];

const SERVER: &str = "SELECT current_setting('server_version_num')::int4 AS version, current_setting('wal_level') AS wal_level, \
    session_user::text AS login, current_setting('is_superuser')::bool AS is_superuser, pg_is_in_recovery() AS is_replica, \
    current_setting('max_replication_slots')::int8 - (SELECT count(*) FROM pg_replication_slots \
      WHERE slot_name !~ '^(pgherd_migration_|pg_[0-9]+_sync_)') AS max_replication_slots, \
    current_setting('max_wal_senders')::int8 - (SELECT count(*) FROM pg_stat_replication \
      WHERE application_name !~ '^(pgherd_migration$|pg_[0-9]+_sync_)') AS max_wal_senders, \
    current_setting('max_logical_replication_workers')::int8 AS max_logical_replication_workers, \
    current_setting('max_worker_processes')::int8 - 1 AS max_worker_processes";
const NO_KEY: (&str, &str) = (
    "tables have no primary key, so changed rows could not be found on the other server",
    "Give them one, or run ALTER TABLE … REPLICA IDENTITY FULL",
);
const NOT_COMPARABLE: (&str, &str) = (
    "tables have no primary key and a column that can't be compared, such as json, xml or point",
    "Give them a primary key, and REPLICA IDENTITY DEFAULT",
);

/// `waiting` are those of the `total` databases that have not come over yet.
pub(super) async fn refuse_obstacles(
    layout: &Layout,
    source: &Access,
    waiting: &[&str],
    total: usize,
) -> Result<(), MigrationError> {
    let ours = connect_here(layout, "postgres", COPY_TIMEOUT).await?;
    let mut obstacles = list_of_servers(&source.connect("postgres", COPY_TIMEOUT).await?, &ours, total).await?;
    for database in waiting {
        if exists(&ours, database).await?
            && has_own_tables(&connect_here(layout, database, COPY_TIMEOUT).await?).await?
        {
            obstacles.push(format!(
                "this cluster has a database {database} with tables of its own: drop it, or leave it out of spec.migration.databases"
            ));
        }
        match source.connect(database, COPY_TIMEOUT).await {
            Err(error) if error.refusal().is_some() => obstacles.push(format!(
                "the database {database} is closed to the migration ({error}): admit its login, or leave the database out of \
                 spec.migration.databases"
            )),
            theirs => obstacles.extend(list_of_database(&theirs?, &ours, database).await?),
        }
    }
    let mut text = match obstacles.as_slice() {
        [] => return Ok(()),
        [only] => only.clone(),
        all => (1..).zip(all).fold(format!("there are {} obstacles", all.len()), |text, (number, it)| {
            format!("{text}. ({number}) {it}")
        }),
    };
    text.truncate(text.floor_char_boundary(MAX_BYTES));
    Err(MigrationError::Refused(text))
}

async fn list_of_servers(theirs: &Session, ours: &Session, databases: usize) -> Result<Vec<String>, SqlError> {
    let (there, here) = (one(theirs, SERVER, &[]).await?, one(ours, SERVER, &[]).await?);
    let mut obstacles = Vec::new();
    if !there.get::<_, bool>("is_superuser") {
        obstacles.push(format!(
            "the login {} is no superuser on the other server: use one. If the server offers none, as on Amazon RDS, move with a dump",
            there.get::<_, &str>("login")
        ));
    }
    if there.get("is_replica") {
        obstacles.push("the other server is a replica: connect to its primary".to_owned());
    }
    let [their_major, our_major] = [&there, &here].map(|server| server.get::<_, i32>("version") / 10_000);
    if their_major > our_major {
        obstacles.push(format!(
            "the other server has the newer PostgreSQL {their_major}: create this cluster with that spec.version"
        ));
    }
    for (session, server, whose, limits) in [
        (theirs, &there, "the other server", ["max_replication_slots", "max_wal_senders"]),
        (ours, &here, "this cluster", ["max_logical_replication_workers", "max_worker_processes"]),
    ] {
        // Whoever leads is read by logical decoding, and each of them may lead.
        let level: &str = server.get("wal_level");
        if level != "logical" && !(level == "replica" && observe_layout(session).await?.decodes_at_replica_level) {
            obstacles.push(format!(
                "wal_level is {level} on {whose}, but must be logical: in a PostgresCluster set spec.postgresql.parameters.wal_level"
            ));
        }
        for name in limits {
            let lacking =
                (databases + 1).saturating_sub(usize::try_from(server.get::<_, i64>(name)).unwrap_or_default());
            if lacking > 0 {
                obstacles.push(format!(
                    "{name} is too low on {whose} for each database and the first copy: raise it by {lacking}"
                ));
            }
        }
    }
    Ok(obstacles)
}

async fn list_of_database(theirs: &Session, ours: &Session, database: &str) -> Result<Vec<String>, SqlError> {
    let version: i32 = one(ours, SERVER, &[]).await?.get("version");
    let extensions: Vec<String> =
        one(ours, "SELECT ARRAY(SELECT name::text FROM pg_available_extensions)", &[]).await?.get(0);
    let passes_settings = PASSES_SETTINGS.iter().all(|first| first / 10_000 != version / 10_000 || *first <= version);
    let query = include_str!("obstacles.sql").replace(":tables", TABLES);
    let rows = theirs.query(&query, &[&(version / 10_000), &extensions, &passes_settings]).await?;
    let mut problems: BTreeMap<(&str, &str), Vec<String>> = BTreeMap::new();
    for row in &rows {
        problems.entry((row.get(0), row.get(1))).or_default().push(row.get(2));
    }
    let without_key = format!(
        "SELECT c.oid::regclass::text, c.relreplident = 'f' {TABLES} AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid \
         AND indimmediate AND (indisreplident OR indisprimary AND c.relreplident IN ('d', 'f'))) ORDER BY 1"
    );
    for row in theirs.query(&without_key, &[]).await? {
        if !has_comparable_rows(theirs, row.get(0)).await? {
            problems.entry(NOT_COMPARABLE).or_default().push(row.get(0));
        } else if !row.get::<_, bool>(1) {
            problems.entry(NO_KEY).or_default().push(row.get(0));
        }
    }
    let describe = |((problem, remedy), mut objects): ((&str, &str), Vec<String>)| {
        if objects.len() > NAMED {
            let more = objects.split_off(NAMED).len();
            objects.push(format!("and {more} more"));
        }
        format!("in the database {database}, {problem}: {}. {remedy}", objects.join(", "))
    };
    Ok(problems.into_iter().map(describe).collect())
}

/// A subscriber compares whole rows by the same operators as DISTINCT. `table` is quoted.
async fn has_comparable_rows(session: &Session, table: &str) -> Result<bool, SqlError> {
    match session.execute(&format!("PREPARE pgherd AS SELECT DISTINCT 1, * FROM ONLY {table}; DEALLOCATE pgherd")).await
    {
        Err(SqlError::Statement { source, .. }) if source.code() == Some(&SqlState::UNDEFINED_FUNCTION) => Ok(false),
        // The login is no superuser, which is an obstacle by itself.
        Err(SqlError::Statement { source, .. }) if source.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => Ok(true),
        done => done.map(|()| true),
    }
}
