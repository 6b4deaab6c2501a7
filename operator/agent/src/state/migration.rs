//! What a migration remembers between two calls of the operator. It only saves work: the two servers have all that is needed to go on.

use std::time::Duration;

use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::postgres::sql::SqlError;

/// Work that goes on between two calls.
pub type MigrationWork = AbortOnDropHandle<Result<(), SqlError>>;

/// It is forgotten when the migration ends.
#[derive(Default)]
pub struct MigrationMemory {
    pub(crate) work: Option<MigrationWork>,
    /// Whether the schemas could be loaded on trial.
    pub(crate) trial: Option<Remembered<Verdict>>,
    /// Whether the source could connect to this cluster.
    pub(crate) way_back: Option<Remembered<Verdict>>,
    /// The differences that take long to find.
    pub(crate) survey: Option<Remembered<Vec<String>>>,
}

/// What an attempt has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Works,
    /// With the reason for people.
    Fails(String),
}

/// An answer that is used again for a while.
pub(crate) struct Remembered<T> {
    /// It holds only while the user asks for the same.
    question: String,
    until: Instant,
    pub(crate) answer: T,
}

impl<T> Remembered<T> {
    pub(crate) fn new(question: String, answer: T, lasts: Duration) -> Self {
        Self { question, until: Instant::now() + lasts, answer }
    }

    pub(crate) fn recall(&self, question: &str) -> Option<&T> {
        (self.question == question && Instant::now() < self.until).then_some(&self.answer)
    }
}
