//! The rules on made-up records. The agent's tests in `causes` have real workloads.

use super::*;
use crate::load::{
    Backend,
    WaitKind::{Advisory, Client, Cpu, Disk, Lock, Replica},
    bottleneck::find_bottleneck,
    counters::Counters,
    holders::HolderKind,
    tables::TableName,
};

const SEARCH: &str = "SELECT FROM orders WHERE mail = ?";

/// Each statement takes 200 ms.
fn minute(number: i64, sessions: &[(usize, WaitKind, &str)], change: impl FnOnce(&mut Summary)) -> Record {
    let build = |(count, wait, statement): &(usize, WaitKind, &str)| {
        vec![
            Backend { wait: *wait, statement: (*statement).to_owned(), running_us: 100_000, ..Backend::default() };
            *count
        ]
    };
    let mut summary = Summary::of_sessions(&Vec::from_iter(sessions.iter().flat_map(build)), 60_000);
    change(&mut summary);
    Record { summary, ..Record::new(number * 60_000, (number + 1) * 60_000) }
}

fn with(sessions: &[(usize, WaitKind, &str)], changes: &[fn(&mut Summary)]) -> Record {
    minute(0, sessions, |it| changes.iter().for_each(|change| change(it)))
}

fn name(record: &Record) -> &'static str {
    match judge::judge(record) {
        Some(Cause::Scans(.., Some(_))) => "missingIndex",
        other => other.map_or("none", |cause| cause.kind()),
    }
}

fn block(summary: &mut Summary) {
    summary.queues = vec![LockQueue { harmful_ms: 70_000, ..LockQueue::default() }];
}

fn throttle(summary: &mut Summary) {
    summary.throttled = Some(Throttled { ms: 59_000, limit_millicores: 100 });
}

fn scan(summary: &mut Summary) {
    let table = TableName { name: "orders".to_owned(), ..TableName::default() };
    let mut figures =
        TableFigures { table, rows: 500_000, rows_read: 300_000_000, scans: 600, ..TableFigures::default() };
    (figures.pages, figures.layout.unindexed) = (3_000_000, vec!["mail".to_owned()]);
    summary.tables = vec![figures];
}

fn bloat(summary: &mut Summary) {
    (summary.tables[0].dead_rows, summary.tables[0].dead_at_ms) = (2_000_000, 5_000);
}

fn hold(summary: &mut Summary) {
    summary.holders = vec![Holder::default()];
}

fn fill_pool(summary: &mut Summary) {
    summary.full_pools.insert(PoolName::default());
}

#[test]
fn each_cause_is_named_before_its_effects() {
    let searching = [(2, Cpu, SEARCH)];
    assert_eq!(name(&with(&[(11, Lock, "")], &[block, fill_pool])), "sessionsBlocked");
    assert_eq!(name(&with(&searching, &[scan, throttle, fill_pool])), "missingIndex");
    assert_eq!(name(&with(&searching, &[scan, bloat, throttle])), "deadRows");
    assert_eq!(name(&with(&searching, &[scan, bloat, hold, throttle, fill_pool])), "vacuumHeldBack");
    assert_eq!(name(&with(&[(2, Cpu, "SELECT FROM orders_2")], &[scan, throttle])), "cpuThrottled");
    assert_eq!(name(&with(&[], &[fill_pool])), "poolFull");
    let behind_a_commit = [(1, Replica, "COMMIT"), (9, Lock, "UPDATE")];
    assert_eq!(name(&with(&behind_a_commit, &[block, |it| it.queues[0].root.wait = Replica])), "slowReplica");
    assert_eq!(name(&with(&behind_a_commit, &[|it| it.lock_roots.0 = [(Replica, 9)].into()])), "slowReplica");
}

#[test]
fn figures_that_support_no_cause_give_none() {
    let mixed = [(2, Cpu, "a"), (2, Cpu, "b"), (1, Disk, "c")];
    for sessions in [&mixed[..], &[(9, Advisory, "a")], &[(9, Cpu, "a")], &[(2, Cpu, "CREATE INDEX ON orders")], &[]] {
        assert_eq!(name(&with(sessions, &[scan, hold])), "none", "{sessions:?}");
    }
}

#[test]
fn sessions_are_said_to_take_turns_only_when_no_other_root_is_left() {
    let behind = |holder, changes: &[fn(&mut Summary)]| {
        let mut record = with(&[(1, Cpu, holder), (9, Lock, "UPDATE")], changes);
        (record.summary.lock_roots.0, record.summary.statements[1].blocking_ms) = ([(Cpu, 900)].into(), 900);
        name(&record)
    };
    let unexplained = "SELECT f(a) FROM orders WHERE id < ?";
    let read_little: fn(&mut Summary) = |it| it.tables[0].rows_read = 10;
    assert_eq!(behind(SEARCH, &[]), "none", "the tables were not looked at yet");
    assert_eq!(behind(SEARCH, &[scan]), "missingIndex");
    assert_eq!(behind(unexplained, &[scan, read_little]), "lockContention");
    assert_eq!(behind(unexplained, &[scan, read_little, |it| it.unmoved_lock_ms = 900]), "none");
}

#[test]
fn the_waits_behind_a_holder_count_for_its_cause_however_short_its_statement_is() {
    let behind = |running_us, changes: &[fn(&mut Summary)]| {
        let mut record = with(&[(3, Lock, "UPDATE")], changes);
        let holder =
            Backend { wait: Cpu, statement: SEARCH.to_owned(), running_us, followers: 3, ..Backend::default() };
        record.summary.add(&Summary::of_sessions(&[holder], 50_000));
        // For the rest of the minute, the holders were between two statements.
        record.summary.lock_roots.0 = [(Cpu, 150_000), (Client, 30_000)].into();
        name(&record)
    };
    for running_us in [5_000, 100_000] {
        assert_eq!(behind(running_us, &[]), "none", "the tables were not looked at yet");
        assert_eq!(behind(running_us, &[scan]), "missingIndex", "the statement has run for {running_us} microseconds");
    }
    let look_elsewhere: fn(&mut Summary) = |it| it.tables[0].table.name = "stock".to_owned();
    assert_eq!(behind(5_000, &[scan, look_elsewhere]), "lockContention", "a small table is not among the busiest");
}

