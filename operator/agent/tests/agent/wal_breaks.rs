//! The archive has every WAL file, but no replay gets through them. A recovery then fails, and names the position that it can reach.

use std::{ffi::OsStr, fs, sync::Arc};

use jiff::Timestamp;
use pgherd_agent::{archive::store_access::own_location, lease::store::MemoryRegister, postgres::binaries::Binaries};
use pgherd_backup::{store::ObjectStore, wal::segment_name};
use pgherd_core::{
    agent_api::{Bootstrap, InstanceStatus, Phase, RecoveryTarget, WalJudge},
    backup::record::BackupLocation,
    cluster::register::{Register, VoterSet},
    postgres::{lsn::Lsn, segment::is_segment_name, timeline::TimelineId},
};
use pgherd_test_kit::{
    broken_wal::{Damage, find_offered_position},
    server::Server,
};

use crate::{
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        electing::wait_primary,
        restoring::{has_ended, operate, request},
        takeover::{bring_up, first_register, session, wait_for, wait_write, written},
    },
};

const ROW: &str = "INSERT INTO public.rows VALUES (1)";

pub(crate) fn build_cluster() -> Cluster {
    let mut cluster =
        Cluster::new(MemoryRegister::new(Register { quorum: VoterSet::default(), ..first_register() }), 1);
    cluster.fake_program(CLIENT);
    cluster.config.store = None;
    cluster.config.initdb.wal_segment_size = Some(1);
    cluster
}

/// A single instance with a backup, and with one archived row after it.
pub(crate) async fn start_source() -> (Cluster, Server, Instance) {
    let mut cluster = build_cluster();
    let minio = cluster.archive_to_minio().await;
    let primary = bring_up(&cluster, 1).await.remove(0);
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_write(&primary, "CREATE TABLE public.rows (id int)").await;
    back_up(&primary).await;
    wait_write(&primary, ROW).await;
    write_and_archive(&primary).await;
    (cluster, minio, primary)
}

/// Where the next record will begin.
pub(crate) async fn find_next_record(primary: &Instance) -> Lsn {
    let rows = session(primary, "postgres").await.query("SELECT pg_current_wal_insert_lsn()::text", &[]).await.unwrap();
    rows[0].get::<_, &str>(0).parse().unwrap()
}

/// Archives one more row, and damages its WAL in the store. Returns the name of the segment.
pub(crate) async fn archive_broken_row(primary: &Instance, damage: fn(Lsn) -> Damage) -> String {
    let begin = find_next_record(primary).await;
    wait_write(primary, ROW).await;
    write_and_archive(primary).await;
    let location = own_location(&primary.agent).unwrap();
    let name = segment_name(primary.agent.board.status().history.unwrap().timeline, begin, 1 << 20);
    damage(begin).apply(&ObjectStore::connect(&location.store).await.unwrap(), &location, &name).await;
    name
}

pub(crate) fn recover_from(source: &Instance, target: RecoveryTarget) -> Bootstrap {
    let from = BackupLocation { cluster: own_location(&source.agent).unwrap(), backup_id: String::new() };
    Bootstrap::Recovery { from, target, timeline: None, judge: WalJudge::default() }
}

/// Returns the message of a recovery that must not open.
pub(crate) async fn await_failure(copy: &Instance) -> String {
    let has_failed = |status: &InstanceStatus| {
        assert_eq!(status.member, None, "the copy has opened");
        status.phase == Phase::Failed
    };
    wait_for(copy, "failed", has_failed).await.message
}

