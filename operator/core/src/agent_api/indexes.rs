//! What an instance reports about indexes that were built in another sort order, or on another kind of processor.

use serde::{Deserialize, Serialize};

/// What the instance has found at its last look.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct IndexReport {
    /// On a primary that has looked: the work that is left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<IndexRepair>,
    /// On a replica: the databases whose indexes don't fit its image. Only a primary can rebuild them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unfitting_databases: Vec<String>,
}

/// The work that is left on a primary. It is empty when all indexes are sound. Each list has only the first few names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct IndexRepair {
    /// The databases that have such work.
    pub databases: Vec<String>,
    /// How many indexes are invalid until they are rebuilt. Queries, `pg_dump` and `pg_upgrade` ignore them.
    pub invalid: usize,
    /// How many indexes still serve until they are rebuilt, because clients were using them before pgherd noticed.
    pub in_use: usize,
    /// The unique indexes and exclusion constraints among both kinds. They may let duplicates in.
    pub unenforced: Vec<String>,
    /// The partitions that may have rows which now belong to another partition.
    pub partitions: Vec<String>,
    /// A sentence for each thing that pgherd can't repair.
    pub problems: Vec<String>,
}
