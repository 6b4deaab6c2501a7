//! The comparison finds real differences, and no others, while clients write.

use pgherd_agent::features::migration::compare::compare;
use pgherd_core::postgres::comparison::{ComparisonLine, Verdict};

use super::*;

/// The tables that have one of these results.
pub(super) async fn list_tables(own: &Server, verdicts: &[Verdict]) -> Vec<String> {
    let mut tables = Vec::new();
    let note = |line| {
        if let ComparisonLine::Table(table) = line {
            println!("{table:?}");
            tables.extend(verdicts.contains(&table.result).then_some(table.table));
        }
        Ok(())
    };
    compare(&own.instance.agent.layout, note).await.unwrap();
    tables
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn one_value_among_a_million_rows_and_doubled_rows_are_found_under_pgbench() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let pgbench = || tokio::process::Command::from(source.instance.clients()("pgbench"));
    assert!(pgbench().args(["-iq", "-s10", "app"]).status().await.unwrap().success());
    // pgbench never chooses the account 0, so no update corrects it.
    let more = "INSERT INTO pgbench_accounts VALUES (0, 1, 0); CREATE TABLE audit AS SELECT 'paid'; \
        ALTER TABLE audit REPLICA IDENTITY FULL; ALTER TABLE pgbench_history REPLICA IDENTITY FULL";
    source.instance.psql("app", more).await;
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    assert_eq!(list_tables(&own, &[Verdict::Equal]).await.len(), 5);

    let mut load = pgbench().args(["-n", "-c4", "-R200", "-T3600", "app"]).kill_on_drop(true).spawn().unwrap();
    let alarms = [Verdict::Differs, Verdict::Unchecked];
    for _ in 0..3 {
        assert_eq!(list_tables(&own, &alarms).await, [""; 0]);
    }
    own.instance
        .psql("app", "UPDATE pgbench_accounts SET abalance = 1 WHERE aid = 0; INSERT INTO audit TABLE audit")
        .await;
    assert_eq!(list_tables(&own, &[Verdict::Differs]).await, ["public.audit", "public.pgbench_accounts"]);
    assert!(load.try_wait().unwrap().is_none(), "pgbench has ended early");
    load.kill().await.unwrap();
    reach(&own, &source, MigrationGoal::Here, MigrationPhase::Leading).await;
    assert_eq!(list_tables(&own, &[Verdict::Differs]).await, ["public.audit", "public.pgbench_accounts"]);
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}
