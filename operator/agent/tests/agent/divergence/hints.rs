//! Pages have hints about transactions that a failover discards, and no WAL names those pages. Every instance must end with the rows of
//! its primary. A replica's pages stay dirty here, and reach the disk with their hints when it stops or makes a checkpoint as a primary.

use std::fs;

use pgherd_agent::{
    lease::store::MemoryRegister, postgres::sql::Session, steps::seal::seal, volume::local_state::LocalState,
};
use pgherd_core::{
    agent_api::{DataSource, Phase, SourceReport},
    cluster::register::Term,
    postgres::{segment::Segment, timeline::TimelineId},
};

use crate::support::{
    Cluster, Instance,
    rough::{allow_hints, assert_same_rows, wait_replayed},
    takeover::{bring_up, claim, first_register, seal_all, session, wait_for, wait_write},
};

const SPANS: &str = "began before the last shared checkpoint";
const UNREADABLE: &str = "checkpoint can't be read";
const PREPARE_DELETION: &str = "BEGIN; DELETE FROM public.rows; PREPARE TRANSACTION 'batch'";

fn prepare() -> Cluster {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 3);
    cluster.config.initdb.wal_segment_size = Some(1);
    let parameters = [("autovacuum", "off"), ("max_prepared_transactions", "1")];
    cluster.config.parameters.extend(parameters.map(|(name, value)| (name.into(), value.into())));
    cluster
}

/// Three instances with 10,000 rows. The returned session has run `before`, and all instances have replayed a checkpoint after that.
async fn fill(cluster: &Cluster, before: &str) -> ([Instance; 3], Session) {
    let all: [Instance; 3] = bring_up(cluster, 3).await.try_into().ok().unwrap();
    let rows =
        "CREATE TABLE public.rows (id int PRIMARY KEY); INSERT INTO public.rows SELECT generate_series(1, 10000)";
    wait_write(&all[0], rows).await;
    let batch = session(&all[0], "app").await;
    batch.execute(before).await.unwrap();
    wait_write(&all[0], "CHECKPOINT").await;
    for replica in &all[1..] {
        wait_replayed(replica, &all[0]).await;
    }
    (all, batch)
}

async fn start(before: &str) -> (Cluster, [Instance; 3], Session) {
    let cluster = prepare();
    let (all, batch) = fill(&cluster, before).await;
    (cluster, all, batch)
}

/// Makes `winner` the primary of `term`, whose commits wait for nobody. Its timeline gets the term's number.
async fn elect(cluster: &Cluster, winner: &Instance, term: u32) {
    cluster.register.edit(|register| register.highest_timeline = Some(TimelineId(term - 1)));
    let term = u64::from(term);
    seal_all(cluster, &[winner], term).await;
    claim(cluster, winner, &[], term, 0).await;
    wait_for(winner, "open", |status| status.phase == Phase::Primary && status.term == Term(term)).await;
}

fn source_of(instance: &Instance) -> SourceReport {
    instance.agent.board.status().source.unwrap()
}

