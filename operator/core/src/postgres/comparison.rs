//! Decides whether a table is equal on two servers while one of them takes writes and the other one follows.
//!
//! The rows are put into groups by a hash of their key, and each server sums up the hashes of each group's rows. A group that is equal
//! once is done. For the others, the servers are read in turn: leader, follower, leader, follower. If no row of a group was written on
//! either server between its two reads, then both had the same changes, and different sums prove a difference.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// No read has more than two to the power of this many groups, which bounds the memory.
const GROUP_BITS: u32 = 16;
/// A table is read this often at most.
const ROUNDS: u32 = 8;

/// What is known about one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableVerdict {
    /// Both servers have the same rows.
    Equal,
    /// A row or a column differs.
    Differs,
    /// Some rows changed too quickly to tell, and all others are equal.
    Changing,
    /// It could not be read.
    Unchecked,
}

/// A line that `pgherd compare-migration` prints for the plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names of the fields say what they hold")]
pub enum ComparisonLine {
    /// The comparison of a table begins.
    Reading { database: String, table: String, number: usize, total: usize },
    /// It has ended.
    Table(ComparedTable),
    /// The objects and grants of one database that differ. Only `--schemas` prints this line.
    Schema { database: String, differences: Vec<String> },
    /// The databases of the source that have tables and are not copied. Only `--schemas` prints this line.
    LeftBehind { databases: Vec<String> },
}

/// The result for one table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names of the fields say what they hold")]
pub struct ComparedTable {
    pub database: String,
    pub table: String,
    pub result: TableVerdict,
    pub message: String,
}

/// The rows of one group on one server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// Their number.
    pub rows: i64,
    /// The sum of the hashes of their values.
    pub values: i64,
    /// The sum of the hashes of the transactions that wrote them.
    pub versions: i64,
}

/// The groups that one server has, by the last bits of their keys' hashes.
pub type Groups = BTreeMap<i64, Group>;

/// Which rows the next round reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// A row is read if these bits of its key's hash are among `groups`.
    pub mask: i64,
    /// The groups that were not yet equal.
    pub groups: Vec<i64>,
    /// These bits of the hash are the row's group in the answer.
    pub group_mask: i64,
}

/// The comparison of one table.
#[derive(Debug)]
pub struct Comparison {
    /// What to read next.
    pub selection: Selection,
    rounds: u32,
    before: BTreeMap<i64, [Group; 2]>,
}

impl Default for Comparison {
    fn default() -> Self {
        Self {
            selection: Selection { mask: 0, groups: vec![0], group_mask: (1 << GROUP_BITS) - 1 },
            rounds: 0,
            before: BTreeMap::new(),
        }
    }
}

impl Comparison {
    /// Whether the follower must have all that the leader's read has seen. The first round proves no difference, so it need not wait.
    #[must_use]
    pub fn needs_order(&self) -> bool {
        self.rounds > 0
    }

    /// Takes in one read of both servers. None if it needs another one.
    pub fn add_round(&mut self, leader: &Groups, follower: &Groups) -> Option<TableVerdict> {
        let all: BTreeSet<i64> = leader.keys().chain(follower.keys()).copied().collect();
        let pairs = all
            .into_iter()
            .map(|key| (key, [leader, follower].map(|side| side.get(&key).copied().unwrap_or_default())));
        let open: BTreeMap<i64, [Group; 2]> =
            pairs.filter(|(_, [a, b])| (a.rows, a.values) != (b.rows, b.values)).collect();
        if open.is_empty() {
            return Some(TableVerdict::Equal);
        }
        if open.iter().any(|(key, pair)| self.before.get(key) == Some(pair)) {
            return Some(TableVerdict::Differs);
        }
        (self.selection.mask, self.selection.groups) = (self.selection.group_mask, open.keys().copied().collect());
        if self.needs_order() {
            self.before = open;
        } else {
            // Smaller groups keep a wrong row apart from its busy neighbours.
            self.selection.group_mask = (1 << (2 * GROUP_BITS - open.len().next_power_of_two().ilog2())) - 1;
        }
        self.rounds += 1;
        (self.rounds >= ROUNDS).then_some(TableVerdict::Changing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `read` gives the value and the version of the only row in each round, for the leader and the follower.
    fn decide(read: impl Fn(i64) -> [(i64, i64); 2]) -> Option<TableVerdict> {
        let mut comparison = Comparison::default();
        (0..20).find_map(|round| {
            let [leader, follower] =
                read(round).map(|(values, versions)| Groups::from([(7, Group { rows: 1, values, versions })]));
            comparison.add_round(&leader, &follower)
        })
    }

    #[test]
    fn only_a_row_that_nobody_writes_proves_a_difference() {
        assert_eq!(decide(|_| [(1, 5), (1, 9)]), Some(TableVerdict::Equal));
        assert_eq!(decide(|_| [(1, 5), (2, 9)]), Some(TableVerdict::Differs));
        assert_eq!(decide(|round| [(1, round), (2, round)]), Some(TableVerdict::Changing));
        assert_eq!(decide(|round| [(1, 5), if round < 2 { (2, 9) } else { (1, 10) }]), Some(TableVerdict::Equal));
    }
}
