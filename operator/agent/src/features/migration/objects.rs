//! What a migration puts into each database on both servers: a schema, a publication and a guard.
//!
//! An ordinary role can create objects with the same names. Only those of a superuser count, and no others are read or dropped.

use super::{
    side::one,
    statements::{NAME, TABLES},
    suspension::resume,
};
use crate::postgres::sql::{Session, SqlError};

const OBSERVE: &str = "WITH trusted AS (SELECT oid FROM pg_roles WHERE rolsuper) \
    SELECT EXISTS (SELECT FROM pg_publication WHERE pubname = nspname AND pubowner IN (TABLE trusted)) \
      AND EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname = 'mark') \
    FROM pg_namespace n WHERE nspname = 'pgherd_migration' AND nspowner IN (TABLE trusted) \
      AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND (relkind NOT IN ('r', 'i') OR relowner NOT IN (TABLE trusted)))";

/// What a database has while it moves: marks that tell the other server that everything has arrived, and a guard, since nobody carries changes of the schema over.
/// From version 17 on event triggers are off in pgherd's own sessions. They don't learn what a GRANT is on: it passes if the catalog rows of
/// no permanent table were written since the transaction began.
const PREPARE: &str = "CREATE TABLE pgherd_migration.mark (id int8 PRIMARY KEY, connection_limit int4 NOT NULL); \
    CREATE FUNCTION pgherd_migration.guard() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $guard$ \
    DECLARE changed text; \
    BEGIN \
      IF current_setting('application_name') = 'pgherd' OR current_setting('pgherd.migration_guard', true) = 'off' THEN RETURN; END IF; \
      IF tg_event = 'sql_drop' THEN \
        SELECT min(object_identity) INTO changed FROM pg_event_trigger_dropped_objects() WHERE NOT is_temporary \
          AND NOT (object_type IN ('rule', 'trigger', 'policy') AND address_names[1] ~ '^pg_temp'); \
      ELSE \
        SELECT min(coalesce(object_identity, object_type)) INTO changed FROM pg_event_trigger_ddl_commands() \
          WHERE schema_name IS DISTINCT FROM 'pg_temp' AND command_tag NOT IN ('REFRESH MATERIALIZED VIEW', 'REINDEX') \
          AND CASE WHEN object_type IN ('rule', 'trigger', 'policy') \
            THEN (pg_identify_object_as_address(classid, objid, objsubid)).object_names[1] !~ '^pg_temp' \
            WHEN command_tag IN ('GRANT', 'REVOKE') AND object_type IN ('TABLE', 'SEQUENCE') \
            THEN EXISTS (SELECT FROM pg_class c WHERE relpersistence <> 't' \
              AND (age(c.xmin) <= 0 OR c.oid IN (SELECT attrelid FROM pg_attribute a WHERE age(a.xmin) <= 0))) \
            ELSE true END; \
      END IF; \
      IF changed IS NOT NULL THEN \
        RAISE EXCEPTION '% of % is refused while this database moves to another server', tg_tag, changed \
          USING HINT = 'Wait until spec.migration is removed, or make the change on both servers after SET pgherd.migration_guard = off.'; \
      END IF; \
    END $guard$; \
    CREATE EVENT TRIGGER pgherd_migration_ddl ON ddl_command_end EXECUTE FUNCTION pgherd_migration.guard(); \
    CREATE EVENT TRIGGER pgherd_migration_drop ON sql_drop EXECUTE FUNCTION pgherd_migration.guard()";

/// The superuser's default privileges must open nothing in the schema to other roles.
const CREATE_SCHEMA: &str = "CREATE SCHEMA pgherd_migration; DO $$ BEGIN EXECUTE array_to_string(ARRAY( \
    SELECT 'REVOKE ALL ON SCHEMA pgherd_migration FROM ' || coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') \
    FROM pg_namespace, aclexplode(nspacl) WHERE nspname = 'pgherd_migration' AND grantee <> nspowner), ';'); END $$";

/// How much of it a database has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Untouched,
    /// It has only the schema. That tells the end of a migration which databases it has to clean, here and on the other server.
    Begun,
    Published,
}

pub(super) async fn observe_stage(session: &Session) -> Result<Stage, SqlError> {
    Ok(match session.query(OBSERVE, &[]).await?.first().map(|row| row.get(0)) {
        None => Stage::Untouched,
        Some(false) => Stage::Begun,
        Some(true) => Stage::Published,
    })
}

pub(super) async fn begin(session: &Session) -> Result<(), SqlError> {
    if observe_stage(session).await? == Stage::Untouched { session.execute(CREATE_SCHEMA).await } else { Ok(()) }
}

/// Installs all of it in one transaction, unless it is there.
pub(super) async fn publish(session: &Session) -> Result<(), SqlError> {
    let remove = match observe_stage(session).await? {
        Stage::Published => return Ok(()),
        Stage::Begun => "DROP SCHEMA pgherd_migration CASCADE",
        Stage::Untouched => "",
    };
    let tables = format!("SELECT coalesce(string_agg(format(', ONLY %I.%I', n.nspname, c.relname), ''), '') {TABLES}");
    let tables: String = one(session, &tables, &[]).await?.get(0);
    session
        .execute(&format!(
            "{remove}; {CREATE_SCHEMA}; {PREPARE}; CREATE PUBLICATION {NAME} FOR TABLE {NAME}.mark{tables}"
        ))
        .await
}

/// The tables that were created past the guard. Their rows don't reach the other server.
pub(super) async fn list_unpublished(session: &Session) -> Result<Vec<String>, SqlError> {
    let query = format!(
        "SELECT c.oid::regclass::text {TABLES} AND NOT EXISTS \
         (SELECT FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE prrelid = c.oid AND pubname = '{NAME}')"
    );
    Ok(session.query(&query, &[]).await?.iter().map(|row| row.get(0)).collect())
}

/// Gives the database its own schema back, and removes all of it. The statements of `more` are part of the last transaction.
pub(super) async fn clear(session: &Session, more: &str) -> Result<(), SqlError> {
    let publication = match observe_stage(session).await? {
        Stage::Untouched => return Ok(()),
        Stage::Begun => "",
        Stage::Published => "DROP PUBLICATION pgherd_migration",
    };
    resume(session).await?;
    session.execute(&format!("{more}{publication}; DROP SCHEMA pgherd_migration CASCADE")).await
}
