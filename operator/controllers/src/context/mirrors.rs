//! How each cluster's mirror stands, on its way into the cluster's status. Losing it costs a second look at the last Job.

use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::MirrorStatus};

use super::book::Book;

/// An entry without a status says that the mirror was removed from the spec.
pub type MirrorBook = Book<Option<MirrorStatus>>;

impl MirrorBook {
    /// What is known, or else what was published.
    #[must_use]
    pub fn status(&self, uid: &str, published: Option<&PostgresClusterStatus>) -> Option<MirrorStatus> {
        self.read(uid, |known| Some(known.clone())).unwrap_or_else(|| published?.backup.as_ref()?.mirror.clone())
    }

    pub(crate) fn note(&self, uid: &str, status: Option<MirrorStatus>) {
        self.update(uid, |known| *known = status);
    }
}
