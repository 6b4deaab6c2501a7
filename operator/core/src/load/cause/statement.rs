//! Looks for the reason why one statement is slow. PostgreSQL does not say which statement has read a table, so a table counts only if the
//! statement can reach it, and if its counters fit the statement's calls and time.

use super::{Cause, MissingIndex, list_tables_of};
use crate::load::{
    WaitKind::{Cpu, Disk, Internal},
    history::Record,
    shape::{Shape, Usage},
    summary::Share,
    tables::{LARGE_ROWS, TableFigures},
};

/// Even a starved server reads more rows than this in a millisecond of work. Fewer rows don't explain the time.
const LEAST_ROWS_PER_MS: u64 = 100;
/// The same where nothing else shows that it is this statement which reads the table.
const USUAL_ROWS_PER_MS: u64 = 500;
const LEAST_PAGES_PER_MS: u64 = 2;
/// An index pays from about this many rows on.
const INDEXED_ROWS: u64 = 10_000;
/// A plan that scans a table so many times in each call has expected far fewer rows.
const REPEATED_SCANS: u64 = 50;
/// So has a plan that fetches so many rows through an index, to return a few.
const MANY_FETCHED_ROWS: u64 = 5_000;
/// So many calls for one list or one transaction could be a single statement.
const CALLS_IN_A_LOOP: u64 = 20;
const LEAST_CALLS_PER_SECOND: u64 = 100;
/// A sequential scan that reads more rows than this usually counts or searches them, and does not send them to its client.
const SCANNED_LIST_ROWS: u64 = 1_000;

/// The time in which the statement has worked, and has not waited for others.
pub(super) fn work_of(share: &Share) -> u64 {
    [Cpu, Disk, Internal].map(|kind| share.load.of(kind)).iter().sum()
}

pub(super) struct Statement<'a> {
    record: &'a Record,
    share: &'a Share,
    shape: Shape,
    /// Those that it can read, the busiest first.
    tables: Vec<&'a TableFigures>,
    /// About how often it was called. Zero if the record does not tell.
    calls: u64,
    /// Its work, but no more than that of two processors, because further sessions may only wait for one.
    busy_ms: u64,
}

impl<'a> Statement<'a> {
    pub(super) fn new(record: &'a Record, share: &'a Share) -> Self {
        let calls = share.estimate_duration_us().filter(|_| record.has_evidence());
        Self {
            record,
            share,
            shape: Shape::new(&share.name),
            tables: list_tables_of(&record.summary, share),
            calls: calls.map_or(0, |us| share.load.total().saturating_mul(1_000).div_ceil(us)),
            busy_ms: work_of(share).min(2 * record.ms()),
        }
    }