#[test]
fn rows_that_a_scan_may_only_have_counted_or_dropped_are_no_list_for_a_loop() {
    let beside = |rows_read, rows_fetched, calls, others: &[&str]| {
        let table = |name: &str| TableName { name: name.to_owned(), ..TableName::default() };
        let mut record = with(&[], &[]);
        let statements = ["SELECT FROM authors WHERE id = ?"; 3].into_iter().chain(others.iter().copied());
        let sessions = Vec::from_iter(statements.map(|it| Backend { statement: it.to_owned(), ..Backend::default() }));
        record.summary.just_ended = Summary::of_sessions(&sessions, 60_000).statements;
        record.summary.counters = Some(Counters { transactions: 300_000, ..Counters::default() });
        record.summary.tables = vec![
            TableFigures { table: table("authors"), lookups: 300_000, ..TableFigures::default() },
            TableFigures { table: table("posts"), rows_read, rows_fetched, scans: calls, ..TableFigures::default() },
        ];
        name(&record)
    };
    assert_eq!(beside(0, 300_000, 60, &[]), "smallCalls", "an index has fetched the list");
    assert_eq!(beside(300_000, 0, 1_000, &[]), "smallCalls", "the list is a small table");
    assert_eq!(beside(300_000, 0, 1_000, &["SELECT * FROM posts LIMIT ?"]), "smallCalls");
    assert_eq!(beside(300_000, 0, 60, &[]), "none", "each scan reads thousands of rows");
    assert_eq!(beside(300_000, 0, 1_000, &["SELECT * FROM posts WHERE id = ?"]), "none");
    assert_eq!(beside(300_000, 0, 1_000, &["SELECT count(*) FROM posts"]), "none");
}

#[test]
fn a_table_that_another_statement_reads_whole_is_not_blamed() {
    for slow in ["SELECT FROM a JOIN b USING (id)", "SELECT f(a) FROM orders WHERE id < ?"] {
        assert_eq!(name(&with(&[(3, Cpu, slow), (2, Cpu, "SELECT count(*) FROM orders")], &[scan])), "none");
    }
    assert_eq!(name(&with(&[(3, Cpu, "SELECT count(*) FROM orders")], &[scan])), "tableReadWhole");
}

#[test]
fn the_pages_of_one_bulk_change_are_not_taken_for_those_of_many_calls() {
    assert_eq!(name(&with(&[(2, Cpu, SEARCH)], &[scan, bloat, |it| it.tables[0].scans = 1])), "none");
}

#[test]
fn a_holder_is_blamed_only_for_rows_that_it_can_keep() {
    let changes: [fn(&mut Summary); 3] = [
        |it| it.holders[0].since = jiff::Timestamp::from_second(6).unwrap(),
        |it| it.holders[0].kind = HolderKind::CatalogSlot,
        |it| {
            let session = Some(Backend { database: "other".to_owned(), ..Backend::default() });
            it.holders[0] = Holder { kind: HolderKind::Snapshot, session, ..Holder::default() };
        },
    ];
    for change in changes {
        assert_eq!(name(&with(&[(2, Cpu, SEARCH)], &[scan, bloat, hold, change])), "deadRows");
    }
}

#[test]
fn the_status_gets_the_root_of_a_full_pool_without_the_name_of_a_table() {
    let found = find_bottleneck(&with(&[(1, Cpu, SEARCH)], &[scan, fill_pool])).unwrap();
    assert!(found.has_effects && found.why.ends_with("lacks an index") && !found.why.contains("orders"), "{found:?}");
    assert_eq!(find_bottleneck(&with(&[(1, Cpu, SEARCH)], &[scan])), None, "one client may be a batch job");
    assert_eq!(find_bottleneck(&with(&[(11, Lock, "")], &[block, fill_pool])), None, "that has its own word");
}

#[test]
fn ten_bad_minutes_stand_out_in_a_busy_day() {
    let build = |number| match number {
        100..110 => minute(number, &[(11, Lock, "ALTER")], block),
        _ => minute(number, &[(8, Disk, "COMMIT")], |_| {}),
    };
    let records = Vec::from_iter((0..1_440).map(build));
    let found = find_cause(records.iter().map(|record| ("shop-0", record))).unwrap();
    assert!(matches!(found.cause, Cause::Blocked(_)));
    assert_eq!((found.from_ms / 60_000, found.to_ms / 60_000), (100, 110));
}

#[test]
fn a_record_of_release_0_11_is_read_and_claims_no_missing_index() {
    let read = |statement: &str| {
        let share = format!(r#"{{"name":"{statement}","database":"app","load":{{"cpu":180000}}}}"#);
        let scans =
            r#"{"table":{"database":"app","schema":"public","name":"orders"},"rows":500000,"rowsRead":400000000}"#;
        let summary = format!(r#"{{"load":{{"cpu":180000}},"statements":[{share}],"scans":[{scans}]}}"#);
        serde_json::from_str::<Record>(&format!(r#"{{"fromMs":0,"toMs":60000,"summary":{summary}}}"#)).unwrap()
    };
    assert_eq!([SEARCH, "SELECT FROM stock"].map(|statement| name(&read(statement))), ["tableReadWhole", "none"]);
}
