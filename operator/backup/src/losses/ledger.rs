//! Keeps the losses of the committed transactions, and decides which of them are reported. Pure.

use std::collections::HashMap;

use jiff::Timestamp;
use pgherd_core::postgres::lsn::Lsn;

use super::{
    Loss, LossKind, Surroundings, Wanted,
    bursts::Bursts,
    catalog::Catalogs,
    commit::Ending,
    marks::Extent,
    runs::Runs,
    surroundings::Observer,
    work::{SchemaChange, Work},
};
use crate::wal::RelationFile;

#[derive(Debug)]
pub(super) struct Ledger {
    wanted: Wanted,
    losses: Vec<Loss>,
    bursts: Bursts,
    runs: Runs,
    /// Where the last transaction that wrote to each file has committed.
    last_writes: HashMap<RelationFile, Lsn>,
    /// For each position that an undo has marked, what the last such mark says.
    undone: HashMap<Lsn, Extent>,
    /// None unless the neighbours are wanted.
    pub(super) observer: Option<Observer>,
}

impl Ledger {
    pub(super) fn new(wanted: Wanted) -> Self {
        let accident = wanted.include.map(|first| first..=wanted.include_until.unwrap_or(first));
        Self {
            wanted,
            observer: accident.filter(|_| wanted.with_neighbours).map(Observer::new),
            losses: Vec::new(),
            bursts: Bursts::default(),
            runs: Runs::new(wanted.min_rows),
            last_writes: HashMap::new(),
            undone: HashMap::new(),
        }
    }

    pub(super) fn note_commit(&mut self, commit: &Ending, mut work: Work, time: Timestamp, catalogs: &Catalogs) {
        if time < self.wanted.since {
            return;
        }
        work.rows.retain(|file, _| catalogs.may_be_table(*file));
        let marks = work.list_undo_marks();
        // What an undo changes is no new accident, and what follows it does not belong to an earlier one.
        if marks.is_empty() {
            self.note_losses(commit, &work, time, catalogs);
        } else if let Some(observer) = &mut self.observer {
            observer.note_undo(commit);
        }
        for mark in marks {
            match mark.extent {
                Extent::TakenBack => self.undone.remove(&mark.lsn),
                extent => self.undone.insert(mark.lsn, extent),
            };
            self.bursts.end(mark.database);
            self.runs.end(mark.database);
        }
        self.bursts.note_time(commit, time);
        self.note_writes(commit, &work);
    }

    /// The losses in the order of their commits.
    pub(super) fn finish(self) -> (Vec<Loss>, Option<Surroundings>) {
        let (neighbours, surroundings) = self.observer.and_then(Observer::finish).unzip();
        let mut losses = self.losses;
        losses.extend(neighbours.into_iter().flatten());
        losses.extend(self.runs.finish());
        losses.sort_by_key(|loss| loss.commit_lsn);
        for loss in &mut losses {
            // A mark in the WAL can name a burst instead of its transactions.
            let first = self.undone.get(&loss.lsn).or(loss.burst_lsn.and_then(|lsn| self.undone.get(&lsn)));
            let last = loss.run.map_or(first, |run| self.undone.get(&run.last_lsn));
            loss.is_undone = (first, last) == (Some(&Extent::Whole), Some(&Extent::Whole));
            loss.is_partly_undone = !loss.is_undone && first.or(last).is_some();
        }
        (losses, surroundings)
    }

