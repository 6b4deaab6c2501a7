//! Keeps pgherd's records as settings of roles in the database `postgres`. Only a superuser can change such a setting. It survives a major
//! upgrade, goes with a dropped role, and is in no publication.

use pgherd_core::postgres::quote::{quote_identifier, quote_literal};
use tokio::sync::Mutex;

use super::sql::{Session, SqlError};

/// The roles that have the setting `$1`, with its value.
pub(crate) const SETTINGS: &str = "SELECT rolname::text, option_value FROM pg_db_role_setting JOIN pg_roles r ON r.oid = setrole \
    JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig) WHERE datname = 'postgres' AND option_name = $1";

/// Held while a record of the whole cluster is changed. These are settings of the replication role, and PostgreSQL fails one of two
/// transactions that write the settings of the same role.
pub(crate) static CLUSTER_RECORDS: Mutex<()> = Mutex::const_new(());

pub(crate) async fn read_setting(session: &Session, name: &str, role: &str) -> Result<Option<String>, SqlError> {
    let rows = session.query(&format!("{SETTINGS} AND rolname = $2"), &[&name, &role]).await?;
    Ok(rows.first().map(|row| row.get(1)))
}

pub(crate) async fn write_setting(session: &Session, name: &str, role: &str, value: &str) -> Result<(), SqlError> {
    let (role, value) = (quote_identifier(role), quote_literal(value));
    session.execute(&format!("ALTER ROLE {role} IN DATABASE postgres SET {name} = {value}")).await
}
