//! Reads both servers before a migration changes anything, and names all that would keep it from working.

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::MigrationBlocker,
    message::name_some,
    moving::{databases::Moving, facts::EXTENSIONS},
};
use pgherd_sessions::sql::{Session, SqlError};
use tokio_postgres::error::SqlState;

use crate::{
    COPY_TIMEOUT, MigrationError, connect_here,
    copy::database::{exists, has_own_tables},
    cutover::failback,
    hosted::{
        dump, former_role,
        rights::{Rights, find_foreign_owners},
    },
    servers::{
        plan::Plan,
        statements::{IS_EXTENSION_LEFT_OUT, IS_LEFT_OUT, TABLES, TRUSTED},
        version::observe_layout,
    },
};

/// In minor releases before these, a subscription ignores the settings in its connection string.
const PASSES_SETTINGS: [i32; 4] = [150_016, 160_012, 170_008, 180_002];

const SERVER: &str = "SELECT current_setting('server_version_num')::int4 AS version, current_setting('wal_level') AS wal_level, \
    pg_is_in_recovery() AS is_replica, \
    current_setting('max_replication_slots')::int8 - (SELECT count(*) FROM pg_replication_slots \
      WHERE slot_name !~ '^(pgherd_migration_|pg_[0-9]+_sync_)') AS max_replication_slots, \
    current_setting('max_wal_senders')::int8 - (SELECT count(*) FROM pg_stat_replication \
      WHERE application_name !~ '^(pgherd_migration$|pg_[0-9]+_sync_)') AS max_wal_senders, \
    current_setting('max_logical_replication_workers')::int8 AS max_logical_replication_workers, \
    current_setting('max_worker_processes')::int8 - 1 AS max_worker_processes";
/// Each table without a key: its name, whether its whole row identifies it, and a unique index that could identify its rows.
const WITHOUT_KEY: &str = "SELECT c.oid::regclass::text, c.relreplident = 'f', ( \
      SELECT quote_ident(i.relname) FROM pg_index JOIN pg_class i ON i.oid = indexrelid \
      WHERE indrelid = c.oid AND indisunique AND indisvalid AND indimmediate AND indpred IS NULL AND indexprs IS NULL AND NOT EXISTS ( \
        SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY (indkey[:indnkeyatts - 1]) AND (NOT attnotnull OR attgenerated <> '')) \
      ORDER BY indnkeyatts, 1 LIMIT 1) \
    :tables AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid \
      AND indimmediate AND (indisreplident OR indisprimary AND c.relreplident IN ('d', 'f'))) ORDER BY 1";
/// A statement that waits for its exclusive lock holds up all other clients of the table.
const LOCK_TIMEOUT: &str = "SET lock_timeout = '3s';";
const NOT_COMPARABLE: (&str, &str) = (
    "tables have no primary key and a column that can't be compared, such as json, xml or point",
    "Give them a primary key, and REPLICA IDENTITY DEFAULT",
);

/// `waiting` are the databases that have not come over yet.
pub(crate) async fn refuse_blockers(plan: &Plan<'_>, waiting: &[&Moving]) -> Result<(), MigrationError> {
    let (source, server) = (&plan.source, plan.server);
    let (admin, ours) =
        (source.connect_admin(COPY_TIMEOUT).await?, connect_here(server, "postgres", COPY_TIMEOUT).await?);
    let general = [list_of_servers(plan, &admin, &ours).await?, list_of_options(plan, [&admin, &ours]).await?];
    let mut blockers = Vec::from_iter(general.concat().into_iter().map(MigrationBlocker::from));
    let names: Vec<&str> = waiting.iter().map(|database| database.there.as_str()).collect();
    let mut rights = if source.kind().needs_grants() { Some(Rights::observe(&admin, &names).await?) } else { None };
    let mut against_failback = Vec::new();
    for Moving { there, here } in waiting {
        if exists(&ours, here).await? && has_own_tables(&connect_here(server, here, COPY_TIMEOUT).await?).await? {
            blockers.push(format!(
                "this cluster has a database {here} with tables of its own: drop it, or leave it out of spec.migration.databases"
).into());
        }
        let theirs = match source.connect(there, COPY_TIMEOUT).await {
            Err(error) if error.refusal().is_some() => {
                blockers.push(format!(
                    "the database {there} is closed to the migration ({error}): admit its login, or leave the database out of \
                     spec.migration.databases"
).into());
                continue;
            }
            theirs => theirs?,
        };
        if let Some(rights) = &mut rights {
            rights.add_database(&theirs, there).await?;
            against_failback.extend(find_foreign_owners(&theirs, there).await?);
        }
        blockers.extend(list_of_database(&theirs, &ours, there).await?);
    }
    if let Some(rights) = rights {
        let of_login = list_of_login(plan, &admin, rights, against_failback).await?;
        blockers.splice(..0, of_login);
    }
    if blockers.is_empty() {
        return Ok(());
    }
    blockers.extend(source.kind().has_vendor().then(|| dump::advise(plan)));
    Err(MigrationError::Blocked(blockers))
}

