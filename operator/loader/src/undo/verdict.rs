//! Decides whether the plan for one table can be carried out without harm, and names the damage that it leaves. Pure.

mod sentences;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::sentences::{describe_conflict, describe_left, list_doubts};
use super::record::History;
use crate::{
    error::{Error, Result},
    words::count_rows,
};

/// How the undo finds the rows that the accident has touched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) enum Method {
    /// The table has lost all of its rows.
    Whole,
    /// The copy from before the accident has the accident's marks on them.
    #[default]
    Marks,
    /// They differ between the copies from before and after the accident.
    Difference,
}

/// What the WAL says that the accident did to one table, and how the undo treats it.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Damage {
    /// It was truncated, or dropped and created again.
    pub is_emptied: bool,
    pub deleted: i64,
    pub updated: i64,
    /// So many of the updated rows went to another partition.
    pub moved: i64,
    pub inserted: i64,
    /// Others wrote to it between the accident's transactions. The old rows lack those writes.
    pub is_contested: bool,
    /// Since the accident, rows were inserted into it and deleted again.
    pub had_short_lived_rows: bool,
    pub is_truncated_later: bool,
    pub history: History,
    pub method: Method,
    /// The user has given `--merge`.
    pub merges: bool,
}

impl Damage {
    pub(super) fn has_lost_rows(&self) -> bool {
        self.is_emptied || self.deleted + self.updated > 0
    }

    /// An earlier undo has inserted the missing rows already.
    fn is_repeated(&self) -> bool {
        matches!(self.history, History::Recorded | History::Unrecorded)
    }
}

/// The answer of `compare` in `compare.sql`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TableComparison {
    /// The table has a key, or no rows but those that the accident wrote, or the accident has only deleted rows.
    is_comparable: bool,
    /// The added rows were looked up by their keys, so those that were changed since are found too.
    is_traced: bool,
    /// The rows from before the accident.
    staged: i64,
    /// With two copies: so many keys are only in the first, and so many that the accident wrote are only in the second.
    vanished: i64,
    appeared: i64,
    /// What others wrote between the accident's transactions is told apart row by row.
    #[serde(default)]
    is_separated: bool,
    /// Others have then updated so many rows before the accident deleted them.
    #[serde(default)]
    stale: i64,
    has_natural_key: bool,
    /// So many of the merged rows were written since with just the accident's values.
    rewritten: i64,
    /// An earlier merge has removed so many added rows.
    removed_earlier: i64,
    /// The old rows have these OIDs, and no large object has them now.
    pub dangling_numbers: Vec<i64>,
}

/// What a row of the plan stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
enum State {
    /// The old row is missing.
    Insert,
    /// The row is as the accident left it, and gets its old values.
    Revert,
    /// The row was written since. The columns that still have the accident's values get their old ones.
    Merge,
    /// The row as it is before it is reverted or merged, which is only saved.
    Replaced,
    /// The accident added the row, and nobody has changed it.
    Remove,
    /// The same without a merge, so the row stays.
    Added,
    /// The accident added the row, and somebody has changed it since.
    Adopted,
    /// The row was written or deleted since, and may still have the accident's values.
    Changed,
    /// A column that the accident changed has a third value now, which may have been computed from the wrong one.
    Overwritten,
    /// Somebody else may have written the row during the accident.
    Contested,
    /// The row was deleted or corrected since, so none of the damage is left.
    Settled,
    /// The old row is missing or differs, but an earlier undo without a record may have inserted it.
    Skipped,
}

/// The rows of the plan that have one state and one blocker.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Tally {
    state: State,
    /// Why the state's action is impossible, as a clause.
    blocker: Option<String>,
    /// The blocker is another row with the same key.
    is_taken: bool,
    rows: i64,
    /// Those of the first few rows.
    keys: Vec<String>,
}

/// What an undo does with the rows of one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    pub inserted: i64,
    pub reverted: i64,
    pub removed: i64,
    /// Somebody has changed or deleted these rows since the accident, and what they wrote stays.
    pub changed_since: i64,
}

impl Counts {
    /// The counts as `-o json` prints them.
    pub fn summarize(self, table: &str) -> Value {
        let mut object = json!(self);
        object["table"] = json!(table);
        object
    }
}

#[derive(Debug)]
pub(super) struct PlanVerdict {
    pub counts: Counts,
    pub conflicts: Vec<Conflict>,
    /// Sentences about the other damage that stays.
    pub left: Vec<String>,
    /// Sentences about later writes that the undo may reverse.
    pub doubts: Vec<String>,
    /// So many rows were written since, and get old values in some columns.
    pub merged: i64,
    /// A merge could repair more.
    pub can_merge: bool,
    /// It has rows to save.
    pub saves: bool,
}

/// Rows that have a blocker.
#[derive(Debug)]
pub(super) struct Conflict {
    pub sentence: String,
    pub is_taken: bool,
}