/// Only one replica gets the statements `after`, and a client reads its rows. The other replica wins the failover, and runs `at_last`.
/// Returns the source of the replica that was ahead.
async fn lose_with_a_replica_ahead(before: &str, after: &str, at_last: &str) -> SourceReport {
    let (cluster, [first, winner, ahead], batch) = start(before).await;
    seal(&winner.agent, Term(2)).await.unwrap();
    batch.execute(after).await.unwrap();
    allow_hints(&batch).await;
    wait_replayed(&ahead, &first).await;
    let seen = ahead.count_rows().await;
    // The read on the primary logs images of the pages, which must not reach the replica.
    seal(&ahead.agent, Term(2)).await.unwrap();
    assert_eq!(first.count_rows().await, seen);

    elect(&cluster, &winner, 2).await;
    wait_write(&winner, at_last).await;
    assert_same_rows(&[&ahead, &first], &winner).await;
    assert_eq!(source_of(&first).source, DataSource::Rewind, "a primary logs its hints: {:?}", source_of(&first));
    let source = source_of(&ahead);
    for instance in [first, ahead, winner] {
        instance.terminate().await;
    }
    source
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_is_ahead_by_a_long_transaction_with_savepoints_gets_a_new_copy() {
    let before = "BEGIN; SAVEPOINT one; DELETE FROM public.rows; RELEASE one";
    let source = lose_with_a_replica_ahead(before, "SELECT pg_switch_wal(); COMMIT", "SELECT").await;
    assert!(source.reason.contains(SPANS), "{source:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_is_ahead_by_the_commit_of_a_prepared_transaction_gets_a_new_copy() {
    let source =
        lose_with_a_replica_ahead(PREPARE_DELETION, "COMMIT PREPARED 'batch'", "ROLLBACK PREPARED 'batch'").await;
    assert!(source.reason.contains(SPANS), "{source:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_is_ahead_by_the_rollback_of_a_prepared_transaction_gets_a_new_copy() {
    let source =
        lose_with_a_replica_ahead(PREPARE_DELETION, "ROLLBACK PREPARED 'batch'", "COMMIT PREPARED 'batch'").await;
    assert!(source.reason.contains(SPANS), "{source:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_is_ahead_by_a_rollback_and_by_new_transactions_is_rewound() {
    let (cluster, [first, winner, ahead], batch) = start("BEGIN; DELETE FROM public.rows").await;
    seal(&winner.agent, Term(2)).await.unwrap();
    // The lists in the record come before the ID of the prepared transaction.
    let prepare = "BEGIN; CREATE TABLE public.t (); DROP TABLE public.t; SAVEPOINT one; DELETE FROM public.rows WHERE id > 9000; \
                   PREPARE TRANSACTION 'new'";
    for statements in ["ROLLBACK", "SELECT pg_switch_wal()", prepare, "COMMIT PREPARED 'new'"] {
        batch.execute(statements).await.unwrap();
    }
    wait_replayed(&ahead, &first).await;
    assert_eq!(ahead.count_rows().await, 9000);

    elect(&cluster, &winner, 2).await;
    assert_same_rows(&[&ahead, &first], &winner).await;
    assert_eq!(source_of(&ahead).source, DataSource::Rewind, "{:?}", source_of(&ahead));
    for instance in [first, ahead, winner] {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_whose_wal_since_the_checkpoint_is_gone_gets_a_new_copy() {
    let (cluster, [first, winner, ahead], batch) = start("SELECT").await;
    batch.execute("SELECT pg_switch_wal(); DELETE FROM public.rows WHERE id = 1").await.unwrap();
    let segment: String = batch.query("SELECT pg_walfile_name(pg_switch_wal())", &[]).await.unwrap()[0].get(0);
    batch.execute("DELETE FROM public.rows WHERE id = 2").await.unwrap();
    wait_replayed(&winner, &first).await;
    seal(&winner.agent, Term(2)).await.unwrap();
    batch.execute("DELETE FROM public.rows WHERE id = 3").await.unwrap();
    wait_replayed(&ahead, &first).await;
    fs::remove_file(ahead.agent.layout.pgdata.join("pg_wal").join(segment)).unwrap();

    elect(&cluster, &winner, 2).await;
    assert_same_rows(&[&ahead, &first], &winner).await;
    assert!(source_of(&ahead).reason.contains(UNREADABLE), "{:?}", source_of(&ahead));
    for instance in [first, ahead, winner] {
        instance.terminate().await;
    }
}

/// The third instance stops after a client has seen the rollback of the prepared transaction. The second one wins, and commits it.
/// Returns the winner, and the segment in which its timeline begins.
async fn stop_after_a_rollback(cluster: &Cluster, [first, winner, ahead]: [Instance; 3]) -> (Instance, Segment) {
    seal(&winner.agent, Term(2)).await.unwrap();
    wait_write(&first, "ROLLBACK PREPARED 'batch'").await;
    wait_replayed(&ahead, &first).await;
    assert_eq!(ahead.count_rows().await, 10_000);
    ahead.terminate().await;
    first.terminate().await;
    elect(cluster, &winner, 2).await;
    wait_write(&winner, "COMMIT PREPARED 'batch'").await;
    let fork = winner.agent.board.status().history.unwrap().ancestors[0].switch_lsn;
    (winner, Segment::at(TimelineId(2), fork, 1 << 20))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replica_that_is_ahead_and_cannot_start_because_it_has_the_new_timeline_gets_a_new_copy() {
    let (cluster, all, _) = start(PREPARE_DELETION).await;
    let (winner, segment) = stop_after_a_rollback(&cluster, all).await;
    for name in ["00000002.history".to_owned(), segment.to_string()] {
        let [from, to] = ["c-1", "c-2"].map(|pod| cluster.layout(pod).pgdata.join("pg_wal").join(&name));
        fs::copy(from, to).unwrap();
    }

    let again = cluster.start("c-2", "uid-2");
    assert_same_rows(&[&again], &winner).await;
    assert!(source_of(&again).reason.contains(UNREADABLE), "{:?}", source_of(&again));
    again.terminate().await;
    winner.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_replica_whose_control_file_hides_that_it_was_ahead_does_not_follow_as_it_is() {
    let mut cluster = prepare();
    let _minio = cluster.archive_to_minio().await;
    let (all, batch) = fill(&cluster, PREPARE_DELETION).await;
    // The replica's control file gets this position. No page is newer, so its stop does not move the position further.
    allow_hints(&batch).await;
    wait_replayed(&all[1], &all[0]).await;
    let (winner, segment) = stop_after_a_rollback(&cluster, all).await;
    wait_write(&winner, "SELECT pg_switch_wal()").await;
    wait_for(&winner, "archived", |status| status.archive.last_archived_lsn >= Some(segment.end())).await;
    // Without a term, as after a standby's promotion, it asks the archive first. PostgreSQL then leaves out the end of its own WAL.
    let pgdata = cluster.layout("c-2").pgdata;
    LocalState::new(LocalState::read(&pgdata).unwrap().unwrap().member).write(&pgdata).unwrap();

    let again = cluster.start("c-2", "uid-2");
    assert_same_rows(&[&again], &winner).await;
    assert!(source_of(&again).reason.contains(SPANS), "{:?}", source_of(&again));
    again.terminate().await;
    winner.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_that_replayed_the_discarded_commit_as_a_replica_gets_a_new_copy() {
    let (cluster, [first, second, third], batch) = start("BEGIN; DELETE FROM public.rows").await;
    seal(&third.agent, Term(3)).await.unwrap();
    batch.execute("COMMIT").await.unwrap();
    allow_hints(&batch).await;
    wait_replayed(&second, &first).await;
    assert_eq!(second.count_rows().await, 0);
    first.terminate().await;
    elect(&cluster, &second, 2).await;
    wait_write(&second, "CHECKPOINT").await;

    elect(&cluster, &third, 3).await;
    assert_same_rows(&[&second], &third).await;
    assert!(source_of(&second).reason.contains(SPANS), "{:?}", source_of(&second));
    second.terminate().await;
    third.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_whose_promotion_rolled_back_what_the_next_one_has_committed_gets_a_new_copy() {
    let (cluster, [first, second, third], batch) = start("BEGIN; DELETE FROM public.rows").await;
    seal(&second.agent, Term(2)).await.unwrap();
    batch.execute("COMMIT").await.unwrap();
    wait_replayed(&third, &first).await;
    seal(&third.agent, Term(3)).await.unwrap();
    first.terminate().await;
    elect(&cluster, &second, 2).await;
    assert_eq!(second.count_rows().await, 10_000);
    wait_write(&second, "CHECKPOINT").await;

    elect(&cluster, &third, 3).await;
    assert_same_rows(&[&second], &third).await;
    assert!(source_of(&second).reason.contains("rolled back the open transactions"), "{:?}", source_of(&second));
    second.terminate().await;
    third.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_that_is_replaced_before_its_first_checkpoint_keeps_no_dead_index_entries() {
    const BY_INDEX: &str =
        "SELECT count(*) FROM generate_series(1, 100) n WHERE (SELECT true FROM public.rows WHERE id = n)";
    let count_by_index =
        async |instance| session(instance, "app").await.query(BY_INDEX, &[]).await.unwrap()[0].get::<_, i64>(0);
    let (cluster, [first, second, third], _) = start("SELECT").await;
    first.terminate().await;
    seal(&third.agent, Term(3)).await.unwrap();
    elect(&cluster, &second, 2).await;
    wait_write(&second, "DELETE FROM public.rows WHERE id <= 100").await;
    assert_eq!(count_by_index(&second).await, 0);
    wait_write(&second, "CHECKPOINT").await;

    elect(&cluster, &third, 3).await;
    wait_replayed(&second, &third).await;
    let source = source_of(&second);
    // Only a primary believes that an index entry is dead.
    third.terminate().await;
    elect(&cluster, &second, 4).await;
    assert_eq!(count_by_index(&second).await, 100);
    assert!(source.reason.contains("promoted after the last shared checkpoint"), "{source:?}");
    second.terminate().await;
}