/// A copy to `target` must fail. It then gets the target that it offers. Returns its message, and its number of rows.
pub(crate) async fn accept_early_end(source: &Instance, target: RecoveryTarget) -> (String, i64) {
    let mut cluster = build_cluster();
    cluster.config.bootstrap = recover_from(source, target);
    let copy = cluster.start("c-0", "uid-0");
    let message = await_failure(&copy).await;
    let accepted = recover_from(source, RecoveryTarget::Lsn(find_offered_position(&message)));
    copy.config.send_modify(|config| Arc::make_mut(config).bootstrap = accepted);
    wait_for(&copy, "open", |status| status.phase == Phase::Primary).await;
    let rows = copy.count_rows().await;
    copy.terminate().await;
    (message, rows)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_does_not_open_before_a_damaged_record_in_the_last_segment() {
    let (_cluster, _minio, source) = start_source().await;
    wait_write(&source, ROW).await;
    let segment = archive_broken_row(&source, Damage::Record).await;
    let (message, rows) = accept_early_end(&source, RecoveryTarget::Latest).await;
    assert!(message.contains(&segment) && message.contains("checksum"), "{message}");
    assert_eq!(rows, 2);
    source.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn every_kind_of_target_behind_a_damaged_record_or_object_offers_a_position_that_works() {
    let damages: [fn(Lsn) -> Damage; 2] = [Damage::Record, |_| Damage::Object];
    for damage in damages {
        let (_cluster, _minio, source) = start_source().await;
        let segment = archive_broken_row(&source, damage).await;
        wait_write(&source, ROW).await;
        write_and_archive(&source).await;
        wait_write(&source, ROW).await;
        let (time, position) = (Timestamp::now().to_string(), written(&source).await);
        wait_write(&source, ROW).await;
        write_and_archive(&source).await;
        for target in [RecoveryTarget::Time(time), RecoveryTarget::Lsn(position), RecoveryTarget::Latest] {
            let (message, rows) = accept_early_end(&source, target.clone()).await;
            assert!(message.contains(&segment) && rows == 1, "{target:?} has {rows} rows: {message}");
        }
        source.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_lets_postgres_try_stays_closed_until_postgres_reaches_the_target() {
    let (_cluster, _minio, source) = start_source().await;
    let begin = find_next_record(&source).await;
    wait_write(&source, ROW).await;
    let target = RecoveryTarget::Time(Timestamp::now().to_string());
    wait_write(&source, ROW).await;
    write_and_archive(&source).await;
    let (location, segment) = (own_location(&source.agent).unwrap(), segment_name(TimelineId(1), begin, 1 << 20));
    let store = ObjectStore::connect(&location.store).await.unwrap();
    let whole = store.get(&location.wal_key(&segment)).await.unwrap().unwrap();
    Damage::Record(begin).apply(&store, &location, &segment).await;

    let mut cluster = build_cluster();
    cluster.config.bootstrap = recover_from(&source, target);
    let copy = cluster.start("c-0", "uid-0");
    let refusal = await_failure(&copy).await;
    assert!(refusal.contains("not possible") && refusal.contains("letPostgresTry"), "{refusal}");
    copy.config.send_modify(|config| {
        let Bootstrap::Recovery { judge, .. } = &mut Arc::make_mut(config).bootstrap else { panic!("it is no copy") };
        *judge = WalJudge::Postgres;
    });
    let has_tried =
        |status: &InstanceStatus| status.phase == Phase::Failed && !status.message.contains("letPostgresTry");
    let tried = wait_for(&copy, "failed in PostgreSQL", has_tried).await;
    assert!(tried.member.is_none() && tried.message.contains(&segment), "{}", tried.message);

    store.put(&location.wal_key(&segment), whole).await.unwrap();
    wait_for(&copy, "open", |status| status.phase == Phase::Primary).await;
    assert_eq!(copy.count_rows().await, 2);
    copy.terminate().await;
    source.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_that_ends_early_can_be_rolled_back() {
    let (cluster, _minio, primary) = start_source().await;
    archive_broken_row(&primary, Damage::Record).await;
    let has_failed = |register: &Register| {
        assert!(!has_ended(register, "all"), "the restore has completed");
        primary.agent.board.status().phase == Phase::Failed
    };
    operate(&cluster, &[&primary], Some(&request("all", RecoveryTarget::Latest)), has_failed).await.unwrap();
    operate(&cluster, &[&primary], None, |register| has_ended(register, "all")).await.unwrap();
    wait_for(&primary, "open", |status| status.phase == Phase::Primary).await;
    assert_eq!(primary.count_rows().await, 2);

    // The break is known now, so the cluster does not stop for it again.
    let again = request("again", RecoveryTarget::Latest);
    let why = operate(&cluster, &[&primary], Some(&again), Register::awaits_restore).await.unwrap_err();
    let accepted = request("part", RecoveryTarget::Lsn(find_offered_position(&why)));
    operate(&cluster, &[&primary], Some(&accepted), |register| has_ended(register, "part")).await.unwrap();
    wait_for(&primary, "open", |status| status.phase == Phase::Primary).await;
    assert_eq!(primary.count_rows().await, 1);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_reset_of_the_wal_ends_the_window_until_the_next_backup() {
    let (cluster, _minio, primary) = start_source().await;
    wait_write(&primary, "CHECKPOINT").await;
    write_and_archive(&primary).await;
    let pgdata = primary.agent.layout.pgdata.clone();
    primary.lose_power().await;
    for file in fs::read_dir(pgdata.join("pg_wal")).unwrap().map(Result::unwrap) {
        if is_segment_name(file.file_name().to_str().unwrap()) {
            fs::remove_file(file.path()).unwrap();
        }
    }
    let primary = cluster.start("c-0", "uid-0");
    wait_for(&primary, "failed", |status| status.health.is_wal_destroyed).await;
    let paused = primary.agent.acting.lock().await;
    wait_for(&primary, "down", |_| !pgdata.join("postmaster.pid").exists()).await;
    Binaries::observe().unwrap().run("pg_resetwal", &[OsStr::new("-f"), pgdata.as_os_str()], &[]).await.unwrap();
    drop(paused);
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_for(&primary, "done with its first look", |status| status.archive.look.is_some()).await;
    wait_write(&primary, ROW).await;
    write_and_archive(&primary).await;

    wait_for(&primary, "without a window", |status| status.archive.window.is_none()).await;
    let (message, rows) = accept_early_end(&primary, RecoveryTarget::Latest).await;
    assert!(message.contains("pg_resetwal") && rows == 1, "{rows} rows: {message}");

    back_up(&primary).await;
    write_and_archive(&primary).await;
    let has_one_backup = |status: &InstanceStatus| status.archive.window.as_ref().is_some_and(|it| it.backups == 1);
    wait_for(&primary, "with a new window", has_one_backup).await;
    let mut copies = build_cluster();
    copies.config.bootstrap = recover_from(&primary, RecoveryTarget::Latest);
    let copy = bring_up(&copies, 1).await.remove(0);
    assert_eq!(copy.count_rows().await, 2);
    copy.terminate().await;
    primary.terminate().await;
}
