//! Decides which entries of the list an id stands for: those of one transaction, of a burst, of a run, or of a range. Pure.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::{
    join_names,
    loss::{Kind, Loss, list_shown},
};
use crate::entry_id::{EntryId, EntrySpan, Position};

/// A destructive change this long before an accident may be a part of it.
const SHORTLY: SignedDuration = SignedDuration::from_secs(120);
/// The search reports small deletes until this long after a burst.
const BURST_PAUSE: SignedDuration = SignedDuration::from_secs(5);

pub(super) struct Accident {
    pub id: EntrySpan,
    /// All that its transactions did, in their order. They are in one database, and none is a run.
    pub losses: Vec<Loss>,
    /// The last of them that is no detail.
    pub newest: Loss,
    /// Sentences about changes that may belong to the accident, but that its id does not cover.
    pub warnings: Vec<String>,
}

impl Accident {
    /// For a range, the `list` must have all transactions in it that delete rows.
    pub(super) fn find(list: &[Loss], id: EntrySpan, min_rows: u64) -> Option<Self> {
        let losses: Vec<Loss> = match id.last {
            Some(last) => select_range(list, id.first, last, min_rows)?,
            None => list.iter().filter(|loss| loss.is_named_by(id.first)).cloned().collect(),
        };
        let newest = losses.iter().rfind(|loss| !loss.is_detail())?.clone();
        let mut accident = Self { id, losses, newest, warnings: Vec::new() };
        accident.warnings.extend(accident.warn_of_earlier_change(list, min_rows));
        accident.warnings.extend(accident.warn_of_small_deletes(list));
        Some(accident)
    }

    /// Runs, and tables that one transaction truncates and fills again, are usually routine. They count only if there is nothing else.
    pub(super) fn find_last_id(list: &[Loss], min_rows: u64) -> Option<EntrySpan> {
        let shown = list_shown(list, min_rows);
        let last = shown.iter().rfind(|loss| !loss.is_refilled && loss.run.is_none()).or(shown.last())?;
        Some(last.burst_id.map_or(last.id, EntrySpan::from))
    }

    pub(super) fn is_burst(&self) -> bool {
        self.id.last.is_none() && self.newest.burst_id == Some(self.id.first)
    }

    /// It has several transactions, so others may have committed in between.
    pub(super) fn is_span(&self) -> bool {
        self.id.last.is_some() || self.is_burst()
    }

    pub(super) fn list_of_kind(&self, kind: Kind) -> impl Iterator<Item = &Loss> {
        self.losses.iter().filter(move |loss| loss.kind == kind)
    }

    /// The moment right after its last transaction. None if the instance is too old to tell.
    pub(super) fn find_end(&self) -> Option<EntryId> {
        self.losses.last()?.after_id
    }

    /// The losses before which another transaction has written to the same table, after the accident had begun.
    pub(super) fn list_contested(&self) -> Vec<&Loss> {
        let own: BTreeSet<Position> = self.losses.iter().filter_map(|loss| Some(loss.after_id?.position)).collect();
        let is_foreign = |write: Position| write > self.id.first.position && !own.contains(&write);
        self.losses.iter().filter(|loss| self.is_span() && loss.previous_write_lsn.is_some_and(is_foreign)).collect()
    }

    /// A sentence for each dropped table that the moment before the accident has in an older state.
    pub(super) fn describe_missed_writes(&self) -> Vec<String> {
        let describe = |loss: &Loss| {
            format!(
                "What was written to {} during the accident is missing. The copy before {} has it.",
                loss.name_table(),
                loss.id
            )
        };
        self.list_contested().into_iter().filter(|loss| loss.kind == Kind::Dropped).map(describe).collect()
    }