/// What a login that is no superuser lacks. `foreign_owners` count only if no advised statement removes them.
async fn list_of_login(
    plan: &Plan<'_>,
    admin: &Session,
    mut rights: Rights,
    foreign_owners: Vec<String>,
) -> Result<Vec<MigrationBlocker>, SqlError> {
    let mut against_failback = Vec::new();
    if failback::is_wanted(plan) {
        against_failback.extend(foreign_owners.into_iter().filter(|_| !rights.lacks_owners()));
        if !rights.add_failback(admin).await? {
            let blocker = "the source lets only superusers create a subscription, so there is no failback: remove spec.migration.wayBack";
            against_failback.push(blocker.to_owned());
        }
    }
    Ok(rights.describe(admin).await?.into_iter().chain(against_failback.into_iter().map(Into::into)).collect())
}

/// The fields that can't have their effect on this source.
async fn list_of_options(plan: &Plan<'_>, admins: [&Session; 2]) -> Result<Vec<String>, SqlError> {
    let options = plan.options();
    if plan.source.kind().has_vendor() {
        let Some(name) = &options.postgres_role else { return Ok(Vec::new()) };
        return Ok(Vec::from_iter(former_role::find_blocker(name, admins).await?));
    }
    let refusal =
        "spec.migration.rename.postgresRole has no effect, because the login is a superuser on the source: remove it";
    Ok(Vec::from_iter(options.postgres_role.is_some().then(|| refusal.to_owned())))
}

async fn list_of_servers(plan: &Plan<'_>, theirs: &Session, ours: &Session) -> Result<Vec<String>, SqlError> {
    let (there, here) = (theirs.one(SERVER, &[]).await?, ours.one(SERVER, &[]).await?);
    let (mut blockers, databases) = (Vec::new(), plan.databases.len());
    if there.get("is_replica") {
        blockers.push("the other server is a replica: connect to its primary".to_owned());
    }
    let [their_major, our_major] = [&there, &here].map(|server| server.get::<_, i32>("version") / 10_000);
    if their_major > our_major {
        blockers.push(format!(
            "the other server has the newer PostgreSQL {their_major}: create this cluster with that spec.version"
        ));
    }
    let of_source = match plan.source.kind().has_vendor() {
        true => "turn on logical replication in the service's settings",
        false => "in a PostgresCluster set spec.postgresql.parameters.wal_level",
    };
    // Whoever leads is read by logical decoding. This cluster needs that only for the failback.
    let of_own = failback::is_wanted(plan).then_some("set spec.postgresql.parameters.wal_level");
    for (session, server, whose, remedy, limits) in [
        (theirs, &there, "the other server", Some(of_source), ["max_replication_slots", "max_wal_senders"]),
        (ours, &here, "this cluster", of_own, ["max_logical_replication_workers", "max_worker_processes"]),
    ] {
        let level: &str = server.get("wal_level");
        if let Some(remedy) = remedy
            && level != "logical"
            && !(level == "replica" && observe_layout(session).await?.decodes_at_replica_level)
        {
            blockers.push(format!("wal_level is {level} on {whose}, but must be logical: {remedy}"));
        }
        for name in limits {
            let lacking =
                (databases + 1).saturating_sub(usize::try_from(server.get::<_, i64>(name)).unwrap_or_default());
            if lacking > 0 {
                blockers.push(format!(
                    "{name} is too low on {whose} for each database and the first copy: raise it by {lacking}"
                ));
            }
        }
    }
    Ok(blockers)
}

