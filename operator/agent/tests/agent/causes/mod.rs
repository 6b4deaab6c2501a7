//! Real workloads get their true cause or none, in the present and afterwards from the history's files. The agent samples them as it
//! always does. `PGHERD_RECORDS` may name a folder, which then gets the records of each run.

mod clients;
mod stage;
mod workload;

use std::{fs, path::Path, time::Duration};

use jiff::Timestamp;
use pgherd_agent::{base::clock::Boottime, observe::load::saving::save};
use pgherd_core::load::{
    cause::{Cause, MissingIndex, find_cause},
    history::Record,
};
use pgherd_test_kit::{Polled, wait_found, wait_until};
use tokio::time::interval;

use self::{
    clients::Clients,
    stage::WorkloadSetup,
    workload::{Variant, Workload},
};
use crate::load::{ALL, ask, read_files};

/// A run covers at least a whole present and a look at the tables, in which no wrong cause may come up.
const LEAST_MS: i64 = 14_000;
/// A cause that is still missing after so much history counts as not found.
const MOST_MS: i64 = 50_000;

/// The kind of the cause, and what it names.
fn judge<'a>(records: impl IntoIterator<Item = &'a Record>) -> String {
    let Some(found) = find_cause(records.into_iter().map(|record| ("c-0", record))) else { return "none".to_owned() };
    let (kind, table) = (found.cause.kind(), found.cause.table().map_or("", |it| &it.table.name));
    match found.cause {
        Cause::Scans(.., Some(MissingIndex::Column(column))) => format!("missingIndex {table} {column}"),
        Cause::Scans(.., Some(MissingIndex::ForeignKey(key))) => format!("missingIndex {table} {}", key.columns),
        Cause::VacuumHeldBack(.., holder) => format!("{kind} {table} {}", holder.describe()),
        Cause::Blocked(queue) => format!("{kind} {}", queue.root.describe()),
        Cause::SlowReplica(summary) => format!("{kind} {}", summary.describe_awaited()),
        Cause::Waits(wait, _) => format!("{kind} {}", wait.as_str()),
        _ => format!("{kind} {table}"),
    }
}

fn fits(verdict: &str, expected: &str) -> bool {
    expected.split(' ').all(|word| verdict.contains(word))
}

/// Waits until the agent has seen the prepared tables and holders, which in real life are older than the load.
async fn settle(stage: &WorkloadSetup, expected: &str) {
    let (load, prepared_at) = (&stage.primary.agent.load, Boottime::now().plus_millis(500));
    let needs_holder = expected.starts_with("vacuumHeldBack");
    wait_until("the agent has looked at the tables and the holders", async || {
        load.note_question();
        let present = load.recorder().present(Timestamp::now().as_millisecond()).unwrap_or_default();
        *load.tables_at.borrow() > Some(prepared_at) && (!needs_holder || !present.summary.holders.is_empty())
    })
    .await;
}

async fn start_clients(
    stage: &mut WorkloadSetup,
    workload: &Workload,
    neighbour: Option<&Workload>,
    variant: Variant,
) -> Clients {
    let (lines, mut config) = (workload.list("clients"), stage.reach("web"));
    if variant == Variant::Pooled {
        config = stage.start_pooler(workload.find("pool").unwrap_or("20")).await;
    }
    if variant == Variant::ShortTimeouts {
        config.options(format!("-c {}", workload.find("timeout").unwrap()));
    }
    let mut all = Vec::from_iter(lines.into_iter().map(|line| (config.clone(), line.to_owned())));
    stage.begin(workload).await;
    if let Some(neighbour) = neighbour {
        stage.begin(neighbour).await;
        all.extend(neighbour.list("clients").into_iter().map(|line| (stage.reach("neighbour"), line.to_owned())));
    }
    Clients::start(all)
}

/// Collects each present until it and the history have the expected cause, or until that is overdue.
async fn watch(stage: &WorkloadSetup, clients: &Clients, expected: &str, began_ms: i64) -> Vec<Record> {
    let (load, mut presents, mut ticks) = (&stage.primary.agent.load, Vec::new(), interval(Duration::from_millis(500)));
    wait_found("the agent has recorded too little", async || {
        ticks.tick().await;
        stage.report_pool().await;
        let present = load.recorder().present(Timestamp::now().as_millisecond());
        let Some(present) = present.filter(|it| it.to_ms > began_ms) else { return Polled::NotYet(String::new()) };
        let mut history = load.recorder().list_all();
        history.retain(|record| record.from_ms >= began_ms);
        let is_found = fits(&judge([&present]), expected) && fits(&judge(&history), expected);
        let is_done = present.to_ms - began_ms >= if is_found { LEAST_MS } else { MOST_MS };
        presents.push(present);
        Polled::done_if(is_done || clients.have_failed(), String::new)
    })
    .await;
    presents.dedup();
    presents
}

