//! Turns the counters of all tables of a database into the figures of the few that matter.

use std::collections::BTreeMap;

use super::{TableFigures, keep_notable};

/// Counters that are older say too little about the present minute.
const OUTDATED_MS: i64 = 120_000;
/// So many busy tables are kept of each database.
const BUSY_TABLES: usize = 6;
/// Fewer changes mislead no plan for long.
const STALE_ROWS: u64 = 1_000;
/// Autovacuum looks once a minute. Changes of this time are no neglect.
const ANALYZED_WITHIN_MS: u64 = 120_000;

/// The statistics of one table or partition. The amounts count since their last reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the others are those of TableFigures")]
pub struct TableCounters {
    /// Its OID.
    pub id: u32,
    /// The OID of the table whose partition it is, or its own.
    pub root: u32,
    /// How many rows the planner believes it has.
    pub planned_rows: u64,
    /// The rows that have changed since the last `ANALYZE`.
    pub changed_rows: u64,
    pub live_rows: u64,
    pub dead_rows: u64,
    pub rows_read: u64,
    pub scans: u64,
    pub lookups: u64,
    pub rows_fetched: u64,
    pub pages: u64,
}

/// A table that matters. Its figures have no name and no layout yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChosenTable {
    /// Its OID.
    pub root: u32,
    /// The OID of its busiest partition, or its own.
    pub id: u32,
    /// Its figures.
    pub figures: TableFigures,
}

#[derive(Debug, Default)]
struct Look {
    at_ms: i64,
    /// With each table's counters: an earlier number of dead rows that is still about right, and when it was first seen.
    tables: BTreeMap<u32, (TableCounters, (u64, i64))>,
}

/// Remembers the last counters of each database.
#[derive(Debug, Default)]
pub struct TableWatch(BTreeMap<String, Look>);

impl TableWatch {
    /// Returns what has happened since the last look at this database, and how many milliseconds ago that was. A first look finds only
    /// dead rows and stale statistics.
    pub fn note(&mut self, database: &str, counters: &[TableCounters], now_ms: i64) -> (Vec<ChosenTable>, Option<u64>) {
        self.0.retain(|_, look| (0..OUTDATED_MS).contains(&(now_ms - look.at_ms)));
        let last = self.0.remove(database);
        let ms = last.as_ref().map(|last| now_ms.abs_diff(last.at_ms).max(1));
        let (mut look, mut parts) = (Look { at_ms: now_ms, ..Look::default() }, Vec::new());
        for now in counters {
            let known = last.as_ref().and_then(|last| last.tables.get(&now.id));
            let is_near = |(dead, _): &(u64, i64)| (dead / 2..=dead * 2).contains(&now.dead_rows);
            let snapshot = known.map(|(_, snapshot)| *snapshot).filter(is_near).unwrap_or((now.dead_rows, now_ms));
            look.tables.insert(now.id, (*now, snapshot));
            let figures = subtract(now, known.map_or(now, |(before, _)| before), ms.unwrap_or(1), snapshot.1);
            if figures.work() > 0 || figures.has_many_dead_rows() || figures.stale_rows > 0 {
                parts.push(ChosenTable { root: now.root, id: now.id, figures });
            }
        }
        self.0.insert(database.to_owned(), look);
        let mut chosen = join_partitions(parts);
        keep_notable(&mut chosen, BUSY_TABLES, |table| &table.figures);
        (chosen, ms)
    }
}

