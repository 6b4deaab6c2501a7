//! What PostgreSQL's statistics say about a table during some time.

pub mod watch;

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use super::is_zero;

/// A table with fewer rows is read within a few milliseconds.
pub const LARGE_ROWS: u64 = 50_000;
/// One whole read is a dump or a report.
const OFTEN: u64 = 3;
/// Fewer dead rows slow nothing down.
const MANY_DEAD_ROWS: u64 = 10_000;
/// Besides the busiest tables, so many with dead rows are kept, and so many with stale statistics.
const NOTABLE: usize = 2;

/// Names a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say everything")]
pub struct TableName {
    pub database: String,
    pub schema: String,
    pub name: String,
}

/// A foreign key of a table, for which it has no index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ForeignKey {
    /// To delete a row of this table searches the key's table, perhaps through a cascade.
    pub parent: String,
    /// The key's columns, with commas between them.
    pub columns: String,
}

/// What the catalog says about a table. It has only the names that the statements of that time use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Layout {
    /// The views, functions, partitions and tables with triggers through which a statement can read it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<String>,
    /// The columns with many different values with which an index begins.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub indexed: Vec<String>,
    /// The other columns with many different values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unindexed: Vec<String>,
    /// Its foreign keys without an index.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub foreign_keys: Vec<ForeignKey>,
}

/// The figures of a table. Those of a partitioned table are the sums of its partitions that are in use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TableFigures {
    /// The table.
    pub table: TableName,
    /// About how many rows it has.
    pub rows: u64,
    /// How many rows sequential scans have read.
    pub rows_read: u64,
    /// How many sequential scans have begun.
    #[serde(skip_serializing_if = "is_zero")]
    pub scans: u64,
    /// How many scans of its indexes have begun.
    #[serde(skip_serializing_if = "is_zero")]
    pub lookups: u64,
    /// How many live rows those have fetched.
    #[serde(skip_serializing_if = "is_zero")]
    pub rows_fetched: u64,
    /// How many of its pages were read, from the cache or the disk.
    #[serde(skip_serializing_if = "is_zero")]
    pub pages: u64,
    /// About how many dead rows it has.
    #[serde(skip_serializing_if = "is_zero")]
    pub dead_rows: u64,
    /// At least half of them were dead at this time, in milliseconds since the Unix epoch.
    #[serde(skip_serializing_if = "is_zero")]
    pub dead_at_ms: i64,
    /// If its planner statistics are stale: how many rows have changed since the last `ANALYZE`.
    #[serde(skip_serializing_if = "is_zero")]
    pub stale_rows: u64,
    /// What the catalog says.
    #[serde(flatten)]
    pub layout: Layout,
}

impl TableFigures {
    /// How often the table was read whole. PostgreSQL's own count of scans includes each parallel worker, and each scan that ends early.
    #[must_use]
    pub fn times(&self) -> u64 {
        (self.rows_read + self.rows / 2) / self.rows.max(1)
    }

    /// Whether it was read whole several times.
    #[must_use]
    pub fn is_often(&self) -> bool {
        self.times() >= OFTEN
    }

    /// Whether it has more dead rows than autovacuum would leave by default.
    #[must_use]
    pub fn has_many_dead_rows(&self) -> bool {
        self.dead_rows >= MANY_DEAD_ROWS && self.dead_rows >= self.rows / 5
    }

    /// Its entry among the large tables that were read whole, if it is one.
    pub(super) fn to_scans(&self) -> Option<Self> {
        let Self { table, rows, rows_read, .. } = self.clone();
        (rows >= LARGE_ROWS && self.times() > 0).then(|| Self { table, rows, rows_read, ..Self::default() })
    }

    /// The live rows that scans of any kind have returned.
    pub(super) fn rows_returned(&self) -> u64 {
        self.rows_read + self.rows_fetched
    }

    /// A sequential scan handles a page's rows much faster than an index does.
    pub(super) fn work(&self) -> u64 {
        self.pages + self.lookups + self.rows_fetched + self.rows_read / 10
    }

    pub(super) fn amounts(&mut self) -> [&mut u64; 5] {
        [&mut self.rows_read, &mut self.scans, &mut self.lookups, &mut self.rows_fetched, &mut self.pages]
    }

    /// The amounts add up, and the state is the later one. A minute with a fault keeps its evidence, also if a repair ends it.
    pub(super) fn add(&mut self, later: &Self) {
        let mut earlier = std::mem::replace(self, later.clone());
        self.amounts().into_iter().zip(earlier.amounts()).for_each(|(own, more)| *own = own.saturating_add(*more));
        if earlier.dead_rows > self.dead_rows {
            (self.dead_rows, self.dead_at_ms) = (earlier.dead_rows, earlier.dead_at_ms);
        }
        self.stale_rows = self.stale_rows.max(earlier.stale_rows);
        if self.layout == Layout::default() {
            self.layout = earlier.layout;
        }
    }
}

/// Sorts the busiest first, and keeps `count` of those in use, and a few more that have many dead rows or stale statistics.
pub(super) fn keep_notable<T>(tables: &mut Vec<T>, count: usize, figures: fn(&T) -> &TableFigures) {
    tables.sort_by_key(|table| {
        let table = figures(table);
        Reverse((table.work(), table.dead_rows + table.stale_rows))
    });
    let (mut busy, mut dead, mut stale) = (0, 0, 0);
    tables.retain(|table| {
        let table = figures(table);
        let takes = |taken: &mut usize, room: usize, applies: bool| {
            *taken += usize::from(applies);
            applies && *taken <= room
        };
        takes(&mut busy, count, table.work() > 0)
            || takes(&mut dead, NOTABLE, table.has_many_dead_rows())
            || takes(&mut stale, NOTABLE, table.stale_rows > 0)
    });
}
