//! Finds the large tables that are read whole, from PostgreSQL's counters of rows.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A table with fewer rows is read within a few milliseconds.
pub const LARGE_ROWS: u64 = 50_000;
/// Counters that are older say too little about the present minute.
const OUTDATED_MS: u64 = 120_000;
/// One whole read is a dump or a report.
const OFTEN: u64 = 3;

/// Names a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say everything")]
pub struct TableName {
    pub database: String,
    pub schema: String,
    pub name: String,
}

/// How much sequential scans have read of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TableScans {
    /// The table.
    pub table: TableName,
    /// About how many rows it has.
    pub rows: u64,
    /// How many rows the scans have read.
    pub rows_read: u64,
}

impl TableScans {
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

    pub(super) fn add(&mut self, later: &Self) {
        (self.rows, self.rows_read) = (later.rows, self.rows_read + later.rows_read);
    }
}

/// Remembers the last counter of each table, and when it was read.
#[derive(Debug, Default)]
pub struct ScanWatch(BTreeMap<TableName, (u64, u64)>);

impl ScanWatch {
    /// Takes counters that began at some earlier time, and returns what has been read since the last call.
    pub fn find_news(&mut self, counters: Vec<TableScans>, now_ms: u64) -> Vec<TableScans> {
        self.0.retain(|_, (_, at_ms)| now_ms.saturating_sub(*at_ms) < OUTDATED_MS);
        let subtract = |counter: TableScans| {
            let (before, _) = self.0.insert(counter.table.clone(), (counter.rows_read, now_ms))?;
            Some(TableScans { rows_read: counter.rows_read.checked_sub(before)?, ..counter })
        };
        counters.into_iter().filter_map(subtract).filter(|news| news.times() > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_read_between_two_recent_looks_counts() {
        let mut watch = ScanWatch::default();
        let mut look = |rows_read, second: u64| {
            let counter = TableScans { rows: 100_000, rows_read, ..TableScans::default() };
            watch.find_news(vec![counter], second * 1_000).first().map(TableScans::times)
        };
        assert_eq!(look(9_000_000, 0), None, "these scans may be weeks old");
        assert_eq!(look(9_500_000, 10), Some(5));
        assert_eq!(look(9_500_100, 20), None, "a scan with LIMIT reads few rows");
        assert_eq!(look(300_000, 30), None, "the counters were reset");
        assert_eq!(look(900_000, 500), None, "the last look is too old");
    }
}
