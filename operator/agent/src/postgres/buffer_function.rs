//! The function with which cache warming lists PostgreSQL's buffers. It is created once, so that a listing only reads.

use super::{
    requirement::{Requirement, meet_all},
    sql::{Session, SqlError},
};

/// The agent calls the function as a superuser, so nobody else may be able to replace it.
const IS_READY: &str = "SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace \
    WHERE p.oid = to_regprocedure('pgherd_warming.list_buffers()') AND probin = '$libdir/pg_buffercache' \
    AND ARRAY[proowner, nspowner] <@ ARRAY(SELECT oid FROM pg_roles WHERE rolsuper)";

/// If the image lacks the module, `LOAD` fails before anything is written. No event trigger fires.
const CREATE: &str = "LOAD '$libdir/pg_buffercache'; SET LOCAL session_replication_role = replica; \
    CREATE SCHEMA IF NOT EXISTS pgherd_warming; ALTER SCHEMA pgherd_warming OWNER TO CURRENT_USER; \
    DROP FUNCTION IF EXISTS pgherd_warming.list_buffers(); \
    CREATE FUNCTION pgherd_warming.list_buffers() RETURNS SETOF record AS '$libdir/pg_buffercache', 'pg_buffercache_pages' LANGUAGE c; \
    REVOKE ALL ON FUNCTION pgherd_warming.list_buffers() FROM PUBLIC";

/// Creates the function in the session's database, unless it is there.
pub(crate) async fn ensure_buffer_function(session: &Session) -> Result<(), SqlError> {
    meet_all(session, &[Requirement { proof: IS_READY.to_owned(), remedy: CREATE.to_owned() }]).await
}
