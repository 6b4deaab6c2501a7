//! Decides what a committed transaction has lost. Pure.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use pgherd_core::postgres::lsn::Lsn;

use super::{
    Loss, LossKind,
    catalog::RelationChange,
    commit::Ending,
    rows::{Relation, RelationKind},
};
use crate::wal::RelationFile;

/// What one transaction or subtransaction did to the rows in one file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RowCounts {
    pub(super) has_inserted: bool,
    pub(super) deleted: u64,
    pub(super) updated: u64,
    /// An update moved these rows to another partition.
    pub(super) moved: u64,
}

/// Something that a transaction does besides changing the rows of tables.
#[derive(Debug)]
pub(super) enum Action {
    ChangeRelation(Box<RelationChange>),
    /// `TRUNCATE` empties a file in place if the same transaction has created that file.
    EmptyFile(RelationFile),
    /// A row of `pg_depend` is inserted. Nearly every kind of object has such rows.
    CreateObject,
    /// A row of `pg_depend` is deleted, right after the record at `previous`.
    DropObject {
        database: u32,
        previous: Lsn,
    },
    /// The transaction is the undo of the entry or burst with this position.
    Undo(Lsn),
}

/// What a transaction and its subtransactions have done.
#[derive(Debug, Default)]
pub(super) struct Work {
    /// The counts of each transaction or subtransaction that wrote to the file.
    pub(super) rows: BTreeMap<RelationFile, Vec<(u32, RowCounts)>>,
    pub(super) actions: BTreeMap<Lsn, Action>,
    pub(super) dropping_transactions: BTreeSet<u32>,
    pub(super) unprepared_until: Option<Lsn>,
}

impl Work {
    /// The dropped and truncated tables. The commit says what is gone, and the changes of `pg_class` say what that was.
    pub(super) fn decide_lost_tables(&self, commit: &Ending, lsn: Lsn, time: Timestamp) -> Vec<Loss> {
        let originals = self.find_originals();
        let unknown = commit.dropped_relations.iter().filter(|key| !originals.contains_key(*key));
        let unknown: BTreeSet<u32> = unknown.map(|(database, _)| *database).collect();
        let build = |kind, database| Loss {
            transactions: self.dropping_transactions.iter().copied().collect(),
            ..Loss::new(lsn, time, kind, database)
        };
        let mut lost: Vec<_> = unknown.into_iter().map(|database| build(LossKind::Dropped, database)).collect();
        let (truncated, emptied, refilled) = (self.find_truncated(commit), self.find_emptied(), self.find_refilled());
        for (key @ (database, oid), table) in originals {
            let Some(table) = table.filter(|table| table.kind == RelationKind::Table) else { continue };
            let kind = if commit.dropped_relations.contains(&key) {
                LossKind::Dropped
            } else if truncated.contains(&key) || emptied.contains(&oid) {
                LossKind::Truncated
            } else {
                continue;
            };
            lost.push(Loss {
                schema_oid: Some(table.schema),
                table: Some(table.name.clone()),
                table_oid: Some(oid),
                rows: table.rows,
                is_refilled: kind == LossKind::Truncated && refilled.contains(&oid) && !emptied.contains(&oid),
                ..build(kind, database)
            });
        }
        lost
    }

    /// The deleted and updated rows, except in the `lost_tables` and in tables that the transaction has created.
    pub(super) fn decide_lost_rows(&self, lost_tables: &[Loss], lsn: Lsn, time: Timestamp) -> Vec<Loss> {
        let created = self.find_originals().into_iter().filter(|(_, original)| original.is_none());
        let left_out: BTreeSet<u32> =
            created.map(|((_, oid), _)| oid).chain(lost_tables.iter().filter_map(|loss| loss.table_oid)).collect();
        let left_out: BTreeSet<RelationFile> =
            self.list_table_files().filter(|(oid, _)| left_out.contains(oid)).map(|(_, file)| file).collect();
        let mut lost = Vec::new();
        for (file, writers) in self.rows.iter().filter(|(file, _)| !left_out.contains(file)) {
            let sum = |count: fn(&RowCounts) -> u64| writers.iter().map(|(_, counts)| count(counts)).sum::<u64>();
            let (deleted, updated, moved) =
                (sum(|rows| rows.deleted), sum(|rows| rows.updated), sum(|rows| rows.moved));
            let kinds = [(LossKind::Deleted, deleted), (LossKind::Updated, updated + moved)];
            lost.extend(kinds.into_iter().filter(|(_, rows)| *rows > 0).map(|(kind, rows)| Loss {
                file: Some(file.number),
                rows: Some(rows),
                transactions: writers.iter().map(|(transaction, _)| *transaction).collect(),
                has_moved_rows: kind == LossKind::Updated && moved > 0,
                ..Loss::new(lsn, time, kind, file.database)
            }));
        }
        lost
    }

