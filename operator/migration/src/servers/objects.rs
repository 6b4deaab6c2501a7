//! What a migration puts into each database on both servers: a schema, a publication and a guard.
//!
//! An ordinary role can create objects with the same names. Only those of a superuser or of the migration's login count, and no others are read or dropped.

use pgherd_core::postgres::quote::quote_literal;
use pgherd_sessions::sql::{Session, SqlError};

use super::{
    records,
    side::Side,
    statements::{NAME, TABLES, TRUSTED},
};
use crate::follow::{
    follower_writes, guard,
    suspension::{execute_quietly, resume},
};

const OBSERVE: &str = "WITH trusted AS :trusted \
    SELECT EXISTS (SELECT FROM pg_publication WHERE pubname = nspname AND pubowner IN (TABLE trusted)) \
      AND EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname = 'mark') \
    FROM pg_namespace n WHERE nspname = 'pgherd_migration' AND nspowner IN (TABLE trusted) \
      AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND (relkind NOT IN ('r', 'i', 'm') OR relowner NOT IN (TABLE trusted)))";

/// The comment of this table has the connection limit of the database. An earlier format has that limit in its last row.
const MARKS: &str = "pgherd_migration.mark (id int8 PRIMARY KEY, connection_limit int4 NOT NULL)";

/// The superuser's default privileges must open nothing in the schema to other roles.
const CREATE_SCHEMA: &str = "CREATE SCHEMA pgherd_migration; DO $$ BEGIN EXECUTE array_to_string(ARRAY( \
    SELECT 'REVOKE ALL ON SCHEMA pgherd_migration FROM ' || coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') \
    FROM pg_namespace, aclexplode(nspacl) WHERE nspname = 'pgherd_migration' AND grantee <> nspowner), ';'); END $$";

/// How much of it a database has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublicationStage {
    Untouched,
    /// It has only the schema. That tells the end of a migration which databases it has to clean, here and on the other server.
    Begun,
    Published,
}

pub(crate) async fn observe_stage(session: &Session) -> Result<PublicationStage, SqlError> {
    Ok(match session.query(&OBSERVE.replace(":trusted", TRUSTED), &[]).await?.first().map(|row| row.get(0)) {
        None => PublicationStage::Untouched,
        Some(false) => PublicationStage::Begun,
        Some(true) => PublicationStage::Published,
    })
}

/// `source_name` is the database's name on the source.
pub(crate) async fn begin(session: &Session, source_name: &str) -> Result<(), SqlError> {
    if observe_stage(session).await? == PublicationStage::Untouched {
        session.execute(&render_schema(source_name)).await
    } else {
        Ok(())
    }
}

/// The end of a migration needs the name on the source, and the spec is gone by then.
fn render_schema(source_name: &str) -> String {
    format!("{CREATE_SCHEMA}; COMMENT ON SCHEMA {NAME} IS {}", quote_literal(source_name))
}

/// What the session's database is called on the source. Without a record, it has the same name there.
pub(crate) async fn observe_source_name(own: &Session) -> Result<String, SqlError> {
    let query =
        "SELECT coalesce(obj_description('pgherd_migration'::regnamespace, 'pg_namespace'), current_database()::text)";
    Ok(own.one(query, &[]).await?.get(0))
}

/// Installs all of it in one transaction, unless it is there.
pub(crate) async fn publish(session: &Session, source_name: &str, is_source: bool) -> Result<(), SqlError> {
    let remove = match observe_stage(session).await? {
        PublicationStage::Published => return Ok(()),
        PublicationStage::Begun => "DROP SCHEMA pgherd_migration CASCADE",
        PublicationStage::Untouched => "",
    };
    let mut tables = session.list(&format!("SELECT format('ONLY %I.%I', n.nspname, c.relname) {TABLES}")).await?;
    // Another subscriber of the source must not find the table in its publication.
    let is_hidden = is_source && records::publishes_all_tables(session).await?;
    tables.extend((!is_hidden).then(|| format!("{NAME}.mark")));
    let marks = format!("CREATE {} TABLE {MARKS}", if is_hidden { "UNLOGGED" } else { "" });
    let (schema, guard) = (render_schema(source_name), guard::render_installation());
    let publication = match tables.is_empty() {
        true => format!("CREATE PUBLICATION {NAME}"),
        false => format!("CREATE PUBLICATION {NAME} FOR TABLE {}", tables.join(", ")),
    };
    execute_quietly(session, &format!("{remove}; {schema}; {marks}; {guard}; {publication}")).await
}

/// Records that each database of this cluster has come over, which its subscription no longer tells once it leads.
pub(crate) async fn note_arrival(ours: &Side) -> Result<(), SqlError> {
    for (_, session) in &ours.databases {
        if observe_stage(session).await? == PublicationStage::Published {
            session.execute("INSERT INTO pgherd_migration.mark SELECT 0, -1 WHERE NOT EXISTS (SELECT FROM pgherd_migration.mark)").await?;
        }
    }
    Ok(())
}

pub(crate) async fn count_marks(ours: &Side) -> Result<i64, SqlError> {
    let mut marks = 0;
    for (_, session) in &ours.databases {
        marks += session.one("SELECT count(*) FROM pgherd_migration.mark", &[]).await?.get::<_, i64>(0);
    }
    Ok(marks)
}

/// Gives the database its own schema back, and removes all of it. The statements of `more` are part of the last transaction.
pub(crate) async fn clear(session: &Session, more: &str) -> Result<(), SqlError> {
    let publication = match observe_stage(session).await? {
        PublicationStage::Untouched => return Ok(()),
        PublicationStage::Begun => "",
        PublicationStage::Published => "DROP PUBLICATION pgherd_migration",
    };
    follower_writes::stop_watching(session).await?;
    resume(session).await?;
    execute_quietly(session, &format!("{more}{publication}; DROP SCHEMA pgherd_migration CASCADE")).await
}
