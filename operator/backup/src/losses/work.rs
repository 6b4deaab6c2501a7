//! Decides what a committed transaction has lost. Pure.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use pgherd_core::postgres::lsn::Lsn;

use super::{
    Loss, LossKind,
    catalog::RelationChange,
    commit::Ending,
    marks::UndoMark,
    places::{Ctid, RowChange},
    rows::{Relation, RelationKind},
};
use crate::wal::RelationFile;

/// The places of so many deleted rows, and of as many updated rows, are kept for each transaction and file.
const MOST_PLACES: usize = 200;

/// What one transaction or subtransaction did to the rows in one file.
#[derive(Debug, Default)]
pub(super) struct RowCounts {
    pub(super) inserted: u64,
    pub(super) deleted: u64,
    pub(super) updated: u64,
    /// An update moved these rows to another partition.
    pub(super) moved: u64,
    /// It may have deleted a row that was inserted after the accident.
    pub(super) ends_new_row: bool,
    deleted_places: Vec<Ctid>,
    updated_places: Vec<Ctid>,
}

impl RowCounts {
    pub(super) fn note_place(&mut self, change: &RowChange) {
        let (places, place) = match change {
            RowChange::Insert(_) => return,
            RowChange::Delete(place) => (&mut self.deleted_places, place),
            RowChange::Update { old, .. } => (&mut self.updated_places, old),
        };
        if places.len() < MOST_PLACES {
            places.push(*place);
        }
    }
}

/// Something that a transaction does besides changing the rows of tables.
#[derive(Debug)]
pub(super) enum Action {
    ChangeRelation(Box<RelationChange>),
    /// `TRUNCATE` empties a file in place if the same transaction has created that file.
    EmptyFile(RelationFile),
    /// A row of `pg_depend` is inserted. Nearly every kind of object has such rows.
    CreateObject {
        database: u32,
    },
    /// A row of `pg_depend` is deleted, right after the record at `previous`.
    DropObject {
        database: u32,
        previous: Lsn,
    },
    /// A row of `pg_attribute` is marked as dropped, right after the record at `previous`.
    DropColumn {
        database: u32,
        previous: Lsn,
    },
    Undo(UndoMark),
}

/// A transaction has created or dropped permanent objects.
#[derive(Clone, Copy, Debug)]
pub(super) struct SchemaChange {
    pub(super) database: u32,
    /// The position before its last drop, if it has destroyed something. Replacing a default or rewriting a table destroys nothing.
    pub(super) before_drop: Option<Lsn>,
}

/// What a transaction and its subtransactions have done.
#[derive(Debug, Default)]
pub(super) struct Work {
    /// The counts of each transaction or subtransaction that wrote to the file.
    pub(super) rows: BTreeMap<RelationFile, Vec<(u32, RowCounts)>>,
    pub(super) actions: BTreeMap<Lsn, Action>,
    pub(super) dropping_transactions: BTreeSet<u32>,
    /// The transaction and those of its subtransactions that have any action.
    pub(super) defining_transactions: BTreeSet<u32>,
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
            let is_wanted = |table: &&Relation| match table.kind {
                RelationKind::Table => true,
                RelationKind::Unlogged => !commit.dropped_relations.contains(&key),
                _ => false,
            };
            let Some(table) = table.filter(is_wanted) else { continue };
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
                is_unlogged: table.kind == RelationKind::Unlogged,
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
                places: list_places(writers, kind, rows),
                moved_rows: if kind == LossKind::Updated { moved } else { 0 },
                ..Loss::new(lsn, time, kind, file.database)
            }));
        }
        lost
    }

    /// The inserted rows, in tables that existed before the transaction and still exist after it.
    pub(super) fn decide_added_rows(&self, commit: &Ending, lsn: Lsn, time: Timestamp) -> Vec<Loss> {
        let originals = self.find_originals();
        let is_new = |(oid, file): &(u32, RelationFile)| originals.get(&(file.database, *oid)) == Some(&None);
        let new: BTreeSet<RelationFile> = self.list_table_files().filter(is_new).map(|(_, file)| file).collect();
        let lasting =
            self.rows.iter().filter(|(file, _)| !new.contains(*file) && !commit.deleted_files.contains(*file));
        let added = lasting.map(|(file, writers)| Loss {
            file: Some(file.number),
            rows: Some(writers.iter().map(|(_, counts)| counts.inserted).sum()),
            transactions: writers.iter().map(|(transaction, _)| *transaction).collect(),
            ..Loss::new(lsn, time, LossKind::Inserted, file.database)
        });
        added.filter(|loss| loss.rows != Some(0)).collect()
    }

    /// A transaction that uses temporary tables changes the catalogs too, so it counts only if it `has_dropped_table`.
    pub(super) fn find_schema_change(&self, has_dropped_table: bool) -> Option<SchemaChange> {
        let (mut found, mut last_drop, mut creates, mut drops_column) = (None, None, false, false);
        for action in self.actions.values() {
            match *action {
                Action::CreateObject { database } => (found, creates) = (Some(database), true),
                Action::DropObject { database, previous } => (found, last_drop) = (Some(database), Some(previous)),
                Action::DropColumn { database, previous } => {
                    (found, last_drop, drops_column) = (Some(database), Some(previous), true);
                }
                Action::ChangeRelation(_) | Action::EmptyFile(_) | Action::Undo(_) => {}
            }
        }
        let mut relations = self.list_changes().flat_map(|change| change.before.iter().chain(&change.after));
        if !has_dropped_table && relations.any(|relation| relation.kind == RelationKind::Temporary) {
            return None;
        }
        // A partition with a foreign key gets triggers of its own when it is detached, so that transaction creates objects too.
        let mut updates = self.list_changes().filter_map(|change| change.before.as_ref().zip(change.after.as_ref()));
        let detaches = updates.any(|(before, after)| before.is_partition && !after.is_partition);
        let destroys = has_dropped_table || drops_column || detaches || !creates;
        Some(SchemaChange { database: found?, before_drop: last_drop.filter(|_| destroys) })
    }

    pub(super) fn list_undo_marks(&self) -> Vec<UndoMark> {
        self.actions
            .values()
            .filter_map(|action| if let Action::Undo(mark) = action { Some(*mark) } else { None })
            .collect()
    }

    /// The OIDs of the tables whose definitions the transaction has changed, and that had such a file at some time.
    fn find_tables(&self, is_wanted: impl Fn(&RelationFile) -> bool) -> BTreeSet<u32> {
        self.list_table_files().filter(|(_, file)| is_wanted(file)).map(|(oid, _)| oid).collect()
    }

    fn list_changes(&self) -> impl Iterator<Item = &RelationChange> {
        self.actions.values().filter_map(|action| match action {
            Action::ChangeRelation(change) => Some(&**change),
            _ => None,
        })
    }

    /// The OID and the file of each table before and after each change, the oldest first.
    pub(super) fn list_table_files(&self) -> impl Iterator<Item = (u32, RelationFile)> {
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
        last_files.retain(|_, file| self.rows.get(&*file).into_iter().flatten().any(|(_, counts)| counts.inserted > 0));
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

/// None unless the places of all `rows` are known.
fn list_places(writers: &[(u32, RowCounts)], kind: LossKind, rows: u64) -> Option<Vec<Ctid>> {
    let places = writers.iter().flat_map(|(_, counts)| {
        if kind == LossKind::Deleted { &counts.deleted_places } else { &counts.updated_places }
    });
    let places: Vec<Ctid> = places.copied().take(MOST_PLACES).collect();
    (places.len() as u64 == rows).then_some(places)
}