fn subtract(now: &TableCounters, before: &TableCounters, ms: u64, dead_at_ms: i64) -> TableFigures {
    let news = |counter: fn(&TableCounters) -> u64| counter(now).saturating_sub(counter(before));
    let recent = news(|it| it.changed_rows).saturating_mul(ANALYZED_WITHIN_MS) / ms;
    // A tenth is where autovacuum begins by default.
    let is_stale = now.changed_rows >= STALE_ROWS.max(now.planned_rows / 10) && now.changed_rows > recent;
    TableFigures {
        rows: now.planned_rows.max(now.live_rows),
        rows_read: news(|it| it.rows_read),
        scans: news(|it| it.scans),
        lookups: news(|it| it.lookups),
        rows_fetched: news(|it| it.rows_fetched),
        pages: news(|it| it.pages),
        dead_rows: now.dead_rows,
        dead_at_ms: if now.dead_rows > 0 { dead_at_ms } else { 0 },
        stale_rows: if is_stale { now.changed_rows } else { 0 },
        ..TableFigures::default()
    }
}

fn join_partitions(mut parts: Vec<ChosenTable>) -> Vec<ChosenTable> {
    parts.sort_by_key(|part| std::cmp::Reverse(part.figures.work()));
    let mut tables = BTreeMap::<u32, ChosenTable>::new();
    for ChosenTable { root, id, figures: mut part } in parts {
        let sum = &mut tables.entry(root).or_insert_with(|| ChosenTable { root, id, ..ChosenTable::default() }).figures;
        // A partition that nobody reads must not lend its faults to those that are read.
        if part.work() == 0 && sum.work() > 0 {
            continue;
        }
        sum.amounts().into_iter().zip(part.amounts()).for_each(|(own, more)| *own += *more);
        sum.rows += part.rows;
        sum.dead_rows += part.dead_rows;
        sum.stale_rows += part.stale_rows;
        sum.dead_at_ms = sum.dead_at_ms.max(part.dead_at_ms);
    }
    tables.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(id: u32) -> TableCounters {
        TableCounters { id, root: id, planned_rows: 100_000, ..TableCounters::default() }
    }

    #[test]
    fn only_what_was_read_between_two_recent_looks_counts() {
        let mut watch = TableWatch::default();
        let mut look = |rows_read, second: i64| {
            let (chosen, _) = watch.note("app", &[TableCounters { rows_read, ..table(1) }], second * 1_000);
            chosen.first().and_then(|it| it.figures.to_scans()).map(|it| it.times())
        };
        assert_eq!(look(9_000_000, 0), None, "these scans may be weeks old");
        assert_eq!(look(9_500_000, 10), Some(5));
        assert_eq!(look(9_500_100, 20), None, "a scan with LIMIT reads few rows");
        assert_eq!(look(300_000, 30), None, "the counters were reset");
        assert_eq!(look(900_000, 500), None, "the last look is too old");
    }

    #[test]
    fn a_table_that_is_busy_now_is_found_among_thousands_that_were_busier_and_partitions_add_up() {
        let mut watch = TableWatch::default();
        let mut all = Vec::from_iter((1..15_000).map(|id| TableCounters { pages: 9_000_000, ..table(id) }));
        all.extend([15_001, 15_002].map(|id| TableCounters { root: 15_000, ..table(id) }));
        watch.note("app", &all, 0);
        all.iter_mut().for_each(|it| it.pages += if it.root == 15_000 { 700 } else { 1_000 });
        let (chosen, ms) = watch.note("app", &all, 10_000);
        assert_eq!((chosen.len(), ms), (BUSY_TABLES, Some(10_000)));
        assert_eq!((chosen[0].root, chosen[0].figures.pages, chosen[0].figures.rows), (15_000, 1_400, 200_000));
    }

    #[test]
    fn changes_that_autovacuum_has_had_no_time_for_are_not_stale() {
        let mut watch = TableWatch::default();
        let mut look = |changed_rows, second: i64| {
            let counters = [TableCounters { changed_rows, pages: second.unsigned_abs(), ..table(1) }];
            watch.note("app", &counters, second * 1_000).0.first().map_or(0, |it| it.figures.stale_rows)
        };
        assert_eq!([look(9_000, 0), look(50_000, 10), look(50_100, 20)], [0, 0, 50_100]);
    }
}
