//! Why a load does not go on.

use std::io;

use pgherd_core::postgres::dump_contents::DumpError;
use tokio_postgres::error::{DbError, Severity, SqlState};

/// An SQLSTATE that begins so is about the server and not about one object: a lack of resources, a shutdown, and a failing disk.
const OF_SERVER: [&str; 3] = ["53", "57", "58030"];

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
    #[error("an answer or a file of the load can't be read: {0}")]
    Json(#[from] serde_json::Error),
    #[error("the load can't use a file or start a program: {0}")]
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
