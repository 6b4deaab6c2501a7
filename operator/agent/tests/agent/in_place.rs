//! A restore in place with real agents: the rollback when it fails, and the data that a time stands for.

use std::{fs, sync::Arc};

use jiff::Timestamp;
use nix::sys::signal::{Signal, kill};
use pgherd_agent::{archive::store_access::own_location, lease::store::MemoryRegister, postgres::stray};
use pgherd_core::{
    agent_api::{Bootstrap, DataSource, InstanceConfig, Phase, RecoveryTarget, SourceReport, WalJudge},
    backup::record::BackupLocation,
    cluster::{
        register::{Register, VoterSet},
        restore::RestoreRequest,
        rollback::{FailedAttempts, Rollback, register_committed},
    },
    postgres::timeline::TimelineId,
};
use pgherd_test_kit::server::Server;

use crate::{
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        restoring::{has_ended, operate, request},
        rough::{allow_hints, assert_same_rows, wait_replayed},
        takeover::{bring_up, first_register, has_aside, session, streams, wait_for, wait_write},
    },
};

/// While a file of this name lies beside the client, a recovery to a target waits for its WAL.
const HOLD: &str = "executable.hold";

pub(crate) fn prepare(instances: u32) -> Cluster {
    let quorum = VoterSet { voters: Vec::new(), acks: instances - 1 };
    let mut cluster = Cluster::new(MemoryRegister::new(Register { quorum, ..first_register() }), instances);
    let hold = "\nselect(undef, undef, undef, 0.05) while -e \"$0.hold\" && -e 'recovery.signal';\n";
    cluster.fake_program(&CLIENT.replacen('\n', hold, 1));
    cluster.config.initdb.wal_segment_size = Some(1);
    cluster
}

/// A cluster with a backup of the empty table `marks`.
pub(crate) async fn start(instances: u32) -> (Cluster, Server, Vec<Instance>) {
    let mut cluster = prepare(instances);
    let minio = Server::start_minio(cluster.root.path()).await;
    cluster.config.store = Some(minio.config.clone());
    let all = bring_up(&cluster, instances as usize).await;
    operate(&cluster, &[&all[0]], None, |register| register.timeline.is_some()).await.unwrap();
    wait_write(&all[0], "CREATE TABLE public.marks (name text)").await;
    back_up(&all[0]).await;
    (cluster, minio, all)
}

/// Commits a row, and gives a time right after that.
pub(crate) async fn mark(primary: &Instance, name: &str) -> RecoveryTarget {
    wait_write(primary, &format!("INSERT INTO public.marks VALUES ('{name}')")).await;
    RecoveryTarget::Time(Timestamp::now().to_string())
}

pub(crate) async fn read_marks(instance: &Instance) -> String {
    let query = "SELECT coalesce(string_agg(name, ' ' ORDER BY name), '') FROM public.marks";
    session(instance, "app").await.query(query, &[]).await.unwrap()[0].get(0)
}

fn failed_attempts(register: &Register) -> FailedAttempts {
    match register.rollback() {
        Some(Rollback::Possible { failed_attempts, .. }) => failed_attempts.clone(),
        _ => FailedAttempts::default(),
    }
}

pub(crate) async fn restore(cluster: &Cluster, primary: &Instance, request: &RestoreRequest) {
    operate(cluster, &[primary], Some(request), |register| has_ended(register, &request.id)).await.unwrap();
    wait_for(primary, "open", |status| status.phase == Phase::Primary).await;
}

/// Flips a bit in the middle of the backup's data, which no check before the stop reads. A second call mends it.
async fn flip_a_bit(minio: &Server, instance: &Instance) {
    let (store, root) = (minio.store().await, own_location(&instance.agent).unwrap().root());
    let objects = store.list(&format!("{root}/base/")).await.unwrap();
    let (key, _) = objects.into_iter().find(|(key, _)| key.ends_with("/base.tar.zst.0000")).unwrap();
    let mut bytes = store.get(&key).await.unwrap().unwrap().to_vec();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    store.put(&key, bytes.into()).await.unwrap();
}

