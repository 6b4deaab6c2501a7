//! How a database comes over first: its schema by pg_dump, of this version, and rows by PostgreSQL's own logical replication, which goes on where it was
//! cut off.

use std::time::Duration;

use pgherd_core::postgres::quote::quote_identifier;
use tokio_postgres::error::SqlState;

use super::{
    MigrationError,
    access::Access,
    database::{create, drop_next, refuse_tables, replace_empty},
    properties::{Declared, Properties},
    schema::copy_schema,
    side::{has_subscription, observe_layout, one, subscribe},
    statements::{CLEAR, PREPARE, publish, without_identity},
};
use crate::{
    postgres::sql::{Session, SqlError},
    state::agent::Agent,
};

/// A slot is made once all transactions have ended that were open.
const TIMEOUT: Duration = Duration::from_secs(300);
/// So many tables are named.
const NAMED: usize = 10;

/// Brings a database over, if it does not follow yet.
pub(super) async fn copy(
    agent: &Agent,
    source: &Access,
    database: &str,
    declared: &Declared,
) -> Result<(), MigrationError> {
    let admin = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    if exists(&admin, database).await?
        && has_come_over(&Session::connect_own(&agent.layout, database, TIMEOUT).await?).await?
    {
        return Ok(());
    }
    let theirs = source.connect(database, TIMEOUT).await?;
    check_wal_level(&theirs, "the other server").await?;
    check_wal_level(&admin, "this cluster").await?;
    prepare(&theirs, database).await?;
    make_database(agent, &theirs, &admin, database, declared).await?;
    let ours = Session::connect_own(&agent.layout, database, TIMEOUT).await?;
    if !is_prepared(&ours).await? {
        Properties::observe(&theirs, &admin, &[database]).await?.copy(&admin, declared).await?;
        copy_schema(&agent.layout, source, &theirs, database).await?;
        publish_all(&ours).await?;
    }
    subscribe(&ours, &theirs, &source.conninfo_here(database), true).await
}

async fn exists(admin: &Session, database: &str) -> Result<bool, SqlError> {
    Ok(one(admin, "SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)", &[&database]).await?.get(0))
}

/// Afterwards the database is here, and closed to clients.
async fn make_database(
    agent: &Agent,
    theirs: &Session,
    admin: &Session,
    database: &str,
    declared: &Declared,
) -> Result<(), MigrationError> {
    drop_next(admin).await?;
    let properties = Properties::observe(theirs, admin, &[database]).await?;
    let locale = properties.lacking_locale(database);
    if let Some(locale) = locale
        && !exists(admin, database).await?
    {
        return create(admin, database, locale).await.map_err(|error| match error.refusal() {
            Some(why) => MigrationError::Refused(format!(
                "the database {database} can't be made with {locale}: {why}. Use an image that has this locale (spec.image), or create the \
                 database here with another one"
            )),
            None => error.into(),
        });
    }
    let inside = Session::connect_own(&agent.layout, database, TIMEOUT).await?;
    if is_prepared(&inside).await? {
        return Ok(());
    }
    refuse_tables(&inside, database).await?;
    // Nobody may write here before the last row has come.
    admin.execute(&format!("ALTER DATABASE {} CONNECTION LIMIT 0", quote_identifier(database))).await?;
    match locale.filter(|_| !declared.has_locale(database)) {
        Some(locale) => Ok(replace_empty(admin, inside, database, locale).await?),
        None => Ok(()),
    }
}

/// It follows, or did until it led: only then there are marks.
async fn has_come_over(ours: &Session) -> Result<bool, MigrationError> {
    if has_subscription(ours).await? {
        return Ok(true);
    }
    let marks = "SELECT EXISTS (SELECT FROM pgherd_migration.mark)";
    Ok(is_prepared(ours).await? && one(ours, marks, &[]).await?.get(0))
}

/// Whoever leads is read by logical decoding, and each of them may lead.
async fn check_wal_level(session: &Session, whose: &str) -> Result<(), MigrationError> {
    let level: String = one(session, "SELECT current_setting('wal_level')", &[]).await?.get(0);
    if level == "logical" || (level == "replica" && observe_layout(session).await?.decodes_at_replica_level) {
        return Ok(());
    }
    Err(MigrationError::Refused(format!(
        "wal_level is {level} on {whose}, but must be logical: in a PostgresCluster set spec.postgresql.parameters.wal_level"
    )))
}

/// Has the database published, unless that would keep its application from changing rows.
async fn prepare(session: &Session, database: &str) -> Result<(), MigrationError> {
    let (mut tables, mut need_key) = (Vec::new(), Vec::new());
    for row in session.query(&without_identity(), &[]).await? {
        let (table, is_full): (String, bool) = (row.get(0), row.get(1));
        if !has_comparable_rows(session, &table).await? {
            need_key.push(table);
        } else if !is_full {
            tables.push(table);
        }
    }
    if !need_key.is_empty() {
        return Err(MigrationError::Refused(format!(
            "tables of the database {database} have a column that can't be compared, such as json, xml or point, so changed rows could not be \
             found on the other server: {}. Give them a primary key, and REPLICA IDENTITY DEFAULT",
            need_key.get(..NAMED).unwrap_or(&need_key).join(", ")
        )));
    }
    if let Some(first) = tables.first() {
        let named = tables.get(..NAMED).unwrap_or(&tables).join(", ");
        return Err(MigrationError::Refused(format!(
            "tables of the database {database} have no primary key, so changed rows could not be found on the other server: {named}. Give them one, or run \
             there: ALTER TABLE {first} REPLICA IDENTITY FULL"
        )));
    }
    if is_prepared(session).await? { Ok(()) } else { publish_all(session).await }
}

/// A subscriber compares whole rows by the same operators as DISTINCT. `table` is quoted.
async fn has_comparable_rows(session: &Session, table: &str) -> Result<bool, SqlError> {
    match session.execute(&format!("PREPARE pgherd AS SELECT DISTINCT 1, * FROM ONLY {table}; DEALLOCATE pgherd")).await
    {
        Err(SqlError::Statement { source, .. }) if source.code() == Some(&SqlState::UNDEFINED_FUNCTION) => Ok(false),
        done => done.map(|()| true),
    }
}

pub(super) async fn is_prepared(session: &Session) -> Result<bool, SqlError> {
    let sql = "SELECT EXISTS (SELECT FROM pg_publication WHERE pubname = 'pgherd_migration')";
    Ok(one(session, sql, &[]).await?.get(0))
}

async fn publish_all(session: &Session) -> Result<(), MigrationError> {
    session.execute(CLEAR).await?;
    session.execute(PREPARE).await?;
    let publish: String = one(session, &publish(), &[]).await?.get(0);
    Ok(session.execute(&publish).await?)
}
