//! Finds in the WAL what was dropped, truncated, or deleted and updated in bulk, and where a recovery must stop to still have it.
//!
//! A commit record says which tables, databases and files its transaction has removed, but only by their numbers. The names come from
//! the WAL too, because it holds an image of each page of the catalogs before it holds any later change of that page.
//!
//! [`LossSearch`] is pure, and [`list_losses`] feeds it from the archive. Nothing here writes to the store.

mod archive;
mod bursts;
mod catalog;
mod commit;
mod ledger;
mod marks;
mod places;
mod rows;
mod runs;
mod search;
mod short_lived;
mod surroundings;
mod transactions;
mod work;

use jiff::Timestamp;
use pgherd_core::postgres::lsn::Lsn;
use serde::Serialize;

pub(crate) use self::commit::Ending;
pub use self::{
    archive::{Gap, GapCause, LossError, LossList, LossQuestion, list_losses},
    places::Ctid,
    search::{Findings, Flaw, LossSearch, Wanted},
    surroundings::Surroundings,
};
use crate::headers::catalog::FIRST_USER_OID;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum LossKind {
    DatabaseDropped,
    Dropped,
    Truncated,
    Deleted,
    Updated,
    // The other kinds lose no table and no row. They say what else an accident did, and are only reported `with_spans`.
    Inserted,
    /// The transaction dropped a table, a column, or another object that it did not replace.
    ObjectDropped,
    /// It changed definitions without such a drop.
    ObjectCreated,
}

/// Small transactions that deleted rows of one table in quick succession. The [`Loss`] has the sum of their rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// The position of its last transaction.
    pub last_lsn: Lsn,
    pub commits: u64,
}

/// What one committed transaction did to one table or database. A name is None if the WAL that was read does not have it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Loss {
    /// A recovery with this `target.lsn` has the data from right before the loss.
    pub lsn: Lsn,
    /// A recovery with this `target.lsn` has the data from right after it.
    pub commit_lsn: Lsn,
    /// The `commit_lsn` of the last transaction that wrote to the table before this one.
    pub previous_write_lsn: Option<Lsn>,
    /// The time of the commit.
    pub time: Timestamp,
    pub kind: LossKind,
    pub database_oid: u32,
    pub database: Option<String>,
    pub schema_oid: Option<u32>,
    pub schema: Option<String>,
    pub table: Option<String>,
    /// The table's `relfilenode`, where rows were deleted or updated.
    pub file: Option<u32>,
    /// The exact number of deleted or updated rows. For a dropped or truncated table it is PostgreSQL's last estimate, if there is one.
    pub rows: Option<u64>,
    /// So many of the updated rows went to another partition.
    pub moved_rows: u64,
    /// It is known whenever the table's name is.
    pub table_oid: Option<u32>,
    /// The transaction and those of its subtransactions that changed the table's rows, or that dropped something.
    pub transactions: Vec<u32>,
    /// If the transaction belongs to a burst, a recovery with this `target.lsn` has everything that the burst dropped.
    pub burst_lsn: Option<Lsn>,
    /// Rows of the table were written after `burst_lsn`, so a recovery to there lacks them.
    pub is_written_in_burst: bool,
    /// The transaction that truncated the table also inserted rows into it.
    pub is_refilled: bool,
    /// The update moved rows to another partition.
    pub has_moved_rows: bool,
    /// `kubectl pgherd look --undo` has undone the loss.
    pub is_undone: bool,
    /// It has undone a part, and has said what is left.
    pub is_partly_undone: bool,
    pub run: Option<Run>,
    /// The truncated table is unlogged, so no recovery has its rows.
    pub is_unlogged: bool,
    /// Where the deleted or updated rows were before. It is only known for a few rows, and only `with_neighbours`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub places: Option<Vec<Ctid>>,
}

impl Loss {
    /// A loss of which no details are known yet.
    fn new(lsn: Lsn, time: Timestamp, kind: LossKind, database_oid: u32) -> Self {
        Self {
            lsn,
            commit_lsn: lsn,
            previous_write_lsn: None,
            time,
            kind,
            database_oid,
            database: None,
            schema_oid: None,
            schema: None,
            table: None,
            file: None,
            rows: None,
            moved_rows: 0,
            table_oid: None,
            transactions: Vec::new(),
            burst_lsn: None,
            is_written_in_burst: false,
            is_refilled: false,
            has_moved_rows: false,
            is_undone: false,
            is_partly_undone: false,
            run: None,
            is_unlogged: false,
            places: None,
        }
    }
}
