//! Why a run or a load does not go on.

use std::io;

use pgherd_core::postgres::dump_contents::DumpError;
use serde::{Deserialize, Serialize};
use tokio_postgres::error::{DbError, Severity, SqlState};

/// An SQLSTATE that begins so is about the server and not about one object: a lack of resources, a shutdown, and a failing disk.
const OF_SERVER: [&str; 3] = ["53", "57", "58030"];

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// How a run ends without its result. The plugin chooses its exit code by the variant.
#[derive(Debug, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Error {
    #[error("{0}")]
    Failed(String),
    #[error("Refused: {0}")]
    Refused(String),
    #[error("{0}")]
    WrongCall(String),
    #[error("{0}")]
    NotFound(String),
    /// The commit was sent, but not confirmed.
    #[error("{0}")]
    UnknownOutcome(String),
}

impl From<LoadError> for Error {
    fn from(error: LoadError) -> Self {
        Self::Failed(match error {
            LoadError::Sql { .. } => format!("A session has failed in {error}"),
            error => format!("The runner has failed: {error}"),
        })
    }
}

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("{server}: {}", describe(.source))]
    Sql {
        server: &'static str,
        #[source]
        source: tokio_postgres::Error,
    },
    #[error("pg_dump has failed for {server}: {why}")]
    Program { server: &'static str, why: String },
    #[error(transparent)]
    Dump(#[from] DumpError),
    #[error("an answer or a file can't be read: {0}")]
    Json(#[from] serde_json::Error),
    #[error("a file can't be used, or a program can't be started: {0}")]
    File(#[from] io::Error),
    /// The text says what the primary lacks, and what helps.
    #[error("the load was stopped, because {0}")]
    Yielded(String),
    #[error("the load was ended")]
    Ended,
}

impl LoadError {
    /// PostgreSQL's words if only one object is at fault. Any other error is passed on.
    pub(crate) fn blame_object(self) -> Result<String, Self> {
        let is_of_object = |said: &&DbError| {
            said.parsed_severity() == Some(Severity::Error)
                && !OF_SERVER.iter().any(|class| said.code().code().starts_with(class))
        };
        match self.find_answer().filter(is_of_object) {
            Some(said) => Ok(describe_answer(said)),
            None => Err(self),
        }
    }

    pub(crate) fn has_code(&self, code: &SqlState) -> bool {
        self.find_answer().is_some_and(|said| said.code() == code)
    }

    fn find_answer(&self) -> Option<&DbError> {
        if let Self::Sql { source, .. } = self { source.as_db_error() } else { None }
    }
}

fn describe(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), std::error::Error::source(error)) {
        (Some(said), _) => describe_answer(said),
        (None, Some(cause)) => format!("{error}: {cause}"),
        (None, None) => error.to_string(),
    }
}

/// The message with its detail and its hint, and without a full stop at its end.
#[must_use]
pub fn describe_answer(said: &DbError) -> String {
    let parts = [Some(said.message()), said.detail(), said.hint()].into_iter().flatten();
    let parts: Vec<&str> = parts.map(|part| part.trim_end_matches('.')).filter(|part| !part.is_empty()).collect();
    parts.join(". ")
}
