//! Lists of transactions with the times and sizes that scripts and applications have.

use jiff::Timestamp;
use serde_json::json;

use super::*;
use crate::accident::{Accident, evidence::Coverage, loss::tests::loss};

/// Its millisecond, and the kind, the file and the rows of each change. The millisecond is its position too.
type Draft = (i64, Vec<(&'static str, u32, u32)>);

fn name(millisecond: i64) -> String {
    format!("1:0/{millisecond:X}")
}

fn repeat(first: i64, pause: i64, times: i64, change: (&'static str, u32, u32)) -> Vec<Draft> {
    (0..times).map(|number| (first + number * pause, vec![change])).collect()
}

/// The accident from the `first` to the `last` millisecond. If it `is_run`, the list has it as a run in file 7.
fn find(drafts: &[Vec<Draft>], (first, last): (i64, i64), is_run: bool) -> Accident {
    let mut list = Vec::new();
    for (millisecond, changes) in drafts.iter().flatten() {
        for (kind, file, rows) in changes {
            let mut loss =
                loss(&name(*millisecond), kind, json!({"file": file, "rows": rows, "table": format!("t{file}")}));
            loss.time = Timestamp::from_millisecond(*millisecond).unwrap();
            list.push(loss);
        }
    }
    list.sort_by_key(Loss::position);
    let id = if first == last { name(first) } else { format!("{}..{}", name(first), name(last)) };
    let run = json!({"file": 7, "rows": 1200, "run": {"lastLsn": format!("0/{last:X}"), "commits": 1200}});
    list.extend(is_run.then(|| loss(&id, "Deleted", run)));
    Accident::find(&list, id.parse().unwrap(), 1000).unwrap().with_neighbours(
        &list,
        &Coverage::Known(Default::default()),
        None,
    )
}

/// The transactions of the accident, of its similar neighbours, and of its other neighbours.
fn count_all(accident: &Accident) -> [usize; 3] {
    let count = |is_similar: bool| {
        let groups = accident.neighbours.iter().filter(|group| group.is_similar == is_similar);
        groups.map(|group| group.transactions.len()).sum()
    };
    [accident.list_transactions().len(), count(true), count(false)]
}

#[test]
fn the_last_batch_stands_out_from_traffic_and_traffic_alone_does_not() {
    let batches = repeat(100_000, 1000, 3, ("Updated", 7, 1000));
    let traffic = repeat(7, 500, 400, ("Updated", 7, 1));
    let with = |rows: u32| [batches.clone(), traffic.clone(), repeat(103_000, 0, 1, ("Updated", 7, rows))];
    for (rows, expected) in [(400, [3, 1, 44]), (2, [3, 1, 44]), (1, [3, 0, 45])] {
        assert_eq!(count_all(&find(&with(rows), (100_000, 102_000), false)), expected, "{rows} rows");
    }
    let alone = [batches, repeat(103_000, 0, 1, ("Updated", 7, 1))];
    let accident = find(&alone, (100_000, 102_000), false);
    assert_eq!(count_all(&accident), [3, 1, 0]);
    assert_eq!(accident.neighbours[0].describe(), "t7 had 1 row updated in the transaction 1:0/19258");
}

#[test]
fn one_transaction_has_a_last_batch_only_if_its_size_is_that_of_a_batch() {
    for (rows, expected) in [(1000, [1, 1, 0]), (3400, [1, 0, 1])] {
        let drafts = [repeat(1000, 0, 1, ("Updated", 7, rows)), repeat(1100, 0, 1, ("Updated", 7, 75))];
        assert_eq!(count_all(&find(&drafts, (1000, 1000), false)), expected);
    }
}

#[test]
fn the_deletes_of_a_loop_in_another_table_stand_out_from_those_of_the_application() {
    let (run, span) = (repeat(100_000, 4, 1200, ("Deleted", 7, 1)), (100_000, 104_796));
    let sessions = repeat(2, 400, 500, ("Deleted", 9, 1));
    let count_with = |others: Vec<Draft>| count_all(&find(&[run.clone(), sessions.clone(), others], span, true));
    assert_eq!(count_with(Vec::new()), [1200, 0, 12]);
    assert_eq!(count_with(repeat(100_001, 44, 110, ("Deleted", 8, 1))), [1200, 110, 12]);
    assert_eq!(count_with(repeat(104_801, 4, 500, ("Deleted", 8, 1))), [1200, 500, 12]);
}

#[test]
fn a_run_has_only_transactions_of_its_own_shape_and_pace() {
    let run = repeat(100_000, 4, 1200, ("Deleted", 7, 1));
    let member = |millisecond| vec![(millisecond, vec![("Deleted", 7, 1), ("Updated", 8, 1)])];
    let accident = find(&[member(99_000), run.clone(), member(101_001), member(105_800)], (99_000, 105_800), true);
    assert_eq!((count_all(&accident), accident.start.to_string()), ([1200, 0, 3], name(100_000)));

    let stalled = repeat(104_900, 0, 1, ("Deleted", 7, 1));
    assert_eq!(count_all(&find(&[run.clone(), stalled], (100_000, 104_900), true)), [1201, 0, 0]);
    let straggler = repeat(105_800, 0, 1, ("Deleted", 7, 1));
    assert_eq!(count_all(&find(&[run.clone(), straggler], (100_000, 105_800), true)), [1200, 1, 0]);

    let accident = find(&[run, repeat(90_001, 1000, 30, ("Deleted", 7, 1))], (90_001, 119_001), true);
    assert_eq!(count_all(&accident), [1205, 0, 20]);
    assert!(accident.list_doubts()[0].contains("may have taken in some of those"));
}
