//! What the user has to know before a whole database is loaded. It changes nothing.

use serde::Deserialize;

use crate::{
    error::Result,
    logical_restore::{LogicalRestore, indexes::await_indexes},
    server::ask,
    undo::drops::{OF_EXTENSION, UNLOGGED, describe_loss},
};

#[derive(Clone, Debug, Default)]
pub(crate) struct LoadPreflight {
    /// The size of the database in the copy.
    pub bytes: i64,
    /// Sentences about what the copy has, and the new database won't have.
    pub left: Vec<String>,
    /// Other warnings.
    pub notes: Vec<String>,
}

/// The answer of `preflight.sql`. Each list has names.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Found {
    bytes: i64,
    subscriptions: Vec<String>,
    unlogged: Vec<String>,
    /// The tables of extensions that have rows, and that are not marked for dumps.
    of_extensions: Vec<String>,
    /// The materialized views that have rows.
    views: Vec<String>,
    /// The tables that inherit from another one, and whose columns have another order.
    reordered: Vec<String>,
    invalid_indexes: Vec<String>,
}

impl LoadPreflight {
    pub(crate) async fn observe(restore: &LogicalRestore<'_>, database: &str) -> Result<Self> {
        await_indexes(restore.from, database, restore.run).await?;
        let found: Found = ask(restore.from, database, include_str!("preflight.sql"), &[]).await?;
        let unlogged = found.unlogged.iter().map(|table| describe_loss(table, UNLOGGED));
        let of_extensions = found.of_extensions.iter().map(|table| describe_loss(table, OF_EXTENSION));
        let subscriptions =
            found.subscriptions.iter().map(|name| format!("The subscription {name} does not come back."));
        let lists = [
            (
                "These materialized views are computed again, so they can have other rows than at that moment",
                found.views,
            ),
            ("These tables get the columns of their parents first", found.reordered),
            ("These indexes were not valid at that moment, and don't come back", found.invalid_indexes),
        ];
        let notes = lists
            .iter()
            .filter(|(_, names)| !names.is_empty())
            .map(|(what, names)| format!("{what}: {}.", names.join(", ")));
        Ok(Self {
            bytes: found.bytes,
            left: unlogged.chain(of_extensions).chain(subscriptions).collect(),
            notes: notes.collect(),
        })
    }
}