async fn list_of_database(theirs: &Session, ours: &Session, database: &str) -> Result<Vec<MigrationBlocker>, SqlError> {
    let version: i32 = ours.one(SERVER, &[]).await?.get("version");
    let extensions: Vec<String> =
        ours.one("SELECT ARRAY(SELECT name::text FROM pg_available_extensions)", &[]).await?.get(0);
    let passes_settings = PASSES_SETTINGS.iter().all(|first| first / 10_000 != version / 10_000 || *first <= version);
    let query = include_str!("blockers.sql")
        .replace(":tables", TABLES)
        .replace(":trusted", TRUSTED)
        .replace(":extensions", EXTENSIONS)
        .replace(":is_extension_left_out", IS_EXTENSION_LEFT_OUT)
        .replace(":is_left_out", IS_LEFT_OUT);
    let rows = theirs.query(&query, &[&(version / 10_000), &extensions, &passes_settings]).await?;
    let mut problems: BTreeMap<(&str, &str), Vec<String>> = BTreeMap::new();
    for row in &rows {
        problems.entry((row.get(0), row.get(1))).or_default().push(row.get(2));
    }
    let (mut by_index, mut by_row) = (Vec::new(), Vec::new());
    for row in theirs.query(&WITHOUT_KEY.replace(":tables", TABLES), &[]).await? {
        let (table, is_full, index): (&str, bool, Option<&str>) = (row.get(0), row.get(1), row.get(2));
        match (has_comparable_rows(theirs, table).await?, index) {
            (true, _) if is_full => {}
            (_, Some(index)) => by_index.push(format!("ALTER TABLE {table} REPLICA IDENTITY USING INDEX {index};")),
            (true, None) => by_row.push(format!("ALTER TABLE {table} REPLICA IDENTITY FULL;")),
            (false, None) => problems.entry(NOT_COMPARABLE).or_default().push(table.to_owned()),
        }
    }
    let describe = |((problem, remedy), objects): ((&str, &str), Vec<String>)| {
        format!("in the database {database}, {problem}: {}. {remedy}", name_some(&objects)).into()
    };
    Ok(problems.into_iter().map(describe).chain(describe_keyless(database, by_index, by_row)).collect())
}

/// The statements identify the rows of a table either by a unique index or by all of their values.
fn describe_keyless(database: &str, by_index: Vec<String>, by_row: Vec<String>) -> Option<MigrationBlocker> {
    let (all, full) = (by_index.len() + by_row.len(), by_row.len());
    let cost = if full == 0 {
        String::new()
    } else {
        format!(". For {full} of them it is FULL, so each update or delete writes the whole old row to the WAL")
    };
    let message = format!(
        "in the database {database}, tables have no primary key ({all} in all): add one on the source, or set a replica identity there, which locks each \
         table exclusively for a moment{cost}"
    );
    (all > 0)
        .then(|| MigrationBlocker { message, commands: [vec![LOCK_TIMEOUT.to_owned()], by_index, by_row].concat() })
}

/// A subscriber compares whole rows by the same operators as DISTINCT. `table` is quoted.
async fn has_comparable_rows(session: &Session, table: &str) -> Result<bool, SqlError> {
    match session.execute(&format!("PREPARE pgherd AS SELECT DISTINCT 1, * FROM ONLY {table}; DEALLOCATE pgherd")).await
    {
        Err(SqlError::Statement { source, .. }) if source.code() == Some(&SqlState::UNDEFINED_FUNCTION) => Ok(false),
        // The login lacks a right, which is a blocker by itself.
        Err(SqlError::Statement { source, .. }) if source.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => Ok(true),
        done => done.map(|()| true),
    }
}
