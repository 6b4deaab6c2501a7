//! Errors of the catalog.

use crate::store::StoreError;

/// Why a backup could not be named.
#[derive(Debug, thiserror::Error)]
pub enum CatalogError {
    /// The store failed.
    #[error("reading the object store")]
    Store(#[from] StoreError),
    /// No cluster of this name.
    #[error("there is no cluster \"{cluster}\" in {place}; {}", render_present(.present))]
    UnknownCluster {
        /// The name that was looked for.
        cluster: String,
        /// The URL of the prefix.
        place: String,
        /// What is there.
        present: Vec<String>,
    },
    /// Several database systems of one name.
    #[error("the object store holds several database systems named \"{cluster}\": {}; name one by systemId", systems.join(", "))]
    AmbiguousSystem {
        /// The cluster's name.
        cluster: String,
        /// Their ids, each with the time of its newest backup.
        systems: Vec<String>,
    },
    /// No backup of this id, or none at all.
    #[error("no {} in {root}", if id.is_empty() { "complete backup".to_owned() } else { format!("complete backup {id}") })]
    NoBackup {
        /// Key prefix of the cluster.
        root: String,
        /// The id; empty when any would do.
        id: String,
    },
    /// A `backup.json` is not what this version reads.
    #[error("{key} is not a backup record that this version reads: {problem}")]
    Record { key: String, problem: String },
}

/// So many names are told.
const NAMED: usize = 10;

fn render_present(present: &[String]) -> String {
    let more = if present.len() > NAMED { ", …" } else { "" };
    match present.get(..NAMED).unwrap_or(present) {
        [] => "nothing is there; check the bucket and the prefix".to_owned(),
        some => format!("found there: {}{more}", some.join(", ")),
    }
}
