//! What is known of the running server that a standby follows, or has taken over from, on its way into the cluster's status. Losing it
//! costs a question.

use pgherd_core::cluster::standby::former_server::FormerServerWatch;
use pgherd_crds::v1alpha1::postgres_cluster::{ClientLockout, FormerServerStatus};

use super::book::Book;

pub type SourceBook = Book<SourceMemory>;

/// What this process has found out. For a field that is None, the status stays as it was published.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceFindings {
    pub lockouts: Option<Vec<ClientLockout>>,
    pub former_server: Option<FormerServerStatus>,
}

#[derive(Clone, Debug, Default)]
pub struct SourceMemory {
    pub(crate) findings: SourceFindings,
    pub(crate) watch: FormerServerWatch,
    /// The generation of the spec at the last question.
    pub(crate) generation: Option<i64>,
    /// When the next question is due, on the monotonic clock.
    pub(crate) due_ms: u64,
}

impl SourceBook {
    #[must_use]
    pub fn recall(&self, uid: &str) -> SourceMemory {
        self.read(uid, |known| Some(known.clone())).unwrap_or_default()
    }

    /// Returns whether the findings have changed.
    pub(crate) fn note(&self, uid: &str, memory: SourceMemory) -> bool {
        self.update(uid, |known| std::mem::replace(known, memory).findings != known.findings)
    }
}
