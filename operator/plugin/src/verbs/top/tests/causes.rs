//! The sentences about the facts, the causes and their remedies.

use pgherd_core::load::{
    counters::Counters,
    holders::Holder,
    tables::{TableFigures, TableName},
};

use super::*;

/// Two sessions read the dead rows that an idle transaction keeps, and fill a pool.
fn bloated() -> Record {
    let mut record = minute(1, 2, WaitKind::Cpu);
    let (at, since) = (now().timestamp(), overview::to_time(record.from_ms - 240_000));
    let [role, database, state] = ["app", "app", "idle in transaction"].map(String::from);
    let (backend_start, transaction_start) = (Some(since), Some(since));
    let session = Backend { pid: 7, role, database, state, backend_start, transaction_start, ..Backend::default() };
    let table = TableName { database: "app".into(), schema: "public".into(), name: "orders".into() };
    let (dead_rows, dead_at_ms, pages) = (260_150, record.from_ms, 9_000_000);
    let summary = &mut record.summary;
    summary.holders = vec![Holder { session: Some(session), since, at, ..Holder::default() }];
    summary.tables =
        vec![TableFigures { table, rows: 200, dead_rows, dead_at_ms, pages, lookups: 600, ..TableFigures::default() }];
    summary.counters = Some(Counters { transactions: 6_000, connections: 30, connecting_ms: 60, temp_bytes: 6 << 20 });
    record
}

fn show(record: Record) -> (String, Value) {
    let (cluster, answers) = (cluster(), vec![("old-0".to_owned(), Answer::Records(vec![record], Saving::Works))]);
    let overview = LoadOverview::new(typed(&cluster), Period::Present, answers, &now());
    (screen::draw(&overview, &Style { width: None, ..style() }).join("\n"), overview.to_json(&style()))
}

#[test]
fn a_transaction_that_holds_back_vacuum_is_named_with_its_age_its_table_and_the_command_that_ends_it() {
    let (screen, json) = show(bloated());
    for words in [
        "old-0 had 100 transactions and 0.5 new connections a second.",
        "old-0 wrote 1 MiB of temporary files.",
        "Most likely cause: the transaction of process 7 (role app, database app) has held back VACUUM on old-0 for 5 min, so",
        "260150 dead rows of public.orders in database app (200 rows)",
        "kubectl pgherd psql old old-0 -- -c \"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = 7 AND",
    ] {
        assert!(screen.contains(words), "{words}\n{screen}");
    }
    assert_eq!((&json["cause"]["kind"], &json["observation"]), (&json!("vacuumHeldBack"), &Value::Null));
    assert_eq!(json["instances"][0]["vacuumHolders"][0]["seconds"], 300);
}

#[test]
fn without_evidence_it_says_what_it_saw_and_what_to_look_at_next() {
    let mut record = bloated();
    record.summary.tables[0].pages = 1_200;
    let (screen, json) = show(record);
    let seen = "These figures point to no single cause. \"SELECT a FROM orders\" has the most load, and takes about 200 ms a call.";
    assert!(screen.contains(seen) && screen.contains("Next: Run EXPLAIN") && !screen.contains("psql"), "{screen}");
    assert!(screen.contains("has held back VACUUM for 5 min. It is idle in transaction."), "{screen}");
    assert!(json["cause"].is_null() && json["observation"]["next"].is_string(), "{json}");
}

#[test]
fn an_agent_of_release_0_11_gets_no_figures_that_it_has_not_collected() {
    let reset = "BEGIN ISOLATION LEVEL READ COMMITTED; SET idle_in_transaction_session_timeout = ?; COMMIT AND CHAIN; SELECT pg_terminate_backend";
    let queue = json!({"at": now().timestamp(), "root": {"pid": 7}, "waiting": 100, "harmfulMs": 70_000});
    let summary = json!({"load": {"lock": 1_000_000}, "statements": [{"name": reset, "load": {"cpu": 9_000}}], "queues": [queue]});
    let (screen, json) =
        show(serde_json::from_value(json!({"fromMs": 0, "toMs": 10_000, "summary": summary})).unwrap());
    for words in ["at least 100 sessions wait for a lock", "(the pooler resets a connection)", "release 0.11"] {
        assert!(screen.contains(words), "{words}\n{screen}");
    }
    assert!(!screen.contains("pg_terminate_backend") && !screen.contains("transactions"), "{screen}");
    assert!(json["instances"][0]["vacuumHolders"].is_null(), "{json}");
}
