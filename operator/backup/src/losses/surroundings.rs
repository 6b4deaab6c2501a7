//! Keeps the small transactions shortly before, during and after an accident, so that an undo can tell them from the accident. Pure.
//!
//! Their number is limited, because the search often shares a pod's memory with a PostgreSQL that serves.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::RangeInclusive,
};

use jiff::{SignedDuration, Timestamp};
use pgherd_core::postgres::lsn::Lsn;
use serde::Serialize;

use super::{Loss, commit::Ending, places::RowChange, short_lived::NewRows, work::Work};
use crate::wal::RelationFile;

/// Transactions are kept from this long before the accident until this long after it.
const WINDOW: SignedDuration = SignedDuration::from_secs(120);
/// So many tiny transactions, and as many others, are kept on each side of the accident.
const MOST_OUTSIDE: usize = 2_500;
const MOST_INSIDE: usize = 10_000;
/// Transactions with up to so many rows are counted apart, so that a busy application does not push out a batch.
const TINY_ROWS: u64 = 5;

/// What the search knows about the surroundings, besides the transactions themselves.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Surroundings {
    /// Each transaction that deleted or updated rows between these two positions is reported. None stands for no limit.
    pub complete_after_lsn: Option<Lsn>,
    pub complete_before_lsn: Option<Lsn>,
    /// The OID of the database and the file of each table in which rows were inserted and deleted again since the accident.
    pub short_lived_rows: BTreeSet<(u32, u32)>,
}

/// What one small transaction did.
#[derive(Debug)]
struct Neighbour {
    lsn: Lsn,
    time: Timestamp,
    losses: Vec<Loss>,
}

#[derive(Debug)]
pub(super) struct Observer {
    accident: RangeInclusive<Lsn>,
    /// The time of the accident's latest transaction so far. None before the accident.
    last_time: Option<Timestamp>,
    /// The transaction that has just committed is inside the accident's span.
    is_inside: bool,
    /// The arrays have the larger transactions first, and the tiny ones second.
    before: [VecDeque<Neighbour>; 2],
    inside_counts: [usize; 2],
    after_counts: [usize; 2],
    kept: Vec<Loss>,
    new_rows: NewRows,
    found: Surroundings,
}

impl Observer {
    pub(super) fn new(accident: RangeInclusive<Lsn>) -> Self {
        Self {
            accident,
            last_time: None,
            is_inside: false,
            before: Default::default(),
            inside_counts: [0; 2],
            after_counts: [0; 2],
            kept: Vec::new(),
            new_rows: NewRows::default(),
            found: Surroundings::default(),
        }
    }

    /// Returns whether the change may have ended a row that was inserted since the accident.
    pub(super) fn follow_row(&mut self, transaction: u32, file: RelationFile, change: &RowChange) -> bool {
        self.new_rows.follow(transaction, file, change)
    }

    pub(super) fn note_undo(&mut self, commit: &Ending) {
        self.new_rows.forget(commit);
    }

    /// Notes each commit but that of an undo. The id of a burst does not say where it ends, so its transactions extend the span.
    pub(super) fn note_commit(&mut self, lsn: Lsn, time: Timestamp, work: &Work, is_in_burst: bool) {
        if lsn < *self.accident.start() {
            return;
        }
        let is_near = self.is_near(time);
        self.is_inside = self.last_time.is_none() || self.accident.contains(&lsn) || is_in_burst && is_near;
        if self.is_inside {
            self.last_time = Some(time);
        }
        for (file, writers) in &work.rows {
            if writers.iter().any(|(_, counts)| counts.ends_new_row) {
                self.found.short_lived_rows.insert((file.database, file.number));
            }
            if (self.is_inside || is_near) && writers.iter().any(|(_, counts)| counts.deleted > 0) {
                self.new_rows.watch(*file);
            }
        }
        if self.is_inside {
            // A truncate gives the table a new file.
            work.list_table_files().for_each(|(_, file)| self.new_rows.watch(file));
        }
    }

    /// Offers the transaction of the last [`Self::note_commit`], which has deleted or updated so many `rows` and is not listed.
    pub(super) fn offer(&mut self, lsn: Lsn, time: Timestamp, rows: u64, losses: Vec<Loss>) {
        let size = usize::from(rows <= TINY_ROWS);
        if self.last_time.is_none() {
            let before = &mut self.before[size];
            before.push_back(Neighbour { lsn, time, losses });
            while before.len() > MOST_OUTSIDE
                || before.front().is_some_and(|oldest| time.duration_since(oldest.time) > WINDOW)
            {
                let forgotten = before.pop_front().map(|oldest| oldest.lsn);
                self.found.complete_after_lsn = self.found.complete_after_lsn.max(forgotten);
            }
            return;
        }
        let is_wanted = self.is_near(time);
        let (count, limit) = match self.is_inside {
            true => (&mut self.inside_counts[size], MOST_INSIDE),
            false => (&mut self.after_counts[size], MOST_OUTSIDE),
        };
        if is_wanted && *count < limit {
            *count += 1;
            self.kept.extend(losses);
        } else {
            self.found.complete_before_lsn.get_or_insert(lsn);
        }
    }

    /// None if the WAL has not reached the accident.
    pub(super) fn finish(self) -> Option<(Vec<Loss>, Surroundings)> {
        self.last_time?;
        let before = self.before.into_iter().flatten().flat_map(|neighbour| neighbour.losses);
        Some((before.chain(self.kept).collect(), self.found))
    }

    fn is_near(&self, time: Timestamp) -> bool {
        self.last_time.is_some_and(|last| time.duration_since(last) <= WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::losses::LossKind;

    #[test]
    fn a_busy_application_neither_fills_the_memory_nor_pushes_out_a_batch() {
        let mut observer = Observer::new(Lsn(10_000)..=Lsn(10_000));
        for position in 0..20_000 {
            let (lsn, time) = (Lsn(position), Timestamp::UNIX_EPOCH);
            let rows = if [5, 19_000].contains(&position) { 400 } else { 1 };
            observer.note_commit(lsn, time, &Work::default(), false);
            if position != 10_000 {
                let loss = Loss { rows: Some(rows), ..Loss::new(lsn, time, LossKind::Updated, 5) };
                observer.offer(lsn, time, rows, vec![loss]);
            }
        }
        let (kept, found) = observer.finish().unwrap();
        assert_eq!(kept.iter().filter(|loss| loss.rows == Some(400)).count(), 2);
        assert_eq!(kept.len(), 2 * MOST_OUTSIDE + 2);
        assert_eq!((found.complete_after_lsn, found.complete_before_lsn), (Some(Lsn(7_499)), Some(Lsn(12_501))));
    }
}
