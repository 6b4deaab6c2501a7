//! What keeps an object from being as it should, for the status.

use pgherd_crds::Reason;

use crate::kubernetes::apply::ApplyError;

/// Something that stands in the way and that somebody has to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyProblem {
    /// `ForeignObject`, `ApplyFailed`…
    pub reason: Reason,
    /// What is wrong, and what would help.
    pub message: String,
}

impl ApplyProblem {
    /// Something that somebody has to change.
    #[must_use]
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// An object of the cluster's names belongs to somebody else.
    #[must_use]
    pub fn foreign(kind: &str, name: &str) -> Self {
        let message = ApplyError::Foreign { kind: kind.to_owned(), name: name.to_owned() }.to_string();
        Self { reason: Reason::ForeignObject, message }
    }
}
