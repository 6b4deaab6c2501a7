//! How a call ends. Scripts rely on the exit codes, so they never change.

use std::io;

use pgherd_loader::error::Error as RunError;

/// Nothing needs the user, or the change is done.
pub(crate) const DONE: i32 = 0;
/// A cluster needs the user.
pub(crate) const NEEDS_YOU: i32 = 3;
/// A cluster takes no writes, or its commits wait.
pub(crate) const NO_WRITES: i32 = 4;
/// A change was refused, or a dry run has found a blocker.
pub(crate) const REFUSED: i32 = 5;
/// An undo has left damage.
pub(crate) const PARTLY_UNDONE: i32 = 7;

/// `check`, `compare` or a dry run has found nothing wrong, but could not check everything.
pub(crate) const PARTLY_CHECKED: i32 = 8;

/// Lists the pods of the operator, wherever it is installed.
pub(crate) const FIND_OPERATOR: &str = "kubectl get pods -A -l pgherd.dev/component=operator";

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why a verb did not reach its end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Failed(String),
    #[error("{0}")]
    WrongCall(String),
    #[error("Refused: {0}")]
    Refused(String),
    #[error("You may not {0}.")]
    Forbidden(String),
    #[error("{0}")]
    NotFound(String),
    /// The object exists already, or has changed since it was read.
    #[error("{0}")]
    Conflict(String),
    /// Another try may succeed.
    #[error("The API server {server} does not answer: {why}")]
    Unreachable { server: String, why: String },
    #[error("No operator answers. Look for it: {FIND_OPERATOR}")]
    NoOperator,
    #[error("The time of --timeout is over.")]
    TimedOut,
    #[error("Interrupted.")]
    Interrupted,
    /// Nobody has asked for the end, so a load goes on.
    #[cfg(unix)]
    #[error("The terminal was closed.")]
    HungUp,
    #[error("The commit was not confirmed, so either all or nothing has changed. {0}")]
    UnknownOutcome(String),
    /// The connection to a runner has ended, which says nothing about its work.
    #[error("{0}")]
    Disconnected(String),
    #[error("Failed to {0}: {1}")]
    Io(String, #[source] io::Error),
    #[error("Failed to build a request: {0}")]
    Request(#[from] kube::core::request::Error),
    #[error("Failed to write YAML: {0}")]
    Yaml(#[from] serde_saphyr::SerializeError),
    #[error("Failed to compile a regular expression: {0}")]
    Pattern(#[from] regex::Error),
    #[error("Failed to draw a progress bar: {0}")]
    Bar(#[from] indicatif::style::TemplateError),
}

impl From<RunError> for Error {
    fn from(error: RunError) -> Self {
        match error {
            RunError::Failed(why) => Self::Failed(why),
            RunError::Refused(why) => Self::Refused(why),
            RunError::WrongCall(why) => Self::WrongCall(why),
            RunError::NotFound(why) => Self::NotFound(why),
            RunError::UnknownOutcome(why) => Self::UnknownOutcome(why),
        }
    }
}

impl Error {
    pub(crate) fn exit_code(&self) -> i32 {
        match self {
            Self::WrongCall(_) => 2,
            Self::Refused(_) => REFUSED,
            Self::TimedOut => 6,
            Self::Interrupted => 130,
            #[cfg(unix)]
            Self::HungUp => 130,
            _ => 1,
        }
    }
}
