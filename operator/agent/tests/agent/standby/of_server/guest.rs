//! The source is somebody's production, so a follower must never harm it.

use std::fs;

use pgherd_agent::postgres::sql::Session;
use pgherd_core::agent_api::{Phase, TroubleKind};
use pgherd_test_kit::{TIMEOUT, postgres::run};

use super::{COUNT, INSERT, debian::Debian, wait_trouble};
use crate::support::takeover::wait_for;

const NO_SLOT: &str = "NOT EXISTS (TABLE pg_replication_slots)";
const ONE_SLOT: &str = "count(*) = 1 AND bool_and(temporary AND xmin IS NULL) FROM pg_replication_slots";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_slot_covers_a_slow_follower_only_up_to_its_limit() {
    let old = Debian::start();
    let site = old.standby(1).await;
    for (name, value) in [("wal_keep_size", "0"), ("min_wal_size", "2MB"), ("max_wal_size", "5MB")] {
        old.set(name, value);
    }
    let one = site.start(0);
    for (megabytes, slots) in [(12, ONE_SLOT), (30, NO_SLOT)] {
        old.wait_level(&one).await;
        old.wait(ONE_SLOT).await;
        // The agent keeps its session, but the receiver can't connect again.
        old.set_hba("");
        old.sql("SELECT pg_terminate_backend(pid, 9000) FROM pg_stat_replication WHERE state = 'streaming'");
        old.churn(megabytes);
        old.wait(slots).await;
        old.churn(1);
        old.set_hba(super::debian::ADMITS_MOVER);
    }
    wait_trouble(&one, TroubleKind::CopyNeeded, "has deleted the WAL").await;
    assert_eq!(
        (one.psql("postgres", COUNT).await, old.sql(&format!("SELECT {NO_SLOT}"))),
        ("0".to_owned(), "t".to_owned())
    );
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_frozen_and_a_deleted_follower_leave_no_slot() {
    let old = Debian::start();
    let site = old.standby(1).await;
    let one = site.start(0);
    old.wait_level(&one).await;
    one.terminate().await;
    old.wait(NO_SLOT).await;

    let one = site.start(0);
    old.wait_level(&one).await;
    old.wait(ONE_SLOT).await;
    // The agent's tasks end, but its connection stays open and silent.
    let receiver = one.psql("postgres", "SELECT pid FROM pg_stat_wal_receiver").await;
    one.task.abort();
    run(std::process::Command::new("kill").args(["-STOP", &receiver]));
    old.wait(&format!("{NO_SLOT} AND NOT EXISTS (TABLE pg_stat_replication)")).await;
    super::kill(one).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_follower_never_stays_a_synchronous_standby() {
    let old = Debian::start();
    let site = old.standby(1).await;
    old.set("synchronous_standby_names", "*");
    let one = site.start(0);
    for names in ["*", "ANY 1 (other, pgherd_c_0)"] {
        old.set("synchronous_standby_names", names);
        wait_trouble(&one, TroubleKind::ServerUnusable, names).await;
        old.wait(&format!("{NO_SLOT} AND NOT EXISTS (TABLE pg_stat_replication)")).await;
        old.set("synchronous_standby_names", "other");
        old.wait_level(&one).await;
    }
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn copies_take_turns_and_come_to_rest_when_they_fail() {
    let old = Debian::start();
    let mut site = old.standby(1).await;
    let place = old.root.path().join("space");
    let create = format!("CREATE TABLESPACE space LOCATION '{}'", place.display());
    fs::create_dir(&place).unwrap();
    old.sql(&create);
    old.set("log_replication_commands", "on");
    let count_copies =
        || fs::read_to_string(old.root.path().join("log")).unwrap().matches("command: BASE_BACKUP").count();
    let other = Session::connect(old.root.path(), old.port, "postgres", TIMEOUT).await.unwrap();
    other.execute("SELECT pg_create_physical_replication_slot('pgherd_copy_turn', false, true)").await.unwrap();
    let one = site.start(0);
    old.wait("EXISTS (SELECT FROM pg_stat_activity WHERE query LIKE 'READ_REPLICATION_SLOT%' AND now() - backend_start > '2s')").await;
    assert_eq!(count_copies(), 0);
    drop(other);
    wait_trouble(&one, TroubleKind::CopyFailing, "Move their contents to pg_default").await;
    one.terminate().await;
    let one = site.start(0);
    wait_trouble(&one, TroubleKind::CopyFailing, "no more are tried").await;
    old.wait(NO_SLOT).await;
    assert_eq!(count_copies(), 3);

    old.sql("DROP TABLESPACE space");
    site.cluster.config.revision = "changed".to_owned();
    site.deliver(&[&one]);
    old.wait_level(&one).await;

    // Both servers run on one machine, so the folder must be gone before the follower looks for it.
    one.terminate().await;
    for statement in [&create, "DROP TABLESPACE space", INSERT] {
        old.sql(statement);
    }
    fs::remove_dir(&place).unwrap();
    let one = site.start(0);
    wait_trouble(&one, TroubleKind::CopyNeeded, "has created a tablespace").await;
    wait_for(&one, "failed", |status| status.phase == Phase::Failed).await;
    assert_eq!(count_copies(), 4);
    one.terminate().await;
}
