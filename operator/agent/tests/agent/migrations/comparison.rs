//! The comparison finds real differences, and no others, while clients write.

use pgherd_core::postgres::comparison::{ComparisonLine, TableVerdict};
use pgherd_migration::compare::{compare, compare_schemas};

use super::*;

/// The tables that have one of these results.
pub(super) async fn list_tables(own: &Server, verdicts: &[TableVerdict]) -> Vec<String> {
    let mut tables = Vec::new();
    let note = |line| {
        if let ComparisonLine::Table(table) = line {
            println!("{table:?}");
            // Before version 16, PostgreSQL applies rows as the superuser, which the fixture records on the follower alone.
            let is_expected = table.table == "audit.superuser_runs" && pgherd_test_kit::postgres::major_version() < 16;
            tables.extend((verdicts.contains(&table.result) && !is_expected).then_some(table.table));
        }
        Ok(())
    };
    let layout = &own.instance.agent.layout;
    compare(&layout.into(), &layout.run, note).await.unwrap();
    tables
}

/// The objects that differ, and the databases that stay behind.
pub(super) async fn list_objects(own: &Server) -> Vec<String> {
    let mut found = Vec::new();
    let note = |line| {
        if let ComparisonLine::Schema { differences: names, .. } | ComparisonLine::LeftBehind { databases: names } =
            line
        {
            found.extend(names);
        }
        Ok(())
    };
    let layout = &own.instance.agent.layout;
    compare_schemas(&layout.into(), &layout.run, note).await.unwrap();
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn schemas_and_grants_are_compared_apart_from_their_spelling() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    let schema = "CREATE ROLE web; SET ROLE app; CREATE TABLE t (id serial PRIMARY KEY, mail text NOT NULL, \
        state varchar CHECK (state IN ('a', 'b') AND id BETWEEN 1 AND 9), price int DEFAULT 1); CREATE TABLE u (id int PRIMARY KEY); \
        CREATE INDEX by_mail ON t (mail) WHERE state IN ('a', 'b'); CREATE VIEW v AS SELECT id FROM t WHERE state IN ('a', 'c'); \
        CREATE FUNCTION f() RETURNS int RETURN 1";
    source.instance.psql("app", schema).await;
    assert_eq!(reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await, [""; 0]);
    assert_eq!(list_objects(&own).await, [""; 0]);
    let changes = "SET pgherd.migration_guard = off; GRANT SELECT ON t TO web; DROP INDEX by_mail; ALTER TABLE t ALTER mail DROP NOT NULL; \
        CREATE OR REPLACE FUNCTION f() RETURNS int RETURN 2";
    assert_eq!(own.try_as_client(changes), "");
    let expected = [
        "function public.f() (different)",
        "grants on public.t (different)",
        "index by_mail on public.t (only on the source)",
        "table public.t (different)",
    ];
    assert_eq!(list_objects(&own).await, expected);
    await_differences(&own, &request(&own, &source, MigrationGoal::Source), &expected[1..]).await;
    tokio::join!(source.instance.terminate(), own.instance.terminate());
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
    assert_eq!(list_tables(&own, &[TableVerdict::Equal]).await.len(), 5);

    let mut load = pgbench().args(["-n", "-c4", "-R200", "-T3600", "app"]).kill_on_drop(true).spawn().unwrap();
    let alarms = [TableVerdict::Differs, TableVerdict::Unchecked];
    for _ in 0..3 {
        assert_eq!(list_tables(&own, &alarms).await, [""; 0]);
    }
    // Clients have written these tables here, so pgherd does not copy them again.
    own.instance
        .psql("app", "UPDATE pgbench_accounts SET abalance = 1 WHERE aid = 0; INSERT INTO audit TABLE audit")
        .await;
    assert_eq!(list_tables(&own, &[TableVerdict::Differs]).await, ["public.audit", "public.pgbench_accounts"]);
    assert!(load.try_wait().unwrap().is_none(), "pgbench has ended early");
    load.kill().await.unwrap();
    let mut request = request(&own, &source, MigrationGoal::Here);
    await_failure(&own, &request, "public.pgbench_accounts in the database app").await;
    request.options.left_out_rows = vec!["public.audit".into(), "public.pgbench_accounts".into()];
    repeat(&own, &request, |report| report.phase == MigrationPhase::Leading && report.message.is_none()).await;
    assert_eq!(list_tables(&own, &[TableVerdict::Differs]).await, ["public.audit", "public.pgbench_accounts"]);
    tokio::join!(source.instance.terminate(), own.instance.terminate());
}