    fn warn_of_earlier_change(&self, list: &[Loss], min_rows: u64) -> Option<String> {
        let first = self.losses.first()?;
        if let Some(burst) = first.burst_id.filter(|burst| *burst != self.id.first) {
            return Some(format!(
                "This entry is part of the burst {burst}, which may have dropped columns, keys or indexes before it. Use that id to get those back too."
            ));
        }
        let is_near = |loss: &&Loss| {
            loss.database_oid == first.database_oid
                && loss.position() < self.id.first.position
                && first.time.duration_since(loss.time) <= SHORTLY
        };
        let shown = list_shown(list, min_rows).into_iter().filter(|loss| loss.run.is_none() && !loss.is_refilled);
        let destructive = shown.chain(list.iter().filter(|loss| loss.kind == Kind::ObjectDropped));
        let earlier =
            destructive.filter(is_near).filter(|loss| !loss.has_had_undo()).min_by_key(|loss| loss.position())?;
        Some(format!(
            "{} s before this entry, {}. If the accident began there, use the range {}..{} instead.",
            first.time.duration_since(earlier.time).as_secs(),
            earlier.describe(),
            earlier.burst_id.unwrap_or(earlier.id.first),
            self.losses.last()?.id
        ))
    }

    /// The WAL does not say who wrote them, so they may be the application's just as well.
    fn warn_of_small_deletes(&self, list: &[Loss]) -> Option<String> {
        let last = self.losses.last().filter(|_| self.is_burst())?;
        let is_beside = |loss: &&Loss| {
            (loss.database_oid, &loss.kind, loss.burst_id, loss.id.last)
                == (last.database_oid, &Kind::Deleted, None, None)
                && loss.position() > self.id.first.position
                && loss.time.duration_since(last.time) <= BURST_PAUSE
        };
        let deletes: Vec<&Loss> = list.iter().filter(is_beside).collect();
        let end = [*deletes.last()?, last].into_iter().max_by_key(|loss| loss.position())?.id;
        let tables: BTreeSet<String> = deletes.iter().map(|loss| loss.name_table()).collect();
        Some(format!(
            "During the burst, other transactions deleted rows of {}. If those belong to the accident, use the range {}..{end} with --min-rows 1 instead.",
            join_names(&Vec::from_iter(tables)),
            self.id
        ))
    }
}

