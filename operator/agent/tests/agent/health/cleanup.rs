//! The primary reports that it is running out of transaction IDs, and what holds them.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_refuses_transaction_ids_says_so_and_names_what_holds_them() {
    let mut cluster = build_cluster(1);
    for (name, value) in [
        ("autovacuum_freeze_max_age", "100000"),
        ("max_prepared_transactions", "1"),
        ("wal_level", "logical"),
        ("log_min_messages", "error"),
    ] {
        cluster.config.parameters.insert(name.into(), value.into());
    }
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let (app, other) = (session(&primary, "app").await, session(&primary, "postgres").await);
    app.execute("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')").await.unwrap();
    app.execute("CREATE TABLE public.old (id int)").await.unwrap();
    // The lock keeps autovacuum from repairing the table.
    app.execute("BEGIN; LOCK public.old; PREPARE TRANSACTION 'it''s'").await.unwrap();
    let burn = "DO $$ BEGIN FOR i IN 1..101000 LOOP PERFORM txid_current(); ROLLBACK; END LOOP; END $$";
    app.execute_within(burn, crate::support::takeover::TIMEOUT).await.unwrap();
    assert_eq!(primary.agent.board.status().health.wraparound, None);

    let ancient = "(txid_current() + 2147483648 + 2000000)::text::xid";
    app.execute(&format!("UPDATE pg_class SET relfrozenxid = {ancient} WHERE relname = 'old'")).await.unwrap();
    app.execute(&format!("UPDATE pg_database SET datfrozenxid = {ancient} WHERE datname = 'app'")).await.unwrap();
    other.execute("VACUUM FREEZE pg_am").await.unwrap();
    let refusal = other.execute("SELECT txid_current()").await.unwrap_err();
    assert!(refusal.refusal().unwrap().contains("wraparound"), "{refusal:?}");

    let health = wait_for(&primary, "wraparound", |status| status.health.wraparound.is_some()).await.health;
    assert_eq!(health.wraparound.map(|found| (found.database, found.is_reached)), Some(("app".to_owned(), true)));
    assert_eq!(health.cleanup_blockers.len(), 2, "{:?}", health.cleanup_blockers);
    for blocker in &health.cleanup_blockers {
        app.execute(blocker.split_once('\n').unwrap().1).await.unwrap();
    }
    wait_for(&primary, "no blockers", |status| status.health.cleanup_blockers.is_empty()).await;
    primary.terminate().await;
}