    /// If the transaction drops permanent objects and creates none: its database, and the position before its last drop.
    pub(super) fn find_pure_drop(&self) -> Option<(u32, Lsn)> {
        let is_temporary = |relation: &Relation| relation.kind == RelationKind::Temporary;
        let mut found = None;
        for action in self.actions.values() {
            match action {
                Action::CreateObject => return None,
                Action::ChangeRelation(change) if change.before.as_ref().is_some_and(is_temporary) => return None,
                Action::DropObject { database, previous } => found = Some((*database, *previous)),
                _ => {}
            }
        }
        found
    }

    pub(super) fn find_database_of_changed_table(&self) -> Option<u32> {
        self.list_table_files().next().map(|(_, file)| file.database)
    }

    /// The position of the entry or burst that this transaction undoes.
    pub(super) fn find_undone(&self) -> Option<Lsn> {
        self.actions.values().find_map(|action| if let Action::Undo(lsn) = action { Some(*lsn) } else { None })
    }

    /// The OIDs of the tables whose definitions the transaction has changed, and that had such a file at some time.
    pub(super) fn find_tables(&self, is_wanted: impl Fn(&RelationFile) -> bool) -> BTreeSet<u32> {
        self.list_table_files().filter(|(_, file)| is_wanted(file)).map(|(oid, _)| oid).collect()
    }

    fn list_changes(&self) -> impl Iterator<Item = &RelationChange> {
        self.actions.values().filter_map(|action| match action {
            Action::ChangeRelation(change) => Some(&**change),
            _ => None,
        })
    }

    /// The OID and the file of each table before and after each change, the oldest first.
    fn list_table_files(&self) -> impl Iterator<Item = (u32, RelationFile)> {
        self.list_changes().flat_map(|RelationChange { database, before, after }| {
            let tables = before.iter().chain(after).filter(|relation| relation.kind == RelationKind::Table);
            tables.map(|table| (table.oid, RelationFile { database: *database, number: table.file }))
        })
    }

    /// Each changed relation as it was before the transaction. None if the transaction has created it, so that no recovery can show it.
    fn find_originals(&self) -> BTreeMap<(u32, u32), Option<&Relation>> {
        let mut originals = BTreeMap::new();
        for RelationChange { database, before, after } in self.list_changes() {
            if let Some(relation) = before.as_ref().or(after.as_ref()) {
                originals.entry((*database, relation.oid)).or_insert(before.as_ref());
            }
        }
        originals
    }

    fn find_emptied(&self) -> BTreeSet<u32> {
        let files = self
            .actions
            .values()
            .filter_map(|action| if let Action::EmptyFile(file) = action { Some(file) } else { None });
        let files: BTreeSet<_> = files.collect();
        self.find_tables(|file| files.contains(file))
    }

    /// The tables that got rows in the last file that they had.
    fn find_refilled(&self) -> BTreeSet<u32> {
        let mut last_files = BTreeMap::new();
        last_files.extend(self.list_table_files());
        last_files.retain(|_, file| self.rows.get(&*file).into_iter().flatten().any(|(_, counts)| counts.has_inserted));
        last_files.into_keys().collect()
    }

    /// `TRUNCATE` gives a table a new file. A rewrite and a move to another tablespace do that too, but they keep the rows.
    fn find_truncated(&self, commit: &Ending) -> BTreeSet<(u32, u32)> {
        let (mut replaced, mut rewritten) = (BTreeMap::new(), BTreeSet::new());
        for RelationChange { database, before, after } in self.list_changes() {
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
