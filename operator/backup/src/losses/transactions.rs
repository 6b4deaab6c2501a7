//! Notes what the open transactions have done, and decides at a commit which of it is a loss. Rows are counted and never kept.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use pgherd_core::postgres::lsn::Lsn;

use super::{
    LossKind,
    catalog::RelationChange,
    commit::Ending,
    rows::{Relation, RelationKind},
};
use crate::wal::RelationFile;

/// The first part of each key is the transaction. A subtransaction has its own number, because it can be rolled back alone.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions {
    rows: BTreeMap<(u32, RelationFile, LossKind), u64>,
    changes: BTreeMap<(u32, Lsn), RelationChange>,
    /// The last record before `PREPARE TRANSACTION`.
    unprepared_until: HashMap<u32, Lsn>,
}

/// What a transaction and its subtransactions have done.
#[derive(Debug, Default)]
pub(super) struct Work {
    pub(super) rows: BTreeMap<(RelationFile, LossKind), u64>,
    changes: BTreeMap<Lsn, RelationChange>,
    pub(super) unprepared_until: Option<Lsn>,
}

/// A table that a commit drops or truncates.
#[derive(Debug)]
pub(super) struct LostTable<'a> {
    pub(super) database: u32,
    pub(super) kind: LossKind,
    /// As it was before the transaction. None if its row is unknown.
    pub(super) table: Option<&'a Relation>,
}

impl OpenTransactions {
    pub(super) fn count_row(&mut self, transaction: u32, file: RelationFile, kind: LossKind) {
        *self.rows.entry((transaction, file, kind)).or_default() += 1;
    }

    pub(super) fn note_change(&mut self, transaction: u32, at: Lsn, change: RelationChange) {
        self.changes.insert((transaction, at), change);
    }

    pub(super) fn note_prepared(&mut self, transaction: u32, previous: Lsn) {
        self.unprepared_until.insert(transaction, previous);
    }

    /// Forgets a transaction that has ended, and returns its work.
    pub(super) fn remove(&mut self, ending: &Ending) -> Work {
        let mut work = Work { unprepared_until: self.unprepared_until.remove(&ending.transaction), ..Work::default() };
        for &id in ending.subtransactions.iter().chain([&ending.transaction]) {
            let [first, last] = [0, u32::MAX].map(|bound| RelationFile { database: bound, number: bound });
            let counted = (id, first, LossKind::Deleted)..=(id, last, LossKind::Updated);
            for ((_, file, kind), count) in self.rows.extract_if(counted, |_, _| true) {
                *work.rows.entry((file, kind)).or_default() += count;
            }
            let changes = self.changes.extract_if((id, Lsn::ZERO)..=(id, Lsn(u64::MAX)), |_, _| true);
            work.changes.extend(changes.map(|((_, at), change)| (at, change)));
        }
        work
    }
}

impl Work {
    /// The commit says what is gone, and the changes of `pg_class` say what that was.
    pub(super) fn decide_lost_tables(&self, commit: &Ending) -> Vec<LostTable<'_>> {
        // None for a relation that this transaction has created, which no recovery can show.
        let mut originals: BTreeMap<(u32, u32), Option<&Relation>> = BTreeMap::new();
        for RelationChange { database, before, after } in self.changes.values() {
            if let Some(relation) = before.as_ref().or(after.as_ref()) {
                originals.entry((*database, relation.oid)).or_insert(before.as_ref());
            }
        }
        let unknown = commit.dropped_relations.iter().filter(|key| !originals.contains_key(*key));
        let unknown: BTreeSet<u32> = unknown.map(|(database, _)| *database).collect();
        let mut lost: Vec<_> =
            unknown.into_iter().map(|database| LostTable { database, kind: LossKind::Dropped, table: None }).collect();
        let truncated = self.find_truncated(commit);
        for (key @ (database, _), table) in originals {
            let kind = match table {
                Some(table) if table.kind != RelationKind::Table => continue,
                Some(_) if commit.dropped_relations.contains(&key) => LossKind::Dropped,
                Some(_) if truncated.contains(&key) => LossKind::Truncated,
                _ => continue,
            };
            lost.push(LostTable { database, kind, table });
        }
        lost
    }

    /// `TRUNCATE` gives a table a new file. A rewrite and a move to another tablespace do that too, but they keep the rows.
    fn find_truncated(&self, commit: &Ending) -> BTreeSet<(u32, u32)> {
        let (mut replaced, mut rewritten) = (BTreeMap::new(), BTreeSet::new());
        for RelationChange { database, before, after } in self.changes.values() {
            let Some(before) = before else { continue };
            let file = RelationFile { database: *database, number: before.file };
            match after {
                None if before.kind == RelationKind::Rewrite => _ = rewritten.insert(file),
                Some(after) if after.file != before.file && after.tablespace == before.tablespace => {
                    replaced.insert(file, before.oid);
                }
                _ => {}
            }
        }
        replaced.retain(|file, _| commit.deleted_files.contains(file) && !rewritten.contains(file));
        replaced.into_iter().map(|(file, oid)| (file.database, oid)).collect()
    }
}
