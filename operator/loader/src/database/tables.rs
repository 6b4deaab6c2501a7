//! What the copy says about the tables and sequences of the old database. Names are quoted as SQL needs them.

use std::collections::{BTreeMap, HashSet};

use serde::{Deserialize, Serialize};

use super::{pace::Shares, roles::UsedRole, sessions::Session};
use crate::LoadError;

const EXTENSIONS: &str = "SELECT coalesce(json_object_agg(extname, extversion), '{}') FROM pg_extension";

/// The answer of `tables.sql`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DatabaseInventory {
    /// Those whose rows are copied, the largest first.
    pub tables: Vec<Table>,
    pub sequences: Vec<String>,
    /// All that pg_dump locks or reads.
    pub relations: Vec<Relation>,
    pub roles: Vec<UsedRole>,
    pub has_public: bool,
    /// The options of `ALTER DATABASE` that differ while it is loaded.
    pub opening: String,
    /// Of the partitioned tables with foreign keys or triggers, the one with the most partitions, and their number.
    largest_tree: Option<(String, u64)>,
    /// The version of each extension.
    #[serde(skip)]
    extensions: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Relation {
    pub name: String,
    /// Its name as a pattern for pg_dump.
    pub pattern: String,
    /// If it needs statistics, ANALYZE locks so many tables for it.
    pub analyzed_tables: Option<u64>,
}

/// The functions in `fill.sql` get it as their `source`.
#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Table {
    pub oid: i64,
    /// The table from which the rows come.
    pub origin: String,
    /// The table into which they go. That is another one if a hash of an enum chooses the partition, because enums get new OIDs.
    pub name: String,
    pub owner: i64,
    pub bytes: u64,
    pub columns: Vec<Column>,
    /// Writing a row can run code of its owner, or of the owner of a column's type.
    pub has_code: bool,
    /// The binary form of each value is the same in every database.
    pub is_portable: bool,
    /// Only a table of an extension has one. It is a `WHERE` clause for the rows that the extension's script does not write, or empty.
    pub condition: Option<String>,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Column {
    number: i64,
    pub name: String,
    #[serde(rename = "type")]
    type_: String,
    pub is_generated: bool,
}

impl DatabaseInventory {
    pub(super) async fn observe(copy: &Session) -> Result<Self, LoadError> {
        let inventory = copy.ask_for_names(include_str!("tables.sql")).await?;
        Ok(Self { extensions: copy.ask_for_names(EXTENSIONS).await?, ..inventory })
    }

    pub(super) fn count_partitions(&self) -> u64 {
        self.largest_tree.as_ref().map_or(0, |(_, partitions)| *partitions)
    }

    /// One statement can't be split into several transactions.
    pub(super) fn require_locks(&self, shares: Shares) -> Result<(), LoadError> {
        match &self.largest_tree {
            Some((table, partitions)) if *partitions > shares.all_locks / 2 => Err(LoadError::Yielded(format!(
                "a foreign key or a trigger of {table} would lock {partitions} partitions, which is more than half of the primary's \
                 locks. Raise max_locks_per_transaction"
            ))),
            _ => Ok(()),
        }
    }

    /// Forgets the tables and sequences that could not be created. Returns a sentence for each extension that has another version now.
    pub(super) async fn keep_present(&mut self, loaded: &Session) -> Result<Vec<String>, LoadError> {
        let present =
            loaded.list("SELECT oid::regclass FROM pg_class WHERE relkind IN ('r', 'p', 'S', 'm', 'v', 'f')").await?;
        let present: HashSet<String> = present.into_iter().collect();
        self.tables.retain(|table| present.contains(&table.name) && present.contains(&table.origin));
        self.sequences.retain(|name| present.contains(name));
        self.relations.retain(|relation| present.contains(&relation.name));
        let versions: BTreeMap<String, String> = loaded.ask_for_names(EXTENSIONS).await?;
        let describe = |(name, version): (&String, &String)| {
            let former = self.extensions.get(name).filter(|former| *former != version)?;
            Some(format!(
                "The extension {name} comes back with the version {version}, because the image can't install {former}."
            ))
        };
        Ok(versions.iter().filter_map(describe).collect())
    }
}

impl Table {
    pub(super) fn has_generated_columns(&self) -> bool {
        self.columns.iter().any(|column| column.is_generated)
    }

    /// The columns that are not generated, with commas between them.
    pub(super) fn list_columns(&self) -> String {
        let written = self.columns.iter().filter(|column| !column.is_generated);
        written.map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ")
    }

    /// Its owner's code would run as the superuser in a `COPY`, so the rows take the way through `fill.sql`.
    pub(super) fn is_binary(&self) -> bool {
        self.is_portable && !self.has_code && self.name == self.origin
    }
}