/// A client sees on the replica that all rows are deleted, and a restore brings them back. `before` runs in the deleting session before the
/// last checkpoint, of which the replica makes no restartpoint, and `after` runs after the restore's target. Returns the replica's source.
async fn undo_a_deletion(before: &str, after: &str) -> SourceReport {
    let (cluster, _minio, mut all) = start(2).await;
    let (replica, primary) = (all.pop().unwrap(), all.pop().unwrap());
    let rows = "CREATE TABLE public.rows WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 10000) AS id";
    wait_write(&primary, rows).await;
    let batch = session(&primary, "app").await;
    batch.execute(before).await.unwrap();
    wait_write(&primary, "CHECKPOINT").await;
    let undo = request("undo", mark(&primary, "target").await);
    batch.execute(after).await.unwrap();
    allow_hints(&batch).await;
    wait_replayed(&replica, &primary).await;
    assert_eq!(replica.count_rows().await, 0);

    restore(&cluster, &primary, &undo).await;
    assert_same_rows(&[&replica], &primary).await;
    assert_eq!(replica.count_rows().await, 10_000);
    let source = replica.agent.board.status().source.unwrap();
    replica.terminate().await;
    primary.terminate().await;
    source
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_gets_a_new_copy_if_a_restore_discards_the_commit_of_a_long_transaction() {
    let source = undo_a_deletion("BEGIN; DELETE FROM public.rows", "COMMIT").await;
    assert!(source.reason.contains("began before the last shared checkpoint"), "{source:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_is_rewound_if_a_restore_discards_only_transactions_after_the_last_checkpoint() {
    let source = undo_a_deletion("SELECT", "DELETE FROM public.rows").await;
    assert_eq!(source.source, DataSource::Rewind, "{source:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_fails_is_rolled_back_with_every_commit_although_its_pod_was_replaced() {
    let (cluster, minio, mut all) = start(2).await;
    let (replica, primary) = (all.pop().unwrap(), all.pop().unwrap());
    let members = [&primary, &replica].map(|instance| instance.agent.board.status().member);
    let failing = request("failing", mark(&primary, "early").await);
    mark(&primary, "late").await;
    flip_a_bit(&minio, &primary).await;
    operate(&cluster, &[&primary, &replica], Some(&failing), |it| failed_attempts(it).failures > 0).await.unwrap();
    let last = failed_attempts(&cluster.register.view().register).last_failure.unwrap();
    assert!(last.starts_with("failed to restore the backup") && has_aside(&primary), "{last}");

    // The replica goes on with the restore, so both have set their data aside.
    primary.terminate().await;
    let failures = failed_attempts(&cluster.register.view().register).failures;
    let has_failed_again =
        |it: &Register| failed_attempts(it).interruptions == 1 && failed_attempts(it).failures > failures;
    operate(&cluster, &[&replica], Some(&failing), has_failed_again).await.unwrap();
    assert!(has_aside(&replica));
    let primary = cluster.start("c-0", "uid-again");

    operate(&cluster, &[&primary, &replica], None, |it| has_ended(it, "failing")).await.unwrap();
    wait_for(&primary, "open", |status| status.phase == Phase::Primary).await;
    wait_for(&replica, "streaming", streams).await;
    assert_eq!(
        [&primary, &replica].map(|instance| instance.agent.board.status().member),
        members,
        "nothing was rewound or copied"
    );
    mark(&primary, "new").await;
    assert_eq!(read_marks(&primary).await, "early late new");
    assert!(!has_aside(&primary) && !has_aside(&replica));
    replica.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_hangs_yields_to_a_new_request_with_or_without_a_rollback() {
    let (cluster, _minio, mut all) = start(1).await;
    let primary = all.pop().unwrap();
    let (first, second) = (mark(&primary, "a").await, mark(&primary, "b").await);
    mark(&primary, "c").await;
    let hold = cluster.root.path().join(HOLD);
    let hang = async |id: &str| {
        let replays =
            |it: &Register| it.restore_of_term().is_some() && primary.agent.board.status().message == "replaying WAL";
        operate(&cluster, &[&primary], Some(&request(id, first.clone())), replays).await.unwrap();
    };
    fs::write(&hold, "").unwrap();
    hang("hanging").await;
    let future = request("future", RecoveryTarget::Time("2100-01-01T00:00:00Z".to_owned()));
    let refusal = operate(&cluster, &[&primary], Some(&future), |_| false).await.unwrap_err();
    assert!(refusal.contains("is in the future"), "{refusal}");
    assert_eq!(read_marks(&primary).await, "a b c");

    // An agent of an earlier release leaves no record for a rollback, so an instance without data checks the next request.
    hang("without-a-rollback").await;
    cluster.register.edit(|it| *it = register_committed(it).unwrap());
    let next = request("next", second);
    operate(&cluster, &[&primary], Some(&next), |it| it.restore.as_ref().unwrap().id == "next").await.unwrap();
    fs::remove_file(hold).unwrap();
    restore(&cluster, &primary, &next).await;
    assert_eq!(read_marks(&primary).await, "a b");
    assert!(has_aside(&primary) && cluster.register.view().register.rollback().is_none());
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_is_killed_in_its_last_moment_still_ends_at_its_target_on_a_new_timeline() {
    let (cluster, _minio, mut all) = start(1).await;
    let primary = all.pop().unwrap();
    let killed = request("killed", mark(&primary, "a").await);
    mark(&primary, "mistake").await;
    let (hold, pgdata) = (cluster.root.path().join(HOLD), &primary.agent.layout.pgdata);
    let signal = pgdata.join("recovery.signal");
    let checkpointer = || stray::of_kind(pgdata, "checkpointer").pop();
    fs::write(&hold, "").unwrap();
    operate(&cluster, &[&primary], Some(&killed), |_| signal.exists() && checkpointer().is_some()).await.unwrap();

    // Without its checkpointer, the server gets no further than to the choice of a new timeline.
    kill(checkpointer().unwrap(), Signal::SIGSTOP).unwrap();
    fs::remove_file(hold).unwrap();
    operate(&cluster, &[&primary], Some(&killed), |_| !signal.exists()).await.unwrap();
    stray::kill_all(pgdata);

    restore(&cluster, &primary, &killed).await;
    assert_eq!(read_marks(&primary).await, "a");
    assert_eq!(cluster.register.view().register.timeline, Some(TimelineId(2)));
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_that_an_earlier_restore_left_behind_gives_the_data_of_that_time() {
    let (cluster, _minio, mut all) = start(1).await;
    let primary = all.pop().unwrap();
    let too_early = mark(&primary, "a").await;
    // This is what DROP DATABASE does before it waits for a checkpoint.
    wait_write(&primary, "CREATE DATABASE doomed").await;
    wait_write(&primary, "UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'doomed'").await;
    let right = mark(&primary, "b").await;
    mark(&primary, "mistake").await;
    restore(&cluster, &primary, &request("too-early", too_early)).await;
    let on_the_second = mark(&primary, "x").await;
    assert_eq!(read_marks(&primary).await, "a x");

    restore(&cluster, &primary, &request("right", right)).await;
    assert_eq!(read_marks(&primary).await, "a b");
    let checked = cluster.register.view().register.restore.unwrap().checked.unwrap();
    assert!(
        matches!(checked.target, RecoveryTarget::Lsn(_)),
        "the WAL is not searched again after the stop: {checked:?}"
    );
    let source = primary.agent.board.status().source.unwrap();
    assert!(source.reason.ends_with("on timeline 1") && source.last_transaction.is_some(), "{source:?}");
    assert!(source.differences.concat().ends_with("restore to an earlier target): doomed"), "{source:?}");

    let from = BackupLocation { cluster: own_location(&primary.agent).unwrap(), backup_id: String::new() };
    primary.terminate().await;
    for (target, timeline, marks) in [(on_the_second, None, "a x"), (RecoveryTarget::Latest, Some(1), "a b mistake")] {
        let mut copy = prepare(1);
        copy.config.store = None;
        copy.config.bootstrap = Bootstrap::Recovery {
            from: from.clone(),
            target,
            timeline: timeline.map(TimelineId),
            judge: WalJudge::default(),
        };
        let instance = bring_up(&copy, 1).await.pop().unwrap();
        assert_eq!(read_marks(&instance).await, marks);
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_is_refused_before_the_download_for_later_data_of_its_own_or_another_major_version() {
    let (_first, minio, mut all) = start(1).await;
    let original = all.pop().unwrap();
    let from = BackupLocation { cluster: own_location(&original.agent).unwrap(), backup_id: String::new() };
    original.terminate().await;
    let manifest = || {
        let mut cluster = prepare(1);
        cluster.config.store = Some(minio.config.clone());
        cluster.config.store.as_mut().unwrap().prefix = "two".to_owned();
        cluster.config.bootstrap = Bootstrap::Recovery {
            from: from.clone(),
            target: RecoveryTarget::Immediate,
            timeline: None,
            judge: WalJudge::default(),
        };
        cluster
    };
    let second = manifest();
    let recovered = bring_up(&second, 1).await.pop().unwrap();
    back_up(&recovered).await;
    recovered.terminate().await;

    let third = manifest();
    let again = third.start("c-0", "uid-0");
    let said = wait_for(&again, "refused", |status| status.phase == Phase::Failed).await.message;
    assert!(said.contains("It holds later data of this cluster: its newest backup ended at 2"), "{said}");
    assert!(said.contains("point spec.bootstrap.recovery.from there") && said.contains("prefix: \"two\""), "{said}");

    let store = minio.store().await;
    let objects = store.list(&format!("{}/base/", from.cluster.root())).await.unwrap();
    let (key, _) = objects.into_iter().find(|(key, _)| key.ends_with("/backup.json")).unwrap();
    let mut record: serde_json::Value = serde_json::from_slice(&store.get(&key).await.unwrap().unwrap()).unwrap();
    record["serverVersion"] = 140_001.into();
    record.as_object_mut().unwrap().retain(|name, _| name != "checksum" && name != "indexSha256");
    store.put(&key, record.to_string().into()).await.unwrap();
    again.config.send_replace(Arc::new(InstanceConfig { store: None, ..third.config.clone() }));
    let said = wait_for(&again, "refused", |status| status.message.contains("is of PostgreSQL 14")).await.message;
    assert!(said.contains("set spec.version: 14") && !again.agent.layout.pgdata.exists(), "{said}");
    again.terminate().await;
}
