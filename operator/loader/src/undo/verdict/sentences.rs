//! The sentences about the rows that an undo leaves, and about the later writes that it may reverse. Pure.

use super::{Conflict, Damage, Method, State, TableComparison, Tally};
use crate::{undo::record::History, words::count_rows};

/// The WAL shows later writes that the rows can't reveal, so the `inserted` and `merged` rows may reverse some of them.
pub(super) fn list_doubts(
    table: &str,
    damage: Damage,
    comparison: &TableComparison,
    inserted: i64,
    merged: i64,
) -> Vec<String> {
    let mut doubts = Vec::new();
    if inserted > 0 && damage.is_truncated_later {
        doubts
            .push(format!("{table} was truncated again later, which would also have removed the rows that come back."));
    }
    if inserted > 0 && damage.had_short_lived_rows && comparison.has_natural_key {
        doubts.push(format!(
            "Since the accident, rows may have been inserted into {table} and deleted again. If one of them had the key of \
             a row that comes back, that row was deleted on purpose."
        ));
    }
    if merged > 0 && damage.history == History::Unrecorded {
        doubts.push(format!(
            "An earlier undo has left no record, so the merge may reverse later writes to rows of {table} that were repaired already. \
             Check the rows that are saved as \"before the merge\"."
        ));
    } else if merged > 0 && comparison.rewritten > 0 {
        doubts.push(format!(
            "Somebody has written the accident's values again to {} of {table}, perhaps on purpose, and the merge reverts them. \
             Check the rows that are saved as \"before the merge\".",
            count_rows(comparison.rewritten)
        ));
    }
    doubts
}

pub(super) fn describe_conflict(table: &str, tally: &Tally) -> Option<Conflict> {
    let action = match tally.state {
        State::Insert => "come back",
        State::Remove => "be removed",
        _ => "be reverted",
    };
    let (rows, blocker) = (count_rows(tally.rows), tally.blocker.as_ref()?);
    Some(Conflict {
        sentence: format!("{rows} of {table} can't {action}, because {blocker}{}.", describe_keys(tally)),
        is_taken: tally.is_taken,
    })
}

pub(super) fn describe_left(table: &str, damage: Damage, tally: &Tally) -> Option<String> {
    let (rows, keys) = (count_rows(tally.rows), describe_keys(tally));
    Some(match tally.state {
        State::Added => format!("{table} still has {rows} that the accident added{keys}."),
        State::Adopted => format!("{table} still has {rows} that the accident added and somebody changed since{keys}."),
        State::Changed if damage.method == Method::Marks => {
            format!(
                "{table} may still have the accident's values in {rows} that somebody changed or deleted since{keys}."
            )
        }
        State::Changed => format!("{table} still has the accident's values in {rows}{keys}."),
        State::Overwritten => {
            format!("{table} has newer values in {rows}, which may be computed from the accident's{keys}.")
        }
        State::Contested => format!(
            "{table} may still have the accident's values in {rows} that others may have written during it{keys}."
        ),
        State::Skipped => format!(
            "{table} lacks the old values of {rows}{keys}. They may have been deleted or changed on purpose since an earlier undo, \
             which has left no record."
        ),
        State::Insert | State::Revert | State::Merge | State::Replaced | State::Remove | State::Settled => return None,
    })
}

fn describe_keys(Tally { keys, rows, .. }: &Tally) -> String {
    match keys.len() as i64 {
        0 => String::new(),
        shown => format!(": {}{}", keys.join(", "), if shown < *rows { " and more" } else { "" }),
    }
}
