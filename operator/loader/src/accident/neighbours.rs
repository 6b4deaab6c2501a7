//! Finds the neighbours of an accident: the other transactions that changed its tables in the same way at about the same time, or
//! that deleted rows meanwhile. Pure.
//!
//! The WAL does not say who made a change. So `similarity` guesses which neighbours are parts of the accident, and the user decides.

mod similarity;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::similarity::Similarity;
use super::{
    commit::{Commit, Shape},
    loss::{Kind, Loss},
};
use crate::{
    entry_id::EntryId,
    words::{count, count_rows},
};

/// Which of an accident's neighbours an undo includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Inclusion {
    /// Those that look like a part of the accident
    Similar,
    /// All of them, including the application's own writes
    All,
}

/// Neighbours that have done the same kind of thing.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    pub transactions: Vec<EntryId>,
    tables: Vec<TableRows>,
    /// They look like a part of the accident, and not like the application's ordinary traffic.
    pub is_similar: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct TableRows {
    table: String,
    kind: Kind,
    rows: i64,
}

pub(super) struct Neighbourhood<'a> {
    /// Each neighbour, and whether it is similar.
    neighbours: Vec<(Commit<'a>, bool)>,
    /// The application keeps deleting rows just as the accident's loop does, so the loop probably has some of its transactions.
    pub hides_traffic: bool,
}

/// What else is known about the chosen transactions.
#[derive(Clone, Copy)]
pub(super) struct Choice {
    pub is_burst: bool,
    /// The user has included the neighbours already, so no smaller last batch is expected.
    pub is_extended: bool,
}

impl<'a> Neighbourhood<'a> {
    pub(super) fn find(list: &'a [Loss], chosen: &[Loss], choice: Choice) -> Self {
        let database = chosen.first().map(|loss| loss.database_oid);
        let own = Commit::group(chosen);
        let mut others = Commit::group(list.iter().filter(|loss| Some(loss.database_oid) == database));
        // A drop or a truncate is an accident of its own.
        let is_about_rows = |loss: &&Loss| loss.has_changed_old_rows() || loss.is_detail();
        others.retain(|other| {
            own.binary_search_by_key(&other.position(), Commit::position).is_err()
                && !other.rows.is_empty()
                && other.losses.iter().all(|loss| is_about_rows(loss) && !loss.is_undone)
        });
        let Some(similarity) = Similarity::new(&own, &others, choice) else {
            return Self { neighbours: Vec::new(), hides_traffic: false };
        };
        let (verdicts, hides_traffic): (Vec<_>, _) =
            (others.iter().map(|other| similarity.judge(other)).collect(), similarity.hides_traffic());
        let neighbours = others.into_iter().zip(verdicts).filter_map(|(other, verdict)| Some((other, verdict?)));
        Self { neighbours: neighbours.collect(), hides_traffic }
    }

    /// A neighbour that an earlier undo has included stays included, even if it looks like ordinary traffic by now.
    pub(super) fn select(&self, inclusion: Inclusion) -> Vec<Loss> {
        let is_included = |(commit, is_similar): &&(Commit<'a>, bool)| {
            *is_similar || inclusion == Inclusion::All || has_had_undo(commit)
        };
        self.neighbours
            .iter()
            .filter(is_included)
            .flat_map(|(commit, _)| commit.losses.iter().copied())
            .cloned()
            .collect()
    }

    /// The similar groups come first, and then the larger ones.
    pub(super) fn summarize(&self) -> Vec<Group> {
        let mut groups = BTreeMap::<(bool, &Shape), Vec<&Commit<'a>>>::new();
        for (commit, is_similar) in self.neighbours.iter().filter(|(commit, _)| !has_had_undo(commit)) {
            groups.entry((*is_similar, &commit.shape)).or_default().push(commit);
        }
        let mut groups: Vec<Group> =
            groups.into_iter().map(|((is_similar, _), commits)| Group::new(&commits, is_similar)).collect();
        groups.sort_by_key(|group| (!group.is_similar, -group.tables.iter().map(|table| table.rows).sum::<i64>()));
        groups
    }
}

fn has_had_undo(commit: &Commit<'_>) -> bool {
    commit.losses.iter().any(|loss| loss.has_had_undo())
}

impl Group {
    fn new(commits: &[&Commit<'_>], is_similar: bool) -> Self {
        let mut sums = BTreeMap::<_, i64>::new();
        for loss in commits.iter().flat_map(|commit| &commit.losses).filter(|loss| loss.has_changed_old_rows()) {
            *sums.entry((loss.name_table(), loss.kind.clone())).or_default() += loss.rows.unwrap_or_default();
        }
        Self {
            transactions: commits.iter().map(|commit| commit.id).collect(),
            tables: sums.into_iter().map(|((table, kind), rows)| TableRows { table, kind, rows }).collect(),
            is_similar,
        }
    }

    pub fn describe_as_left_out(&self) -> String {
        format!("This looks like a part of the accident, and is left out: {}.", self.describe())
    }

    /// Such as `public.users had 400 rows updated in the transaction 1:0/E02858`.
    pub fn describe(&self) -> String {
        let describe = |TableRows { table, kind, rows }: &TableRows| {
            format!("{table} had {} {}", count_rows(*rows), if *kind == Kind::Deleted { "deleted" } else { "updated" })
        };
        let tables: Vec<String> = self.tables.iter().map(describe).collect();
        format!("{} in {}", tables.join(" and "), describe_transactions(&self.transactions))
    }
}

/// Names up to three transactions, or else the first and the last.
pub fn describe_transactions(ids: &[EntryId]) -> String {
    match ids {
        [] => "no transaction".to_owned(),
        [only] => format!("the transaction {only}"),
        [first, last] => format!("the transactions {first} and {last}"),
        [first, second, last] => format!("the transactions {first}, {second} and {last}"),
        [first, .., last] => format!("{} from {first} to {last}", count(ids.len() as i64, "transaction")),
    }
}

#[cfg(test)]
mod tests;
