//! The function with which cache warming lists PostgreSQL's buffers. It is created once, so that a listing only reads.
//!
//! pg_dump leaves out every schema whose name begins with `pg_`, and only a superuser can create one.

use super::{
    requirement::{Requirement, meet_all},
    sql::{Session, SqlError},
};

/// The agent calls the function as a superuser, so nobody else may be able to replace it.
const IS_READY: &str = "SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace \
    WHERE p.oid = to_regprocedure('pg_pgherd.list_buffers()') AND probin = '$libdir/pg_buffercache' \
    AND ARRAY[proowner, nspowner] <@ ARRAY(SELECT oid FROM pg_roles WHERE rolsuper)";

/// If the image lacks the module, `LOAD` fails before anything is written. No event trigger fires.
const CREATE: &str = "LOAD '$libdir/pg_buffercache'; SET LOCAL session_replication_role = replica; \
    SET LOCAL allow_system_table_mods = on; CREATE SCHEMA IF NOT EXISTS pg_pgherd; ALTER SCHEMA pg_pgherd OWNER TO CURRENT_USER; \
    DROP FUNCTION IF EXISTS pg_pgherd.list_buffers(); \
    CREATE FUNCTION pg_pgherd.list_buffers() RETURNS SETOF record AS '$libdir/pg_buffercache', 'pg_buffercache_pages' LANGUAGE c; \
    REVOKE ALL ON FUNCTION pg_pgherd.list_buffers() FROM PUBLIC";

/// The former place of the function, where a database may still have it.
const FORMER_SCHEMA: &str = "pgherd_warming";

/// The function is gone from this schema, and so is the schema unless a user has put something into it.
fn build_removal(schema: &str) -> Requirement {
    let function = format!("{schema}.list_buffers()");
    Requirement {
        proof: format!(
            "SELECT WHERE NOT EXISTS (SELECT FROM pg_proc WHERE oid = to_regprocedure('{function}') AND probin = '$libdir/pg_buffercache')"
        ),
        remedy: format!(
            "SET LOCAL session_replication_role = replica; DROP FUNCTION {function}; \
             DO $$ BEGIN DROP SCHEMA {schema}; EXCEPTION WHEN dependent_objects_still_exist THEN END $$"
        ),
    }
}

/// Creates the function in the session's database, unless it is there.
pub(crate) async fn ensure_buffer_function(session: &Session) -> Result<(), SqlError> {
    meet_all(session, &[Requirement { proof: IS_READY.to_owned(), remedy: CREATE.to_owned() }]).await
}

/// Has the function exist only where it belongs, and only if it `is_wanted`. It would block an upgrade to an image without its module.
pub(super) async fn keep_buffer_function(session: &Session, is_wanted: bool) -> Result<(), SqlError> {
    let former = meet_all(session, &[build_removal(FORMER_SCHEMA)]).await;
    let own = if is_wanted {
        ensure_buffer_function(session).await
    } else {
        meet_all(session, &[build_removal("pg_pgherd")]).await
    };
    own.and(former)
}
