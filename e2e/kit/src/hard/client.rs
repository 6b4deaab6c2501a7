//! Runs PostgreSQL's client programs as the superuser, whatever settings the database has.

use std::{io, path::Path};

use crate::realistic::{Clients, run_client};

/// These override the database's own settings, so that its values and definitions are always written in the same way.
const SETTINGS: [&str; 22] = [
    "role=none",
    "statement_timeout=0",
    "lock_timeout=0",
    "idle_session_timeout=0",
    "idle_in_transaction_session_timeout=0",
    "default_transaction_read_only=off",
    r"default_transaction_isolation=read\ committed",
    "client_min_messages=error",
    "search_path=public",
    "datestyle=ISO,MDY",
    "intervalstyle=postgres",
    "timezone=UTC",
    "extra_float_digits=3",
    "bytea_output=hex",
    "standard_conforming_strings=on",
    "quote_all_identifiers=off",
    "array_nulls=on",
    "transform_null_equals=off",
    "xmloption=content",
    "default_tablespace=",
    "exit_on_error=off",
    // The guards of the cases stay quiet in such a session.
    "hard.is_test=on",
];
const PSQL: [&str; 2] = ["-XAtq", "--set=ON_ERROR_STOP=1"];

/// The superuser's connection string for a database with any name. Each setting has the form `name=value`.
pub fn build_connection(database: &str, settings: &[&str]) -> String {
    let quote = |text: &str| text.replace('\\', r"\\").replace('\'', r"\'");
    let options: Vec<String> = settings.iter().map(|setting| format!("-c {setting}")).collect();
    format!("user=postgres dbname='{}' options='{}'", quote(database), quote(&options.join(" ")))
}

/// Runs a script, and returns its rows.
pub async fn psql(server: &impl Clients, database: &str, script: &str) -> io::Result<String> {
    Ok(run(server, "psql", &PSQL, (database, "UTF8"), script).await?.trim().to_owned())
}

/// The file can choose another `client_encoding` than UTF-8.
pub(super) async fn run_file(
    server: &impl Clients,
    database: &str,
    file: &Path,
    more: &[String],
) -> io::Result<String> {
    let mut arguments = vec!["--file", file.to_str().unwrap()];
    arguments.extend(PSQL);
    arguments.extend(more.iter().map(String::as_str));
    run(server, "psql", &arguments, (database, "UTF8"), "").await
}

/// With the encoding `SQL_ASCII`, the server converts nothing.
pub(super) async fn dump_schema(server: &impl Clients, database: &str) -> io::Result<String> {
    run(server, "pg_dump", &["--schema-only", "--create"], (database, "SQL_ASCII"), "").await
}

async fn run(
    server: &impl Clients,
    program: &str,
    arguments: &[&str],
    (database, encoding): (&str, &str),
    input: &str,
) -> io::Result<String> {
    let connection = format!("{} client_encoding={encoding}", build_connection(database, &SETTINGS));
    Ok(decode(&run_client(server, program, arguments, &connection, input).await?))
}

/// Bytes that are not UTF-8 are shown with their values, so that different bytes stay different.
fn decode(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| format!("\u{fffd}{byte:02x}")));
    }
    text
}
