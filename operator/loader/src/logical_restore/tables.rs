//! The answer of `tables.sql`. Names are quoted as SQL needs them, except those of owners.

use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Database {
    /// The schema `public`, unless it was dropped.
    pub public: Option<PublicSchema>,
    /// `ALTER DEFAULT PRIVILEGES` gives these roles rights on new objects.
    pub default_grantees: Vec<String>,
    pub tables: Vec<Table>,
    /// The files of catalogs, of long values, and of materialized views.
    pub other_files: Vec<i64>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct PublicSchema {
    pub oid: i64,
    pub owner: String,
}

/// The SQL functions of a logical restore get it as their `source`.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Table {
    pub oid: i64,
    pub name: String,
    pub file: i64,
    /// Its size, with its indexes.
    pub bytes: i64,
    /// PostgreSQL's estimate of its rows, or -1.
    pub estimate: i64,
    pub is_partitioned: bool,
    pub is_unlogged: bool,
    pub is_of_extension: bool,
    /// A delete in the tables with these OIDs deletes or updates its rows. It is only known for an unlogged table.
    pub cascades_from: Vec<i64>,
    /// No row was ever written to its file.
    pub is_unused: bool,
    pub has_row_security: bool,
    pub inherits: Vec<String>,
    /// The partitioned tables above it, and itself, if it is a partition.
    pub ancestors: Vec<String>,
    pub columns: Vec<Column>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Column {
    pub number: i64,
    pub name: String,
    #[serde(rename = "type")]
    pub type_: String,
    pub is_generated: bool,
}

impl Table {
    /// A column of this table that the `other` one lacks, or has in another form.
    pub(crate) fn find_column_missing_in(&self, other: &Self) -> Option<&Column> {
        let is_like = |one: &Column, other: &Column| {
            (&one.name, &one.type_, one.is_generated) == (&other.name, &other.type_, other.is_generated)
        };
        self.columns.iter().find(|column| !other.columns.iter().any(|candidate| is_like(column, candidate)))
    }
}