    /// Dead rows and bad plans also read tables whole, and so does a sort that no index can help. So these come first.
    pub(super) fn explain(&self) -> Option<Cause<'a>> {
        if self.shape.is_maintenance() {
            return None;
        }
        let spills = self.share.spilling_ms * 3 >= work_of(self.share);
        self.find_dead_rows()
            .or_else(|| self.find_foreign_key())
            .or_else(|| self.find_stale_statistics(spills))
            .or_else(|| spills.then_some(Cause::TemporaryFiles(self.share)))
            .or_else(|| self.tables.iter().find_map(|table| self.find_scans(table)))
    }

    fn is_long(&self) -> bool {
        !self.record.has_evidence() || self.share.long_ms * 2 >= self.share.load.total()
    }

    fn find_dead_rows(&self) -> Option<Cause<'a>> {
        let all_pages: u64 = self.tables.iter().map(|table| table.pages).sum();
        let wades = |table: &TableFigures| {
            // A live row takes at most one page, and a sequential scan reads the dead rows along with the live ones.
            let is_mostly_dead = table.dead_rows >= 2 * table.rows && table.rows_read > table.rows_fetched;
            let is_wasted = is_mostly_dead || table.pages >= 4 * (table.rows_returned() + table.lookups);
            let is_costly = table.pages >= 20 * (table.scans + table.lookups).min(self.calls);
            let explains_time = table.pages >= LEAST_PAGES_PER_MS * self.busy_ms && table.pages * 2 >= all_pages;
            // One bulk change also touches many pages, and it is no reason for thousands of quick calls.
            let is_its_own = (table.scans + table.lookups) * 10 >= self.calls;
            table.has_many_dead_rows() && is_wasted && is_costly && explains_time && is_its_own
        };
        let table = self.tables.iter().copied().find(|table| wades(table))?;
        let mut holders = self.record.summary.holders.iter();
        Some(match holders.find(|holder| holder.keeps(&table.table.database, table.dead_at_ms)) {
            Some(holder) => Cause::VacuumHeldBack(self.share, table, holder),
            None => Cause::DeadRows(self.share, table),
        })
    }

    /// Whether the sequential scans of the table are enough for this statement's calls and time.
    fn fits_scans(&self, table: &TableFigures, rows_per_ms: u64) -> bool {
        let are_long = table.rows >= INDEXED_ROWS && table.rows_read >= table.scans * 1_000;
        are_long && table.rows_read >= rows_per_ms * self.busy_ms && table.scans * 10 >= self.calls
    }

    fn find_foreign_key(&self) -> Option<Cause<'a>> {
        let tables = self.record.summary.tables.iter().filter(|it| it.table.database == self.share.database);
        tables.filter(|table| self.fits_scans(table, LEAST_ROWS_PER_MS)).find_map(|table| {
            let key = table.layout.foreign_keys.iter().find(|key| self.shape.deletes_from(&key.parent))?;
            Some(Cause::Scans(self.share, table, Some(MissingIndex::ForeignKey(key))))
        })
    }

    /// Many tables have stale statistics and good plans, so the counters must also show the work of a bad plan.
    fn find_stale_statistics(&self, spills: bool) -> Option<Cause<'a>> {
        let table = self.tables.iter().copied().filter(|it| it.stale_rows > 0).max_by_key(|it| it.stale_rows)?;
        let all_rows: u64 = self.tables.iter().map(|it| it.rows_returned() + it.lookups).sum();
        let leads = |it: &TableFigures| (it.rows_returned() + it.lookups) * 2 >= all_rows;
        let joins = self.shape.joins() || self.tables.len() > 1;
        let repeats = |it: &&TableFigures| leads(it) && it.scans + it.lookups >= REPEATED_SCANS * self.calls;
        // A nested loop over rows in memory reads hardly anything.
        let loops_in_memory = !spills && all_rows > 0 && all_rows < LEAST_ROWS_PER_MS * self.busy_ms;
        let picks_few = (self.shape.has("and") || self.shape.has("limit")) && !self.shape.has("group by");
        let has_wrong_index =
            picks_few && !spills && leads(table) && table.rows_fetched >= MANY_FETCHED_ROWS * self.calls;
        let is_bad = joins && (self.tables.iter().any(repeats) || loops_in_memory) || has_wrong_index;
        (self.is_long() && is_bad).then_some(Cause::StaleStatistics(self.share, table))
    }

    fn searches_by_index(&self, table: &TableFigures) -> bool {
        table.layout.indexed.iter().any(|column| self.shape.uses(table, column, Usage::Searched))
    }

    fn find_scans(&self, table: &'a TableFigures) -> Option<Cause<'a>> {
        if self.searches_by_index(table) && table.lookups * 2 >= self.calls {
            return None;
        }
        if let Some(column) = self.find_unindexed(table).filter(|_| self.fits_scans(table, LEAST_ROWS_PER_MS)) {
            return Some(Cause::Scans(self.share, table, Some(MissingIndex::Column(column))));
        }
        let reads_it_whole = |other: &Share| {
            let shape = Shape::new(&other.name);
            other.database == self.share.database && shape.reaches(table) && shape.takes_all_rows()
        };
        let is_of_another = !reads_it_whole(self.share) && self.record.summary.statements.iter().any(reads_it_whole);
        let is_large = table.rows >= LARGE_ROWS && table.is_often();
        let is_its_own = self.is_long() && !is_of_another && self.fits_scans(table, USUAL_ROWS_PER_MS);
        (is_large && is_its_own).then_some(Cause::Scans(self.share, table, None))
    }

    /// A range may take most rows of a table, and so may a join, unless it begins with a few rows of another table.
    fn find_unindexed(&self, table: &'a TableFigures) -> Option<&'a str> {
        let begins_small = self.tables.iter().any(|other| other.table != table.table && self.searches_by_index(other));
        let has_own_order = !self.shape.has("group by") && !self.shape.has("distinct") && !self.shape.has("over");
        let usages = [(Usage::Searched, true), (Usage::Joined, begins_small), (Usage::First, has_own_order)];
        usages.into_iter().filter(|(_, applies)| *applies).find_map(|(usage, _)| {
            table.layout.unindexed.iter().map(String::as_str).find(|column| self.shape.uses(table, column, usage))
        })
    }

    /// The rows of this table that clients can have received. Other rows could match the calls of a loop only by chance.
    fn count_listed_rows(&self, table: &TableFigures) -> u64 {
        let seen = self.record.summary.list_seen_statements(&table.table.database);
        let is_condensed = seen.map(|it| Shape::new(&it.name)).any(|it| it.reaches(table) && it.condenses_rows());
        let are_scans_lists = !is_condensed && table.rows_read <= SCANNED_LIST_ROWS * table.scans;
        if are_scans_lists { table.rows_returned() } else { table.rows_fetched }
    }

    /// Many clients that each ask for one row are healthy. A loop shows in the counters: the statement runs once for each row that a
    /// much rarer one has read, or many times in each transaction.
    pub(super) fn find_small_calls(&self, is_crowd: bool) -> Option<Cause<'a>> {
        let (summary, count_calls) = (&self.record.summary, |it: &TableFigures| it.lookups + it.scans);
        let [table] = self.tables[..] else { return None };
        let (calls, shape) = (count_calls(table), &self.shape);
        let asks_for_one = shape.names(table) && shape.has("= ?") && !shape.joins() && !shape.has("in (");
        let is_list = |list: &TableFigures| {
            let has_as_many_rows = (calls * 7..=calls * 13).contains(&(self.count_listed_rows(list) * 10));
            list.table.database == table.table.database
                && has_as_many_rows
                && count_calls(list) * CALLS_IN_A_LOOP <= calls
        };
        let is_in_transactions = is_crowd && summary.counters?.transactions * CALLS_IN_A_LOOP <= calls;
        let rate = calls * 1_000 / self.record.ms();
        let is_loop = is_in_transactions || summary.tables.iter().any(is_list);
        (asks_for_one && is_loop && rate >= LEAST_CALLS_PER_SECOND).then_some(Cause::SmallCalls(self.share, rate))
    }
}
