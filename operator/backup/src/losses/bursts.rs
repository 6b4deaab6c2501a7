//! Groups transactions that change definitions in quick succession, from the first one that destroys something. Pure.
//!
//! `pg_restore --clean` drops keys and indexes before it drops the first table, a schema load drops and creates one table after the
//! other, and a migration drops columns first. So the moment right before a table's drop is too late to get everything back.

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};
use pgherd_core::postgres::lsn::Lsn;

use super::{Loss, LossKind, commit::Ending, work::SchemaChange};

/// A longer pause ends a burst, unless its next transaction has waited for a lock.
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_secs(5);
const LONGEST_WAIT: SignedDuration = SignedDuration::from_secs(120);
/// So many small deletes of other transactions are reported for one burst.
const MOST_NEIGHBOURS: usize = 1000;

#[derive(Debug, Default)]
struct Burst {
    /// A position before the commit of its first transaction.
    start: Lsn,
    last_time: Timestamp,
    /// The highest number of any transaction that has committed up to [`LONGEST_PAUSE`] after `last_time`.
    newest_transaction: u32,
    changes: usize,
    destructive_changes: usize,
    has_dropped_table: bool,
    neighbours: usize,
    /// Where its losses are in the list, as long as it is too small to be shown.
    unlabeled: Vec<usize>,
}

/// The burst that is under way in each database.
#[derive(Debug, Default)]
pub(super) struct Bursts(HashMap<u32, Burst>);

impl Bursts {
    /// Returns whether the transaction continues or begins a burst.
    pub(super) fn admit(&mut self, change: SchemaChange, transaction: u32, time: Timestamp) -> bool {
        if !self.0.get(&change.database).is_some_and(|burst| burst.is_continued_by(transaction, time)) {
            let Some(start) = change.before_drop else { return false };
            self.0.insert(change.database, Burst { start, newest_transaction: transaction, ..Burst::default() });
        }
        self.0.entry(change.database).and_modify(|burst| {
            burst.last_time = time;
            burst.changes += 1;
            burst.destructive_changes += usize::from(change.before_drop.is_some());
        });
        true
    }

    /// Returns whether a small delete is to be reported, because it may belong to a burst. Migrations delete their own records so.
    pub(super) fn admit_neighbour(&mut self, database: u32, time: Timestamp) -> bool {
        self.0.get_mut(&database).filter(|burst| burst.is_recent(time)).is_some_and(|burst| {
            burst.neighbours += 1;
            burst.neighbours <= MOST_NEIGHBOURS
        })
    }

    /// Adds the losses of an admitted transaction, which begin at `losses[first_new]`.
    pub(super) fn label(&mut self, database: u32, losses: &mut [Loss], first_new: usize) {
        let Some(burst) = self.0.get_mut(&database) else { return };
        burst.unlabeled.extend(first_new..losses.len());
        burst.has_dropped_table |= losses[first_new..].iter().any(|loss| loss.kind == LossKind::Dropped);
        if burst.has_dropped_table && burst.destructive_changes > 1 {
            for index in burst.unlabeled.drain(..) {
                let loss = &mut losses[index];
                loss.burst_lsn = Some(burst.start);
                loss.is_written_in_burst =
                    loss.kind == LossKind::Dropped && loss.previous_write_lsn > Some(burst.start);
            }
        }
    }

    /// Notes any commit, in any database.
    pub(super) fn note_time(&mut self, commit: &Ending, time: Timestamp) {
        self.0.retain(|_, burst| time.duration_since(burst.last_time) <= LONGEST_WAIT);
        let newest = commit.subtransactions.last().copied().unwrap_or(commit.transaction);
        for burst in self.0.values_mut().filter(|burst| burst.is_recent(time) && burst.count_since(newest) > 0) {
            burst.newest_transaction = newest;
        }
    }

    pub(super) fn end(&mut self, database: u32) {
        self.0.remove(&database);
    }
}

impl Burst {
    fn is_recent(&self, time: Timestamp) -> bool {
        time.duration_since(self.last_time) <= LONGEST_PAUSE
    }

    /// The WAL does not show a wait, but a transaction gets its number before it waits for a lock. So one with a low number has begun
    /// in time. On an idle server the very next number proves nothing, and counts only if a script is already at work.
    fn is_continued_by(&self, transaction: u32, time: Timestamp) -> bool {
        let has_waited = self.count_since(transaction) <= i32::from(self.changes > 1);
        self.is_recent(time) || has_waited && time.duration_since(self.last_time) <= LONGEST_WAIT
    }

    /// The numbers of transactions wrap around.
    fn count_since(&self, transaction: u32) -> i32 {
        transaction.wrapping_sub(self.newest_transaction).cast_signed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each commit has its second, its transaction, and whether it drops a table. Returns the second at which each drop's burst began.
    fn group(commits: &[(u32, u32, bool)]) -> Vec<Option<u64>> {
        let (mut bursts, mut losses) = (Bursts::default(), Vec::new());
        for &(second, transaction, drops) in commits {
            let (lsn, time) = (Lsn(second.into()), Timestamp::from_second(second.into()).unwrap());
            if drops && bursts.admit(SchemaChange { database: 5, before_drop: Some(lsn) }, transaction, time) {
                let first_new = losses.len();
                losses.push(Loss::new(lsn, time, LossKind::Dropped, 5));
                bursts.label(5, &mut losses, first_new);
            }
            bursts.note_time(&Ending { transaction, ..Ending::default() }, time);
        }
        losses.iter().map(|loss| loss.burst_lsn.map(|lsn| lsn.0)).collect()
    }

    #[test]
    fn a_pause_of_more_than_five_seconds_ends_a_burst() {
        assert_eq!(group(&[(1, 10, true), (6, 11, true), (12, 13, true)]), [Some(1), Some(1), None]);
        assert_eq!(group(&[(1, 10, true), (12, 11, true)]), [None, None]);
    }

    #[test]
    fn a_wait_for_a_lock_of_up_to_two_minutes_does_not_end_a_burst() {
        assert_eq!(group(&[(1, 10, true), (2, 12, false), (30, 11, true)]), [Some(1); 2]);
        assert_eq!(group(&[(1, u32::MAX - 1, true), (2, u32::MAX, true), (30, 0, true)]), [Some(1); 3]);
        assert_eq!(group(&[(1, 10, true), (2, 12, false), (130, 11, true)]), [None, None]);
    }
}
