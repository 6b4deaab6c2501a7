//! What a dump must know of the restored databases, and what it needs from the temporary server for each.

use std::{ffi::OsStr, os::unix::ffi::OsStrExt};

use pgherd_controllers::telemetry::error_chain;

use super::{VerifyError, server::ScratchServer};

/// The name comes as bytes, because it has the encoding of the database in which it was created. A connection limit of -2 marks a database
/// whose drop was interrupted.
const DATABASES: &str = r"SELECT decode(replace(datname::text, '\', '\\'), 'escape'), pg_encoding_to_char(encoding)::text, datistemplate,
    datname = current_database() FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1";
/// The lock table has `max_locks_per_transaction` places for each possible connection, and one session may take them all.
const LOCKS: &str = "SELECT count(*) / current_setting('max_connections')::int8 + 1,
    current_setting('max_locks_per_transaction')::int8 FROM pg_class";

/// A database that accepts connections.
pub(super) struct Database {
    /// As people and the dump's record spell it. A name that is not UTF-8 has escapes such as `\xf6`.
    pub(super) name: String,
    stored_name: Vec<u8>,
    pub(super) encoding: String,
    pub(super) is_template: bool,
    /// pg_dumpall reads the roles in this one.
    pub(super) is_maintenance: bool,
}

impl Database {
    pub(super) fn name_for_libpq(&self) -> &OsStr {
        OsStr::from_bytes(&self.stored_name)
    }
}

pub(super) async fn observe_databases(server: &ScratchServer) -> Result<Vec<Database>, VerifyError> {
    let rows = server.session().await?.query(DATABASES, &[]).await?;
    let databases = rows.iter().map(|row| {
        let stored_name: Vec<u8> = row.get(0);
        let name = str::from_utf8(&stored_name).map_or_else(|_| stored_name.escape_ascii().to_string(), str::to_owned);
        Database { name, stored_name, encoding: row.get(1), is_template: row.get(2), is_maintenance: row.get(3) }
    });
    Ok(databases.collect())
}

/// False only if the database is known to have no table of a user.
pub(super) async fn may_have_tables(server: &ScratchServer, database: &str) -> bool {
    let query = "SELECT FROM pg_class WHERE oid >= 16384 AND relkind = 'r' LIMIT 1";
    !async { server.session_in(database).await?.query(query, &[]).await }.await.is_ok_and(|rows| rows.is_empty())
}

/// pg_dump locks all tables at once, which production never has to. So the server is restarted with a larger lock table if it needs one.
pub(super) async fn make_room_for_locks(server: &mut ScratchServer, database: &Database) -> Result<(), VerifyError> {
    let rows = match async { server.session_in(&database.name).await?.query(LOCKS, &[]).await }.await {
        Ok(rows) => rows,
        Err(error) => {
            // pg_dump can also connect where the name or the encoding doesn't convert to UTF-8, and it reports any other cause itself.
            tracing::warn!(database = database.name, error = error_chain(&error), "failed to count the tables");
            return Ok(());
        }
    };
    match rows.first().map(|row| (row.get::<_, i64>(0), row.get::<_, i64>(1))) {
        Some((needed, present)) if needed > present => {
            server.restart(&format!("max_locks_per_transaction = {needed}\n")).await
        }
        _ => Ok(()),
    }
}
