//! How each cluster's mirror stands, on its way into the cluster's status. Losing it costs a second look at the last Job.

use std::{collections::BTreeMap, sync::Mutex};

use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::MirrorStatus};

use super::lock;

/// By the cluster's UID. An entry without a status says that the mirror was removed from the spec.
#[derive(Debug, Default)]
pub struct MirrorBook(Mutex<BTreeMap<String, Option<MirrorStatus>>>);

impl MirrorBook {
    /// What is known, or else what was published.
    #[must_use]
    pub fn status(&self, uid: &str, published: Option<&PostgresClusterStatus>) -> Option<MirrorStatus> {
        lock(&self.0).get(uid).cloned().unwrap_or_else(|| published?.backup.as_ref()?.mirror.clone())
    }

    pub(crate) fn note(&self, uid: &str, status: Option<MirrorStatus>) {
        lock(&self.0).insert(uid.to_owned(), status);
    }

    /// Forgets the clusters that don't exist any more.
    pub(crate) fn retain(&self, exists: impl Fn(&str) -> bool) {
        lock(&self.0).retain(|uid, _| exists(uid));
    }
}