    /// A recovery that stops at the record before the commit rolls the transaction back, and has all commits before it.
    fn note_losses(&mut self, commit: &Ending, work: &Work, time: Timestamp, catalogs: &Catalogs) {
        let Wanted { reachable_from, min_rows, include, with_spans, .. } = self.wanted;
        // A prepared transaction would survive the recovery with its locks.
        let lsn = work.unprepared_until.filter(|lsn| *lsn >= reachable_from).unwrap_or(commit.previous);
        let mut found = work.decide_lost_tables(commit, lsn, time);
        let rows = work.decide_lost_rows(&found, lsn, time);
        let change = work.find_schema_change(found.iter().any(|loss| loss.kind == LossKind::Dropped));
        let change = change.filter(|change| change.before_drop.unwrap_or(lsn) >= reachable_from);
        let burst = change.filter(|change| self.bursts.admit(*change, commit.transaction, time));
        let row_count: u64 = rows.iter().filter_map(|loss| loss.rows).sum();
        // Applications empty their unlogged tables all the time, so these are only named beside another loss.
        let is_large = found.iter().any(|loss| !loss.is_unlogged) || row_count >= min_rows;
        let deletes = || rows.iter().filter(|loss| loss.kind == LossKind::Deleted && lsn >= reachable_from);
        if with_spans && !is_large && burst.is_none() {
            deletes().for_each(|loss| self.runs.note_delete(loss, commit.begin));
        }
        let is_listed = is_large
            || include == Some(lsn)
            || with_spans && burst.is_some()
            || deletes().next().is_some_and(|loss| self.wants_small_delete(loss));
        let is_neighbour = !is_listed && self.observer.is_some() && row_count > 0 && lsn >= reachable_from;
        found.retain(|_| is_large);
        if is_listed || is_neighbour {
            found.extend(rows);
            if with_spans {
                found.extend(work.decide_added_rows(commit, lsn, time));
                found.extend(change.map(|change| describe_change(change, work, lsn, time)));
            }
        }
        let neighbour = is_neighbour.then(|| self.locate(found.drain(..), commit, work));
        if let Some(observer) = &mut self.observer {
            observer.note_commit(lsn, time, work, burst.is_some());
            if let Some(losses) = neighbour {
                observer.offer(lsn, time, row_count, losses);
            }
        }
        let databases = commit.dropped_databases.iter().map(|&database| {
            Loss::new(catalogs.find_intact_until(database).unwrap_or(lsn), time, LossKind::DatabaseDropped, database)
        });
        let first_new = self.losses.len();
        let listed = self.locate(databases.chain(found).filter(|loss| loss.lsn >= reachable_from), commit, work);
        self.losses.extend(listed);
        if let Some(change) = burst {
            self.bursts.label(change.database, &mut self.losses, first_new);
        }
    }

    fn wants_small_delete(&mut self, loss: &Loss) -> bool {
        let range = self.wanted.include.zip(self.wanted.include_until);
        range.is_some_and(|(first, last)| (first..=last).contains(&loss.lsn))
            || self.wanted.with_spans && self.bursts.admit_neighbour(loss.database_oid, loss.time)
    }

    /// Adds the positions of the commit, and of the write before it.
    fn locate(&self, losses: impl Iterator<Item = Loss>, commit: &Ending, work: &Work) -> Vec<Loss> {
        // A table had the first of its files before the transaction.
        let mut files = HashMap::new();
        for (oid, file) in work.list_table_files() {
            files.entry(oid).or_insert(file);
        }
        let locate = |loss: Loss| {
            let file = loss.file.map(|number| RelationFile { database: loss.database_oid, number });
            let file = file.or_else(|| files.get(&loss.table_oid?).copied());
            let previous_write_lsn = file.and_then(|file| self.last_writes.get(&file).copied());
            Loss { commit_lsn: commit.begin, previous_write_lsn, ..loss }
        };
        losses.map(locate).collect()
    }

    /// A table that gets a new file keeps the position of its last write.
    fn note_writes(&mut self, commit: &Ending, work: &Work) {
        let mut inherited = HashMap::new();
        for (oid, file) in work.list_table_files() {
            if let Some(written) = *inherited.entry(oid).or_insert(self.last_writes.get(&file).copied()) {
                self.last_writes.insert(file, written);
            }
        }
        self.last_writes.extend(work.rows.keys().map(|file| (*file, commit.begin)));
        for file in &commit.deleted_files {
            self.last_writes.remove(file);
        }
    }
}

fn describe_change(change: SchemaChange, work: &Work, lsn: Lsn, time: Timestamp) -> Loss {
    let kind = if change.before_drop.is_some() { LossKind::ObjectDropped } else { LossKind::ObjectCreated };
    Loss {
        transactions: work.defining_transactions.iter().copied().collect(),
        ..Loss::new(lsn, time, kind, change.database)
    }
}
