//! Groups the lines of the list by their transactions, and tells which transactions have done the same kind of thing. Pure.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use super::loss::{Kind, Loss};
use crate::entry_id::{EntryId, Position};

/// One kind of change of one table. All partitions of a table count as that table.
pub(super) type Change = (Option<i64>, Kind);

/// The changes that a transaction's own statements have made, without those that follow from them through foreign keys.
pub(super) type Shape = BTreeSet<Change>;

/// One committed transaction.
pub(super) struct Commit<'a> {
    pub id: EntryId,
    pub time: Timestamp,
    pub losses: Vec<&'a Loss>,
    /// How many rows it has deleted or updated.
    pub rows: BTreeMap<Change, i64>,
    pub shape: Shape,
}

impl<'a> Commit<'a> {
    /// The transactions of one database in their order. The sums of runs are left out.
    pub(super) fn group(losses: impl IntoIterator<Item = &'a Loss>) -> Vec<Self> {
        let mut groups = BTreeMap::<Position, Vec<&Loss>>::new();
        for loss in losses.into_iter().filter(|loss| loss.run.is_none()) {
            groups.entry(loss.position()).or_default().push(loss);
        }
        groups.into_values().filter_map(Self::new).collect()
    }

    fn new(losses: Vec<&'a Loss>) -> Option<Self> {
        let first = *losses.first()?;
        let mut rows = BTreeMap::new();
        for loss in losses.iter().filter(|loss| loss.has_changed_old_rows()) {
            *rows.entry(find_change(loss)).or_default() += loss.rows.unwrap_or_default();
        }
        let is_cascade = |loss: &Loss| {
            let causes = match loss.kind {
                Kind::Deleted => &loss.family.parents,
                Kind::Updated => &loss.family.nulling_parents,
                _ => return false,
            };
            causes.iter().any(|parent| rows.contains_key(&(Some(*parent), Kind::Deleted)))
        };
        let shape = losses.iter().filter(|loss| !is_cascade(loss)).map(|loss| find_change(loss)).collect();
        Some(Self { id: first.id.first, time: first.time, losses, rows, shape })
    }

    pub(super) fn position(&self) -> Position {
        self.id.position
    }

    /// The rows that its own statements have deleted, without those of cascades.
    pub(super) fn count_own_rows(&self) -> i64 {
        self.shape.iter().filter(|(_, kind)| *kind == Kind::Deleted).filter_map(|change| self.rows.get(change)).sum()
    }

    pub(super) fn deletes(&self) -> bool {
        self.rows.keys().any(|(_, kind)| *kind == Kind::Deleted)
    }
}

fn find_change(loss: &Loss) -> Change {
    (loss.family.root.or(loss.file), loss.kind.clone())
}

/// Whether the shape has nothing but deletes.
pub(super) fn only_deletes<'a>(mut shape: impl Iterator<Item = &'a Change>) -> bool {
    shape.all(|(_, kind)| *kind == Kind::Deleted)
}

/// The time between each two consecutive transactions.
pub(super) fn list_pauses<'a>(commits: impl IntoIterator<Item = &'a Commit<'a>>) -> Vec<SignedDuration> {
    let times: Vec<Timestamp> = commits.into_iter().map(|commit| commit.time).collect();
    times.windows(2).map(|pair| pair[1].duration_since(pair[0]).abs()).collect()
}

/// The default value for an empty list.
pub(super) fn find_median<T: Ord + Copy + Default>(mut values: Vec<T>) -> T {
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or_default()
}
