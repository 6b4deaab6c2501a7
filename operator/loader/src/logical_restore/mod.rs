//! What a take and an undo share: they copy objects and rows from a restored copy into the running cluster, in one transaction.
//! The copy stays as it is.
//!
//! 1. `catalog` reads the objects of both sides. Their definitions are those that pg_dump writes into its `archive`.
//! 2. `selection` decides which of them to create.
//! 3. `restore` creates them, each with the rights of its owner ([`crate::schema`]), and `transfer` moves the rows.

pub(crate) mod archive;
pub(crate) mod catalog;
pub(crate) mod indexes;
pub(crate) mod restore;
pub(crate) mod selection;
pub(crate) mod sql;
pub(crate) mod tables;
pub(crate) mod transaction;
pub(crate) mod transfer;

use self::{
    catalog::Catalog,
    transaction::{PlannedDatabase, Transaction},
    transfer::Transfer,
};
use crate::{error::Result, runner::run::Run, server::Server};

/// The servers of one take or undo.
pub(crate) struct LogicalRestore<'a> {
    pub run: &'a Run<'a>,
    /// The restored copy.
    pub from: &'a Server<'a>,
    /// A second copy, from right after the accident. Only some undos need it.
    pub later: Option<&'a Server<'a>>,
    /// The primary of the running cluster.
    pub into: &'a Server<'a>,
}

impl<'a> LogicalRestore<'a> {
    /// The objects of a database in the restored copy.
    pub(crate) async fn observe_past(&self, database: &str) -> Result<Catalog> {
        indexes::await_indexes(self.from, database, self.run).await?;
        Catalog::observe(self.from, database).await
    }

    /// Begins a transaction on each server. `origin` is the name of the database in the copies.
    pub(crate) async fn begin(&self, origin: &str, target: &PlannedDatabase) -> Result<Transfer<'a>> {
        // Two runs wait for each other on each server, so both must take the servers in the same order.
        let (run, from) = (self.run, Transaction::begin(self.run, self.from, origin).await?);
        let later = match self.later {
            Some(later) => Some(Transaction::begin(run, later, origin).await?),
            None => None,
        };
        let into = target.begin(run).await?;
        Ok(Transfer { from, later, into, run })
    }
}