/// The transactions of the entries that the list shows from `first` to `last`. If that is the id of a run, it means only the run.
fn select_range(list: &[Loss], first: EntryId, last: EntryId, min_rows: u64) -> Option<Vec<Loss>> {
    let database = list.iter().find(|loss| loss.is_named_by(first))?.database_oid;
    let end = list.iter().rfind(|loss| loss.is_named_by(last))?.position();
    let is_inside = |loss: &&Loss| {
        loss.database_oid == database
            && first.position <= loss.position()
            && loss.id.last.unwrap_or(loss.id.first).position <= end
    };
    let (mut runs, shown): (Vec<&Loss>, Vec<&Loss>) =
        list_shown(list, min_rows).into_iter().filter(is_inside).partition(|loss| loss.run.is_some());
    let id = EntrySpan { first, last: Some(last) };
    let is_one_run = runs.iter().any(|run| run.id == id);
    runs.retain(|run| !is_one_run || run.id == id);
    let transactions = || list.iter().filter(is_inside).filter(|loss| loss.run.is_none());
    let is_in_run = |loss: &&Loss| {
        let covers = |sum: &&Loss| {
            sum.file == loss.file
                && sum.run.is_some_and(|run| (sum.position()..=run.last_lsn).contains(&loss.position()))
        };
        loss.kind == Kind::Deleted && runs.iter().any(covers)
    };
    let of_runs: BTreeSet<Position> = transactions().filter(is_in_run).map(Loss::position).collect();
    let definitions = transactions().filter(|loss| loss.kind == Kind::ObjectDropped || loss.burst_id.is_some());
    let others: BTreeSet<Position> = shown.into_iter().chain(definitions).map(Loss::position).collect();
    let chosen = if is_one_run { &of_runs - &others } else { &of_runs | &others };
    let losses: Vec<Loss> = transactions().filter(|loss| chosen.contains(&loss.position())).cloned().collect();
    // An end that the list does not show means that the user has seen another list.
    [first, last].iter().all(|id| losses.iter().any(|loss| loss.is_named_by(*id))).then_some(losses)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::verbs::look::loss::tests::loss;

    fn list_ids(list: &[Loss], id: &str, min_rows: u64) -> Option<String> {
        let accident = Accident::find(list, id.parse().unwrap(), min_rows)?;
        Some(accident.losses.iter().map(|loss| loss.id.to_string()).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn the_last_accident_is_a_whole_burst_and_nothing_routine() {
        let list = [
            loss("1:0/20", "Dropped", json!({"burstId": "1:0/10"})),
            loss("1:0/28", "Deleted", json!({"file": 7, "rows": 1, "table": "migrations"})),
            loss("1:0/30", "Dropped", json!({"burstId": "1:0/10"})),
            loss("1:0/40", "Truncated", json!({"isRefilled": true})),
            loss(
                "1:0/50..1:0/60",
                "Deleted",
                json!({"file": 8, "rows": 10, "run": {"lastLsn": "0/60", "commits": 10}}),
            ),
        ];
        let last = |list: &[Loss]| Accident::find_last_id(list, 10).unwrap().to_string();
        assert_eq!([last(&list), last(&list[3..])], ["1:0/10", "1:0/50..1:0/60"]);
        assert_eq!(list_ids(&list, "1:0/10", 10).unwrap(), "1:0/20 1:0/30");

        let warn = |id: &str| Accident::find(&list, id.parse().unwrap(), 10).unwrap().warnings.concat();
        assert!(
            warn("1:0/10")
                .contains("rows of migrations. If those belong to the accident, use the range 1:0/10..1:0/30")
        );
        assert!(warn("1:0/30").contains("part of the burst 1:0/10"));
        assert!(warn("1:0/40").contains("was dropped. If the accident began there, use the range 1:0/10..1:0/40"));
    }

    #[test]
    fn only_the_writes_of_others_during_a_burst_are_missed() {
        let dropped = |id: &str, after: &str, written: &str| {
            loss(
                id,
                "Dropped",
                json!({"burstId": "1:0/10", "afterId": after, "previousWriteLsn": written, "table": "t"}),
            )
        };
        let list = [
            dropped("1:0/20", "1:0/28", "0/10"),
            dropped("1:0/30", "1:0/38", "0/28"),
            dropped("1:0/40", "1:0/48", "0/3C"),
        ];
        let missed = Accident::find(&list, "1:0/10".parse().unwrap(), 1).unwrap().describe_missed_writes();
        assert_eq!(missed, ["What was written to t during the accident is missing. The copy before 1:0/40 has it."]);
    }

    #[test]
    fn a_range_has_what_the_list_shows_and_the_id_of_a_run_has_only_the_run() {
        let deleted = |id: &str, file: u32, rows: u32| loss(id, "Deleted", json!({"file": file, "rows": rows}));
        let list = [
            deleted("1:0/10", 7, 5),
            deleted("1:0/20", 8, 1),
            deleted("1:0/30", 9, 50),
            deleted("1:0/40", 7, 5),
            loss("1:0/10..1:0/40", "Deleted", json!({"file": 7, "rows": 10, "run": {"lastLsn": "0/40", "commits": 2}})),
            deleted("1:0/50", 9, 50),
        ];
        assert_eq!(list_ids(&list, "1:0/10..1:0/40", 10).unwrap(), "1:0/10 1:0/40");
        assert_eq!(list_ids(&list, "1:0/10..1:0/50", 10).unwrap(), "1:0/10 1:0/30 1:0/40 1:0/50");
        assert_eq!(list_ids(&list, "1:0/20..1:0/30", 10), None);
        assert_eq!(list_ids(&list, "1:0/20..1:0/30", 1).unwrap(), "1:0/20 1:0/30");
    }
}
