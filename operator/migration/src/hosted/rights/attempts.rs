//! Tries statements on the source, and rolls them back. Vendors loosen and tighten PostgreSQL's rules, so only an attempt tells what the
//! login may do.

use pgherd_sessions::sql::{Session, SqlError};
use tokio_postgres::error::SqlState;

/// The server's message if it refuses the statements. A lock that is not granted in time says nothing, so that is an error.
pub(super) async fn attempt(session: &Session, statements: &str) -> Result<Option<String>, SqlError> {
    let outcome = session.execute(&format!("BEGIN; SET LOCAL lock_timeout = '3s'; {statements}")).await;
    session.execute("ROLLBACK").await?;
    let Err(error) = outcome else { return Ok(None) };
    let is_about_lock =
        [SqlState::LOCK_NOT_AVAILABLE, SqlState::T_R_DEADLOCK_DETECTED].iter().any(|code| error.code() == Some(code));
    error.refusal().filter(|_| !is_about_lock).map(|why| Some(why.to_owned())).ok_or(error)
}

/// `tables` are quoted.
pub(super) async fn try_publishing(session: &Session, tables: &[&str]) -> Result<Option<String>, SqlError> {
    let list = if tables.is_empty() { String::new() } else { format!("FOR TABLE ONLY {}", tables.join(", ONLY ")) };
    attempt(session, &format!("CREATE SCHEMA pgherd_migration_probe; CREATE PUBLICATION pgherd_migration_probe {list}"))
        .await
}

/// No slot has this name, so any answer except a denial means that the server has let the attempt begin.
pub(super) async fn may_replicate(admin: &Session) -> Result<bool, SqlError> {
    is_permitted(admin.execute("SELECT pg_drop_replication_slot('pgherd_probe_of_a_right')").await)
}

pub(super) async fn may_subscribe(admin: &Session) -> Result<bool, SqlError> {
    let probe = "BEGIN; CREATE SUBSCRIPTION pgherd_probe CONNECTION 'password=none' PUBLICATION pgherd_probe WITH (connect = false)";
    let outcome = admin.execute(probe).await;
    admin.execute("ROLLBACK").await?;
    is_permitted(outcome)
}

fn is_permitted(outcome: Result<(), SqlError>) -> Result<bool, SqlError> {
    match outcome {
        Err(error) if error.answer().is_none() => Err(error),
        outcome => Ok(!outcome.is_err_and(|error| error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE))),
    }
}
