//! Finds the tables in which a row was inserted after an accident, and was then deleted again. Pure.
//!
//! Such a row leaves no trace in the table. If it had the key of a row that the accident deleted, an undo would bring back a row that
//! somebody has deleted on purpose.

use std::collections::{BTreeSet, HashMap};

use super::{
    commit::Ending,
    places::{Ctid, RowChange},
};
use crate::wal::RelationFile;

/// So many new rows are followed, in all tables together.
const MOST_ROWS: usize = 500_000;

#[derive(Debug, Default)]
pub(super) struct NewRows {
    /// The new rows of each watched file, with the transactions that inserted them. None if they were too many to follow.
    files: HashMap<RelationFile, Option<HashMap<Ctid, u32>>>,
    count: usize,
}

impl NewRows {
    pub(super) fn watch(&mut self, file: RelationFile) {
        self.files.entry(file).or_insert_with(|| Some(HashMap::new()));
    }

    /// Returns whether the change may have deleted a new row, or have taken its key away.
    pub(super) fn follow(&mut self, transaction: u32, file: RelationFile, change: &RowChange) -> bool {
        let Some(watched) = self.files.get_mut(&file) else { return false };
        let Some(rows) = watched else {
            return matches!(change, RowChange::Delete(_) | RowChange::Update { changes_key: true, .. });
        };
        self.count -= rows.len();
        let has_ended = match change {
            RowChange::Insert(places) => {
                rows.extend(places.iter().map(|place| (*place, transaction)));
                false
            }
            // The old place is not forgotten, because the transaction may be rolled back. Its next use overwrites the entry.
            RowChange::Delete(place) => rows.contains_key(place),
            RowChange::Update { old, new, changes_key } => {
                let creator = rows.get(old).copied();
                match if *changes_key { Some(transaction) } else { creator } {
                    Some(creator) => rows.insert(*new, creator),
                    None => rows.remove(new),
                };
                *changes_key && creator.is_some()
            }
        };
        if self.count + rows.len() > MOST_ROWS {
            *watched = None;
        } else {
            self.count += rows.len();
        }
        has_ended
    }

    /// The rows that an undo has inserted are old rows.
    pub(super) fn forget(&mut self, undo: &Ending) {
        let own: BTreeSet<u32> = undo.subtransactions.iter().copied().chain([undo.transaction]).collect();
        for rows in self.files.values_mut().flatten() {
            rows.retain(|_, creator| !own.contains(creator));
        }
        self.count = self.files.values().flatten().map(HashMap::len).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_row_is_followed_through_updates_and_an_old_row_may_use_its_former_place() {
        let (mut rows, file) = (NewRows::default(), RelationFile { database: 5, number: 16_400 });
        let update = |old, new| RowChange::Update { old: Ctid(0, old), new: Ctid(0, new), changes_key: false };
        rows.watch(file);
        for change in [RowChange::Insert(vec![Ctid(0, 5)]), update(5, 6), update(1, 5)] {
            assert!(!rows.follow(700, file, &change));
        }
        let deletes = [2, 5, 6].map(|item| rows.follow(701, file, &RowChange::Delete(Ctid(0, item))));
        assert_eq!(deletes, [false, false, true]);
    }
}
