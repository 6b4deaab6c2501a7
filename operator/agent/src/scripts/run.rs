//! Runs one script. The note that it has run is written in the same transaction, so the note and the script's changes survive a failover or
//! a restore together, or not at all.

use std::time::Duration;

use pgherd_backup::format::manifest::render_hex;
use pgherd_core::{
    agent_api::{Script, ScriptRepeat},
    postgres::statements::{Statement, split_statements},
};
use sha2::{Digest, Sha256};
use tokio_postgres::error::{DbError, ErrorPosition};

use super::login::log_in;
use crate::{
    layout::Layout,
    postgres::sql::{Session, SqlError},
};

/// pgherd sets no time limit for a script. A `statement_timeout` of the role or the database applies.
const UNLIMITED: Duration = Duration::MAX;
/// The class of SQLSTATE with which a server ends sessions because it stops.
const SERVER_STOPS: &str = "57P";

const FIND_NOTE: &str = "SELECT sha256 FROM pgherd_scripts.runs WHERE name OPERATOR(pg_catalog.=) $1";
/// This waits for an earlier attempt that is still committing, and returns no row if that made the script unnecessary.
const WRITE_NOTE: &str = "INSERT INTO pgherd_scripts.runs AS runs VALUES ($1, $2, pg_catalog.now()) ON CONFLICT (name) \
    DO UPDATE SET sha256 = $2, ran_at = pg_catalog.now() WHERE $3 OR ($4 AND runs.sha256 OPERATOR(pg_catalog.<>) $2) RETURNING 1";

pub(super) enum Outcome {
    Ran,
    RanBefore,
    /// It runs only once, and its text has changed since then.
    RanWithOtherText,
}

/// Why a script has not run. The texts are for the status.
#[derive(Debug, thiserror::Error)]
pub(super) enum ScriptError {
    #[error("{0}")]
    Failed(String),
    #[error("{0}")]
    Interrupted(String),
}

impl ScriptError {
    pub(super) fn of_own_statement(error: &SqlError, fix: &str) -> Self {
        error
            .refusal()
            .map_or_else(|| Self::Interrupted(error.to_string()), |said| Self::Failed(format!("{said}: {fix}")))
    }

    /// `statement` is None for the commit, at which deferred constraints are checked.
    fn of_script(script: &Script, statement: Option<&Statement<'_>>, error: &SqlError) -> Self {
        let SqlError::Statement { source, .. } = error else { return Self::Interrupted(error.to_string()) };
        let place = |said: Option<&DbError>| match (statement, said.and_then(DbError::position)) {
            (Some(statement), Some(ErrorPosition::Original(at))) => format!("line {}", statement.line_at(*at as usize)),
            (Some(statement), _) => format!("line {}", statement.line),
            (None, _) => "the commit".to_owned(),
        };
        match source.as_db_error() {
            Some(said) if !said.code().code().starts_with(SERVER_STOPS) => {
                let words = if script.plan.is_secret { "the message is in PostgreSQL's log" } else { said.message() };
                Self::Failed(format!("{} failed with SQLSTATE {}: {words}", place(Some(said)), said.code().code()))
            }
            None if !source.is_closed() => Self::Failed(format!("{} failed: {source}", place(None))),
            _ => Self::Interrupted(format!("PostgreSQL ended the session at {}", place(None))),
        }
    }
}

pub(super) async fn run_script(layout: &Layout, script: &Script) -> Result<Outcome, ScriptError> {
    let (plan, sha256) = (&script.plan, render_hex(&Sha256::digest(&script.text)));
    let session = log_in(layout, plan).await?;
    let own = |error: SqlError| ScriptError::of_own_statement(&error, "do not change the table pgherd_scripts.runs");
    let notes = session.query(FIND_NOTE, &[&plan.name]).await.map_err(own)?;
    let is_same = notes.first().map(|note| note.try_get::<_, &str>(0).is_ok_and(|known| known == sha256));
    match (plan.repeat, is_same) {
        (ScriptRepeat::Never | ScriptRepeat::IfChanged, Some(true)) => return Ok(Outcome::RanBefore),
        (ScriptRepeat::Never, Some(false)) => return Ok(Outcome::RanWithOtherText),
        _ => {}
    }
    let statements = split_statements(&script.text).map_err(|fault| ScriptError::Failed(fault.to_string()))?;
    session.execute("BEGIN READ WRITE").await.map_err(own)?;
    let (always, if_changed) = (plan.repeat == ScriptRepeat::InEachCopy, plan.repeat == ScriptRepeat::IfChanged);
    if session.query(WRITE_NOTE, &[&plan.name, &sha256, &always, &if_changed]).await.map_err(own)?.is_empty() {
        return Ok(Outcome::RanBefore);
    }
    run_statements(&session, script, &statements).await?;
    tracing::info!(script = plan.name, database = plan.database, sha256, "ran a script");
    Ok(Outcome::Ran)
}

async fn run_statements(session: &Session, script: &Script, statements: &[Statement<'_>]) -> Result<(), ScriptError> {
    for statement in statements {
        let result = session.execute_within(statement.text, UNLIMITED).await;
        result.map_err(|error| ScriptError::of_script(script, Some(statement), &error))?;
    }
    session.execute_within("COMMIT", UNLIMITED).await.map_err(|error| ScriptError::of_script(script, None, &error))
}