/// Returns what is wrong.
async fn run(name: &str, variant: Variant) -> Vec<String> {
    let Some(workload) = Workload::read(name, variant) else { return Vec::new() };
    let neighbour = Workload::read("neighbour", variant).filter(|_| variant == Variant::BesideNeighbour);
    let (expected, mut stage) = (workload.find("expect").unwrap(), WorkloadSetup::build(&workload).await);
    for part in neighbour.iter().chain([&workload]) {
        stage.prepare(part).await;
    }
    settle(&stage, expected).await;
    let clients = start_clients(&mut stage, &workload, neighbour.as_ref(), variant).await;
    let (agent, began_ms) = (&stage.primary.agent, Timestamp::now().as_millisecond());
    agent.load.recorder().close();
    let presents = watch(&stage, &clients, expected, began_ms).await;
    agent.load.recorder().close();
    let ended_ms = Timestamp::now().as_millisecond();
    clients.stop();
    save(agent).await;
    let mut history = ask(&stage.primary, ALL).await;
    history.retain(|record| (began_ms..ended_ms).contains(&record.from_ms));
    history.sort_by_key(|record| record.from_ms);
    let files = read_files(&stage.primary);
    stage.end().await;

    let verdicts = Vec::from_iter(presents.iter().map(|present| judge([present])));
    if let Some(folder) = std::env::var_os("PGHERD_RECORDS") {
        let all = serde_json::json!({"verdicts": verdicts, "presents": presents, "history": history});
        fs::write(Path::new(&folder).join(format!("{name}-{variant:?}.json")), all.to_string()).unwrap();
    }
    let wrong = verdicts.iter().find(|verdict| *verdict != "none" && !fits(verdict, expected));
    let (last, afterwards) = (verdicts.last().unwrap(), judge(&history));
    let may_miss = neighbour.is_some() && workload.find("hidden").is_some();
    let is_bad = |verdict: &str| !(fits(verdict, expected) || may_miss && verdict == "none");
    let complaints = [
        wrong.map(|verdict| format!("a present has the wrong cause {verdict}")),
        is_bad(last).then(|| format!("the last present has {last}: {}", serde_json::json!(presents.last()))),
        is_bad(&afterwards).then(|| format!("the history has {afterwards}")),
        (files.contains("hunter2") || files.contains("idle_in_transaction_session"))
            .then(|| "a literal or a reset is stored".to_owned()),
    ];
    complaints.into_iter().flatten().map(|complaint| format!("{name}, {variant:?}: {complaint}")).collect()
}

async fn check(name: &str, variants: &[Variant]) {
    let mut complaints = Vec::new();
    for variant in variants {
        complaints.extend(run(name, *variant).await);
    }
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}

/// A module with a test for each of these workloads.
macro_rules! table {
    ($module:ident, $marks:tt, $variants:tt, $names:tt) => {
        mod $module {
            table!(@each $marks $variants $names);
        }
    };
    (@each $marks:tt $variants:tt [$($name:ident)*]) => {
        #[allow(dead_code, reason = "only the whole table is compared with the file")]
        pub(super) const NAMES: &[&str] = &[$(stringify!($name)),*];
        $(table!(@one $marks $variants $name);)*
    };
    (@one [$(#[$mark:meta])?] [$($variant:ident),*] $name:ident) => {
        #[tokio::test(flavor = "multi_thread")]
        $(#[$mark])?
        async fn $name() {
            super::check(stringify!($name), &[$(super::Variant::$variant),*]).await;
        }
    };
}

table!(quick, [], [BesideNeighbour], [foreign_key forgotten_transaction expensive_join_beside_a_dashboard]);

table!(whole, [#[ignore = "slow"]], [Alone, BesideNeighbour, OtherSize, ShortTimeouts], [
    missing_index missing_index_behind_a_view missing_index_on_partitions missing_index_for_a_join missing_index_under_a_lock
    foreign_key whole_reads_in_a_function stale_statistics stale_statistics_and_the_wrong_index sort_that_spills
    hash_join_that_spills forgotten_transaction forgotten_snapshot prepared_transaction feedback_of_a_replica abandoned_slot
    dead_rows queue_behind_ddl locked_row row_of_a_prepared_transaction hot_row slow_replica hot_row_behind_a_slow_replica
    slow_reader connection_storm one_query_for_each_row many_queries_in_a_transaction expensive_join_beside_a_dashboard
    expensive_function_on_a_counted_table healthy_shop healthy_reads_at_full_speed healthy_whole_reads_of_a_small_table
    healthy_old_transaction healthy_report_that_spills healthy_workers_that_wait_for_jobs
]);

table!(on_request_pooled, [#[ignore = "needs PgBouncer"]], [Pooled], [
    missing_index foreign_key stale_statistics sort_that_spills forgotten_transaction queue_behind_ddl hot_row slow_replica
    slow_reader many_queries_in_a_transaction healthy_shop healthy_reads_at_full_speed
]);

#[test]
fn each_workload_of_the_file_is_in_the_whole_table() {
    assert_eq!(workload::list_names()[1..], *whole::NAMES);
}
