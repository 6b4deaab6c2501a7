//! While commits wait for no replica, a candidate replays the archive before it reports its position (I15).

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::{
    agent_api::{ArchiveFinding, Phase, SealReport, SealRequest},
    cluster::{register::Term, transitions::register_observed},
    postgres::timeline::TimelineId,
};
use pgherd_test_kit::server::Server;

use crate::{
    origins::write_and_archive,
    support::{
        Cluster, Instance,
        rough::{SAVEPOINTS, begin_batch},
        takeover::{bring_up, claim, first_register, wait_for, wait_report, wait_seal, wait_write, wake, written},
    },
};

/// These rows fill more than one WAL segment of 1 MiB.
const INSERT: &str = "INSERT INTO public.rows SELECT generate_series(1, 20000)";

/// A primary and its replica, for which commits do not wait.
async fn start_pair() -> (Cluster, Server, Instance, Instance) {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let minio = cluster.archive_to_minio().await;
    cluster.config.initdb.wal_segment_size = Some(1);
    let mut all = bring_up(&cluster, 2).await;
    let (replica, primary) = (all.pop().unwrap(), all.pop().unwrap());
    wait_write(&primary, "CREATE TABLE public.rows (id int)").await;
    cluster.register.edit(|register| register.quorum.acks = 0);
    record(&cluster, &primary).await;
    (cluster, minio, primary, replica)
}

/// Writes the primary's timeline into the register, as the operator does.
async fn record(cluster: &Cluster, primary: &Instance) {
    let status = wait_for(primary, "primary", |status| status.phase == Phase::Primary && status.is_primary).await;
    cluster.register.edit(|register| *register = register_observed(register, &status).unwrap());
    wake(&[primary]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_was_away_is_promoted_with_all_archived_commits_of_two_timelines() {
    let (cluster, _minio, primary, replica) = start_pair().await;
    replica.terminate().await;
    wait_write(&primary, INSERT).await;
    write_and_archive(&primary).await;
    wait_seal(&cluster, &primary, 2).await;
    claim(&cluster, &primary, &[], 2, 0).await;
    record(&cluster, &primary).await;
    wait_write(&primary, INSERT).await;
    let end = written(&primary).await;
    write_and_archive(&primary).await;
    primary.lose_power().await;

    let replica = cluster.start("c-1", "again");
    let report = wait_seal(&cluster, &replica, 3).await;
    assert!(report.replayed_lsn >= end, "{report:?} has not reached {end}");
    assert_eq!((report.term, report.history.timeline), (Term(2), TimelineId(2)));
    claim(&cluster, &replica, &[], 3, 0).await;
    record(&cluster, &replica).await;
    assert_eq!(replica.count_rows().await, 40_000);
    write_and_archive(&replica).await;
    replica.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seal_needs_no_store_and_no_session_and_replays_the_archive_unasked_only_without_a_quorum() {
    let (cluster, mut minio, primary, replica) = start_pair().await;
    let _batch = begin_batch(&primary, &[&replica], SAVEPOINTS).await;
    replica.terminate().await;
    wait_write(&primary, INSERT).await;
    let end = written(&primary).await;
    write_and_archive(&primary).await;
    primary.lose_power().await;

    cluster.register.edit(|register| register.quorum.acks = 1);
    let replica = cluster.start("c-1", "again");
    let with_quorum = wait_seal(&cluster, &replica, 2).await;
    assert!(with_quorum.reach() < end && matches!(with_quorum.archive, ArchiveFinding::Further(_)), "{with_quorum:?}");
    let without_store = SealReport { archive: ArchiveFinding::Unreachable, ..with_quorum };

    minio.freeze();
    cluster.register.edit(|register| register.quorum.acks = 0);
    assert_eq!(wait_seal(&cluster, &replica, 2).await, without_store);
    let timed_out_at = replica.agent.archive.intake.lock().await.timed_out_at;
    assert!(timed_out_at.is_some(), "the seal's own timeout must end the wait, and not the longer one of the store");

    minio.stop();
    assert_eq!(wait_seal(&cluster, &replica, 2).await, without_store);

    minio.start_again().await;
    let report = wait_seal(&cluster, &replica, 2).await;
    assert!(report.replayed_lsn >= end, "{report:?} has not reached {end}");
    claim(&cluster, &replica, &[], 2, 0).await;
    record(&cluster, &replica).await;
    assert_eq!(replica.count_rows().await, 20_000);
    replica.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_is_forced_despite_a_quorum_replays_the_archive_first() {
    let (cluster, _minio, primary, replica) = start_pair().await;
    replica.terminate().await;
    wait_write(&primary, INSERT).await;
    let end = written(&primary).await;
    write_and_archive(&primary).await;
    primary.lose_power().await;

    cluster.register.edit(|register| (register.quorum.acks, register.seal_term) = (1, Term(2)));
    let replica = cluster.start("c-1", "again");
    let report = wait_report(&replica, SealRequest { term: Term(2), replays_archive: true }).await;
    assert!(
        report.replayed_lsn >= end && report.archive == ArchiveFinding::Replayed,
        "{report:?} has not reached {end}"
    );
    replica.terminate().await;
}
