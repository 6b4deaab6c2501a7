//! Why a script has not run. The texts go into the status, so they quote neither a Secret nor the data that a copy is to lose.

use pgherd_core::{
    agent_api::{ScriptPlan, ScriptRepeat},
    postgres::statements::Statement,
};
use tokio_postgres::error::{DbError, ErrorPosition, Severity, SqlState};

use crate::postgres::sql::SqlError;

/// The class of SQLSTATE with which a server ends sessions because it stops.
const SERVER_STOPS: &str = "57P";

/// Why a script has not run.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// PostgreSQL or pgherd has refused the script.
    #[error("{0}")]
    Failed(String),
    /// PostgreSQL stopped or did not answer, or pgherd stopped the script.
    #[error("{0}")]
    Interrupted(String),
}

impl From<SqlError> for ScriptError {
    fn from(error: SqlError) -> Self {
        Self::of_own_statement(&error, "do not change the schema pgherd_scripts, which belongs to pgherd")
    }
}

impl ScriptError {
    pub(super) fn of_own_statement(error: &SqlError, fix: &str) -> Self {
        error
            .refusal()
            .map_or_else(|| Self::Interrupted(error.to_string()), |said| Self::Failed(format!("{said}: {fix}")))
    }

    /// `statement` is None for the commit, at which deferred constraints are checked.
    pub(super) fn of_script(plan: &ScriptPlan, statement: Option<&Statement<'_>>, error: &SqlError) -> Self {
        let SqlError::Statement { source, .. } = error else { return Self::Interrupted(error.to_string()) };
        let place = |said: Option<&DbError>| match (statement, said.and_then(DbError::position)) {
            (Some(statement), Some(ErrorPosition::Original(at))) => format!("line {}", statement.line_at(*at as usize)),
            (Some(statement), _) => format!("line {}", statement.line),
            (None, _) => "the commit".to_owned(),
        };
        match source.as_db_error() {
            Some(said) if !is_end_of_server(said) => {
                let (place, code) = (place(Some(said)), said.code().code());
                Self::Failed(format!("{place} failed with SQLSTATE {code}: {}", describe(plan, said)))
            }
            None if !source.is_closed() => Self::Failed(format!("{} failed: {source}", place(None))),
            _ => Self::Interrupted(format!("PostgreSQL ended the session at {}", place(None))),
        }
    }
}

fn is_end_of_server(said: &DbError) -> bool {
    said.code().code().starts_with(SERVER_STOPS) || said.parsed_severity() == Some(Severity::Panic)
}

/// An error of any class can quote a value from a table. Only two kinds are known not to: those that point into the statement's text, and
/// refusals of access that no function has raised.
fn describe(plan: &ScriptPlan, said: &DbError) -> String {
    let is_in_function = said.where_().is_some();
    let is_about_text = matches!(said.position(), Some(ErrorPosition::Original(_))) && !is_in_function;
    let is_about_rights = *said.code() == SqlState::INSUFFICIENT_PRIVILEGE && !is_in_function;
    let is_for_copies = plan.repeat == ScriptRepeat::InEachCopy;
    if plan.is_secret || (is_for_copies && !is_about_text && !is_about_rights) {
        "the message is in PostgreSQL's log".to_owned()
    } else if is_for_copies && is_about_rights {
        format!(
            "{} (mask a table as its owner, who can lift row security with NO FORCE ROW LEVEL SECURITY)",
            said.message()
        )
    } else {
        said.message().to_owned()
    }
}
