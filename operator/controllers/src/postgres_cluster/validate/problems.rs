//! What is wrong with a spec, field by field.

use std::fmt;

use crate::kubernetes::decode::Unread;

/// Something in the spec that somebody has to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The field, such as `spec.storage.size`.
    pub field: String,
    /// What is wrong and what to write instead.
    pub message: String,
    /// It ends by itself: nobody has to change anything.
    pub passing: bool,
}

impl Problem {
    /// What can't be read of the spec. The status is written anew anyway.
    #[must_use]
    pub fn of_unread(unread: Unread) -> Option<Self> {
        let message = format!("can't be read: {}", unread.why);
        unread.path.starts_with("spec").then_some(Self { field: unread.path, message, passing: false })
    }

    pub(super) fn is_of_failover(&self) -> bool {
        FAILOVER_FIELDS.iter().any(|field| self.field.starts_with(field))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.message)
    }
}

/// Fields that a failover goes by, or whose names objects have.
const FAILOVER_FIELDS: [&str; 4] = ["metadata", "spec.instances", "spec.synchronous", "spec.failover"];

/// Collects problems, so that a user sees all of them at once.
#[derive(Debug, Default)]
pub(super) struct Problems(pub(super) Vec<Problem>);

impl Problems {
    pub(super) fn add(&mut self, field: impl Into<String>, message: impl Into<String>) {
        self.0.push(Problem { field: field.into(), message: message.into(), passing: false });
    }

    /// What is to be waited for.
    pub(super) fn wait(&mut self, field: impl Into<String>, message: impl Into<String>) {
        self.0.push(Problem { field: field.into(), message: message.into(), passing: true });
    }

    /// The value, or its error as a problem of `field`.
    pub(super) fn keep<T, E: fmt::Display>(&mut self, field: &str, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.add(field, error.to_string())).ok()
    }
}
