//! Groups transactions that drop things in quick succession. `pg_restore --clean` drops keys, indexes and triggers one by one before it
//! drops the first table, so the moment right before a table's drop is too late to get the whole table back.

use std::collections::{HashMap, HashSet};

use jiff::{SignedDuration, Timestamp};
use pgherd_core::postgres::lsn::Lsn;

use super::{Loss, LossKind, work::Work};
use crate::wal::RelationFile;

/// A longer pause between two drops ends a burst.
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_secs(5);

#[derive(Debug)]
struct Burst {
    /// A position before the commit of its first transaction.
    start: Lsn,
    last_time: Timestamp,
    /// Where the losses of the first transaction are in the list. They join the burst only when a later transaction drops a table.
    first_losses: Vec<usize>,
    written_files: HashSet<RelationFile>,
}

/// The burst that is under way in each database.
#[derive(Debug, Default)]
pub(super) struct Bursts(HashMap<u32, Burst>);

impl Bursts {
    /// Notes a commit whose losses begin at `losses[first_new]`, and marks the dropped tables that belong to a burst.
    pub(super) fn note_commit(&mut self, work: &Work, time: Timestamp, losses: &mut [Loss], first_new: usize) {
        self.0.retain(|_, burst| time.duration_since(burst.last_time) <= LONGEST_PAUSE);
        if let Some((database, start)) = work.find_pure_drop() {
            let dropped = (first_new..losses.len()).filter(|&index| losses[index].kind == LossKind::Dropped).collect();
            match self.0.get_mut(&database) {
                Some(burst) => burst.extend(work, time, losses, dropped),
                None => {
                    let burst = Burst { start, last_time: time, first_losses: dropped, written_files: HashSet::new() };
                    self.0.insert(database, burst);
                }
            }
        } else if let Some(database) = work.find_database_of_changed_table() {
            // A recovery to the start of the burst would lack this change.
            self.0.remove(&database);
        }
        for file in work.rows.keys() {
            if let Some(burst) = self.0.get_mut(&file.database) {
                burst.written_files.insert(*file);
            }
        }
    }
}

impl Burst {
    fn extend(&mut self, work: &Work, time: Timestamp, losses: &mut [Loss], dropped: Vec<usize>) {
        self.last_time = time;
        if dropped.is_empty() {
            return;
        }
        let written = work.find_tables(|file| self.written_files.contains(file));
        for index in self.first_losses.drain(..).chain(dropped) {
            let loss = &mut losses[index];
            loss.burst_lsn = Some(self.start);
            loss.is_written_in_burst = loss.table_oid.is_some_and(|oid| written.contains(&oid));
        }
    }
}