pub(super) fn decide(
    table: &str,
    damage: Damage,
    comparison: &TableComparison,
    tallies: &[Tally],
) -> Result<PlanVerdict> {
    if let Some(why) = find_refusal(table, damage, comparison, tallies) {
        return Err(Error::Refused(why));
    }
    let done = |states: &[State]| sum(tallies, states, |tally| tally.blocker.is_none());
    let counts = Counts {
        inserted: done(&[State::Insert]),
        reverted: done(&[State::Revert, State::Merge]),
        removed: done(&[State::Remove]),
        changed_since: done(&[State::Changed, State::Overwritten, State::Settled]),
    };
    let conflicts: Vec<Conflict> = tallies.iter().filter_map(|tally| describe_conflict(table, tally)).collect();
    let mut left: Vec<String> = tallies.iter().filter_map(|tally| describe_left(table, damage, tally)).collect();
    let untraced = count_untraced(damage, comparison, tallies);
    if untraced > 0 {
        left.push(format!(
            "{table} may still have {} that the accident added, and that were changed or deleted since.",
            count_rows(untraced)
        ));
    }
    match count_surplus(damage, comparison) {
        0 => {}
        ..0 => left.push(format!("The copies don't show all rows of {table} that the accident deleted or added.")),
        rows => left.push(format!(
            "Others deleted {} of {table} during the accident. They can't be told from the accident's, and come back too.",
            count_rows(rows)
        )),
    }
    if damage.is_contested && damage.has_lost_rows() && !comparison.is_separated {
        let effect = match damage.updated {
            0 => "The rows that came back lack those writes.",
            _ => "To revert its updated rows, take this undo back, and undo the transactions one by one.",
        };
        left.push(format!("Others wrote to {table} during the accident. {effect}"));
    }
    if comparison.stale > 0 {
        left.push(format!(
            "Others updated {} of {table} during the accident, which then deleted them. They come back without those updates.",
            count_rows(comparison.stale)
        ));
    }
    let held_back = sum(tallies, &[State::Insert, State::Revert, State::Merge], |tally| tally.blocker.is_some());
    let can_merge = !damage.merges && held_back + untraced + done(&[State::Added, State::Changed]) > 0;
    let to_save =
        held_back + done(&[State::Replaced, State::Remove, State::Changed, State::Overwritten, State::Contested]);
    let merged = done(&[State::Merge]);
    let doubts = list_doubts(table, damage, comparison, counts.inserted, merged);
    Ok(PlanVerdict { counts, conflicts, left, doubts, merged, can_merge, saves: to_save > 0 })
}

fn sum(tallies: &[Tally], states: &[State], is_wanted: impl Fn(&Tally) -> bool) -> i64 {
    tallies.iter().filter(|tally| states.contains(&tally.state) && is_wanted(tally)).map(|tally| tally.rows).sum()
}

fn find_refusal(table: &str, damage: Damage, comparison: &TableComparison, tallies: &[Tally]) -> Option<String> {
    let (missing, added) =
        (sum(tallies, &[State::Insert], |_| true), sum(tallies, &[State::Added, State::Adopted], |_| true));
    let is_marked = damage.method == Method::Marks;
    // The marks are also on rows that the accident has only locked.
    let has_locked_rows =
        is_marked && damage.deleted > 0 && comparison.staged > damage.deleted && !damage.is_repeated();
    Some(if !comparison.is_comparable && comparison.staged > 0 && !(damage.is_repeated() && damage.updated == 0) {
        format!("{table} has no primary key and is not empty, so its old rows can't be matched with the present ones.")
    } else if is_marked && damage.updated > 0 && added > 0 {
        format!(
            "the accident may have changed keys in {table}. Add --merge, which replaces its rows with the old ones."
        )
    } else if has_locked_rows && (missing != damage.deleted || tallies.iter().any(|tally| tally.is_taken)) {
        format!(
            "rows of {table} were changed or deleted since, and one copy can't tell them from those that the accident deleted. Add --merge."
        )
    } else if count_surplus(damage, comparison) > 0
        && comparison.vanished > 0
        && !damage.is_repeated()
        && !damage.merges
    {
        format!(
            "others deleted or changed rows of {table} during the accident, and these can't be told from the accident's. \
             Undo its entries one by one, or add --merge, which brings back those rows too."
        )
    } else if missing > 0 && added > 0 && !damage.merges {
        format!(
            "the accident has also added {} to {table}, which would then have both the old and the new ones. Add --merge, which removes them.",
            count_rows(added)
        )
    } else {
        return None;
    })
}

/// By how many rows the copies show a larger loss than the WAL does.
fn count_surplus(damage: Damage, comparison: &TableComparison) -> i64 {
    match damage.method {
        Method::Difference if !damage.is_emptied => {
            (comparison.vanished - comparison.appeared) - (damage.deleted + damage.moved - damage.inserted)
        }
        Method::Marks => (comparison.staged - damage.deleted).min(0),
        Method::Difference | Method::Whole => 0,
    }
}

/// The added rows of which the undo can't tell whether they still exist.
fn count_untraced(damage: Damage, comparison: &TableComparison, tallies: &[Tally]) -> i64 {
    let added = if damage.method == Method::Difference { comparison.appeared } else { damage.inserted };
    let found = sum(tallies, &[State::Added, State::Remove], |_| true) + comparison.removed_earlier;
    if comparison.is_traced { 0 } else { (added - found).max(0) }
}
