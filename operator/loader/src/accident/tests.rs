//! Which entries an id stands for.

use serde_json::json;

use super::*;
use crate::accident::loss::tests::loss;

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
        loss("1:0/50..1:0/60", "Deleted", json!({"file": 8, "rows": 10, "run": {"lastLsn": "0/60", "commits": 10}})),
    ];
    let last = |list: &[Loss]| Accident::find_last_id(list, 10).unwrap().to_string();
    assert_eq!([last(&list), last(&list[3..])], ["1:0/10", "1:0/50..1:0/60"]);
    let saved = loss("1:0/70", "Dropped", json!({"schema": "pgherd_saved_0_10"}));
    assert_eq!(last(&[list[0].clone(), saved]), "1:0/10");
    assert_eq!(list_ids(&list, "1:0/10", 10).unwrap(), "1:0/20 1:0/30");

    let warn = |id: &str| Accident::find(&list, id.parse().unwrap(), 10).unwrap().warnings.concat();
    let burst = Accident::find(&list[..3], "1:0/10".parse().unwrap(), 10).unwrap();
    let doubts = burst.with_neighbours(&list[..3], &Coverage::Known(Default::default()), None).list_doubts();
    assert!(doubts[0].ends_with("left out: migrations had 1 row deleted in the transaction 1:0/28."));
    assert!(warn("1:0/30").contains("part of the burst 1:0/10"));
    assert!(warn("1:0/40").contains("was dropped. If the accident began there, use the range 1:0/10..1:0/40"));
}

#[test]
fn only_the_writes_of_others_during_a_burst_are_missed() {
    let dropped = |id: &str, after: &str, written: &str| {
        loss(id, "Dropped", json!({"burstId": "1:0/10", "afterId": after, "previousWriteLsn": written, "table": "t"}))
    };
    let list =
        [dropped("1:0/20", "1:0/28", "0/10"), dropped("1:0/30", "1:0/38", "0/28"), dropped("1:0/40", "1:0/48", "0/3C")];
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
