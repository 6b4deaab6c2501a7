//! The database `postgres`, in which pgherd does its own work. A superuser can drop it, and the server is healthy all the same. So the
//! agent observes and promotes a server without it, and a primary creates it again.

use std::time::Duration;

use tokio_postgres::error::SqlState;

use super::sql::{Session, SqlError};
use crate::base::layout::Layout;

pub(super) const OWN_DATABASE: &str = "postgres";
/// Stands in while [`OWN_DATABASE`] is missing or closed. A session there must be short, because it blocks every `CREATE DATABASE`.
pub(super) const FALLBACK_DATABASE: &str = "template1";
pub(super) const CREATE_OWN_DATABASE: &str = "CREATE DATABASE postgres TEMPLATE template0";

const TIMEOUT: Duration = Duration::from_secs(20);

/// The connection was refused because its database does not exist.
pub(super) fn is_missing(error: &SqlError) -> bool {
    matches!(error, SqlError::Connect(source) if source.code() == Some(&SqlState::UNDEFINED_DATABASE))
}

/// Creates the database on a primary if it is missing, and returns true then. It is empty, so pgherd's roles need their rights in it again.
pub async fn ensure_own_database(layout: &Layout) -> Result<bool, SqlError> {
    match Session::connect_own(layout, OWN_DATABASE, TIMEOUT).await {
        Err(error) if is_missing(&error) => {}
        connected => return connected.map(|_| false),
    }
    tracing::warn!("the database postgres does not exist; creating it again");
    let session = Session::connect_own(layout, FALLBACK_DATABASE, TIMEOUT).await?;
    session.execute("SET synchronous_commit = local").await?;
    match session.execute(CREATE_OWN_DATABASE).await {
        // Somebody else may have created it meanwhile.
        Err(error) if Session::connect_own(layout, OWN_DATABASE, TIMEOUT).await.is_err() => Err(error),
        _ => Ok(true),
    }
}
