//! The former server follows the promoted cluster, and takes the writes back.

use std::{fs, process::Command, time::Duration};

use pgherd_core::{
    agent_api::{FailbackNeeds, OutsideReplicaReport, ReplicaLogin},
    cluster::quorum::NO_VOTER,
    postgres::shutdown::Shutdown,
};
use pgherd_test_kit::{postgres::run, wait_until};

use super::{COUNT, INSERT, PASSWORD, Site, debian::Debian, read_control_data};
use crate::{
    standby::site::follower,
    support::{
        Instance,
        takeover::{wait_for, wake, written},
    },
};

const STREAMS: &str = "EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')";

async fn follow_with_failback() -> (Debian, Site, Instance) {
    let old = Debian::start();
    let mut site = old.standby(1).await;
    site.cluster.config.outside_replica = Some(ReplicaLogin { role: "mover".to_owned(), address: None });
    let one = site.start(0);
    old.wait_level(&one).await;
    (old, site, one)
}

/// Starts the former server as a replica, with these further settings.
fn follow(old: &Debian, primary: &Instance, settings: &str) {
    let (port, password) = (primary.agent.layout.postgres_port, PASSWORD.replace('\'', "''"));
    let settings = format!(
        "{settings}\nwal_retrieve_retry_interval = 1s\nprimary_conninfo = 'host=localhost port={port} user=mover password={password}'\n"
    );
    fs::write(old.etc().join("conf.d/follow.conf"), settings).unwrap();
    fs::write(old.data().join("standby.signal"), "").unwrap();
    old.control("start");
}

pub(super) async fn move_in_and_follow() -> (Debian, Site, Instance) {
    let (old, mut site, one) = follow_with_failback().await;
    site.take_over(&[&one], old.stop()).await;
    follow(&old, &one, "max_wal_senders = 20");
    one.psql("postgres", INSERT).await;
    old.wait(&format!("({COUNT}) = 10")).await;
    (old, site, one)
}

/// Stops the primary while the replica's receiver is frozen behind more WAL than a socket holds. It wakes `lag` after the stop
/// has begun, or after its end. Returns the manual's condition for promoting the replica.
async fn stop_with_lag(old: &Debian, primary: Instance, lag: Option<Duration>) -> String {
    let (receiver, pgdata) = (old.sql("SELECT pid FROM pg_stat_wal_receiver"), primary.agent.layout.pgdata.clone());
    let signal = |name| drop(run(Command::new("kill").args([name, receiver.as_str()])));
    signal("-STOP");
    primary
        .psql("postgres", &format!("SELECT pg_logical_emit_message(true, '', repeat('x', 12 << 20)); {INSERT}"))
        .await;
    let (stopped, read_stop) = (tokio::spawn(primary.terminate()), || read_control_data(&pgdata).parse::<Shutdown>());
    if let Some(lag) = lag {
        wait_until("the stop begins", async || {
            fs::read_to_string(pgdata.join("postmaster.pid")).unwrap().contains("stopping")
        })
        .await;
        tokio::time::sleep(lag).await;
        signal("-CONT");
    }
    stopped.await.unwrap();
    if lag.is_none() {
        signal("-CONT");
    }
    old.wait(&format!("NOT {STREAMS}")).await;
    format!("pg_last_wal_replay_lsn() - '{}' BETWEEN 1 AND 200", read_stop().unwrap().checkpoint)
}

async fn wait_failback(instance: &Instance, expected: &FailbackNeeds) {
    let found = |status: &_| follower(status).readiness.and_then(|found| found.failback);
    wait_for(instance, &format!("{expected:?}"), |status| found(status).as_ref() == Some(expected)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_source_that_has_raised_the_named_settings_replays_after_the_promotion() {
    let (old, mut site, one) = follow_with_failback().await;
    site.cluster.config.parameters.insert("max_locks_per_transaction".to_owned(), "300".to_owned());
    site.cluster.config.outside_replica = Some(ReplicaLogin { role: "nobody".to_owned(), address: None });
    site.deliver(&[&one]);
    let low = [("max_locks_per_transaction", 300), ("max_wal_senders", 20)];
    let present = |name| old.sql(&format!("SHOW {name}")).parse().unwrap();
    let low_settings = low.map(|(name, needed)| (name.to_owned(), (present(name), needed))).into();
    wait_failback(&one, &FailbackNeeds { low_settings, unfit_role: Some("nobody".to_owned()) }).await;

    for (name, needed) in low {
        old.set(name, &needed.to_string());
    }
    old.control("restart");
    site.cluster.config.outside_replica = Some(ReplicaLogin { role: "mover".to_owned(), address: None });
    site.deliver(&[&one]);
    wait_failback(&one, &FailbackNeeds::default()).await;
    old.wait_level(&one).await;
    site.take_over(&[&one], old.stop()).await;
    wait_for(&one, "absent", |status| status.health.outside_replica == Some(OutsideReplicaReport::Absent)).await;
    follow(&old, &one, "");
    one.psql("postgres", INSERT).await;
    let end = Some(written(&one).await);
    wait_for(&one, "replayed", |status| {
        matches!(status.health.outside_replica, Some(OutsideReplicaReport::Connected { replayed, is_stalled: false, .. }) if replayed >= end)
    })
    .await;
    assert_eq!(old.sql(COUNT), "10");
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_source_with_too_few_senders_streams_and_is_reported_as_stalled() {
    let (old, mut site, one) = follow_with_failback().await;
    site.take_over(&[&one], old.stop()).await;
    follow(&old, &one, "");
    one.psql("postgres", INSERT).await;
    let wait_stalled = async |expected| {
        let has_state =
            |report| matches!(report, OutsideReplicaReport::Connected { is_stalled, .. } if is_stalled == expected);
        wait_for(&one, "connected", |status| status.health.outside_replica.is_some_and(has_state)).await;
    };
    wait_stalled(true).await;
    assert_eq!(old.sql(&format!("SELECT {STREAMS}, ({COUNT})")), "t|0");
    old.set("max_wal_senders", "20");
    old.control("restart");
    old.wait(&format!("({COUNT}) = 10")).await;
    wait_stalled(false).await;
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replica_that_lags_gets_the_shutdown_checkpoint() {
    let (old, _site, one) = move_in_and_follow().await;
    let has_all = stop_with_lag(&old, one, Some(Duration::from_secs(2))).await;
    old.wait(&format!("pg_promote() WHERE {has_all}")).await;
    assert_eq!(old.sql(&format!("{INSERT}; {COUNT}")), "30");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_frozen_replica_does_not_hold_up_the_stop_and_is_not_promoted() {
    let (old, _site, one) = move_in_and_follow().await;
    let has_all = stop_with_lag(&old, one, None).await;
    assert_eq!(old.sql(&format!("SELECT pg_promote() WHERE {has_all}; SELECT pg_is_in_recovery()")), "t");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replica_is_disconnected_for_the_name_of_a_voter_and_when_it_is_no_longer_admitted() {
    let (old, mut site, one) = move_in_and_follow().await;
    let count_ends =
        || fs::read_to_string(old.root.path().join("log")).unwrap().matches("WAL stream: FATAL:  terminating").count();
    site.cluster.register.edit(|register| register.quorum.acks = 1);
    wake(&[&one]).await;
    wait_until("commits wait", async || {
        one.psql("postgres", "SHOW synchronous_standby_names").await.contains(NO_VOTER)
    })
    .await;
    assert_eq!(one.psql("postgres", "SELECT sync_state FROM pg_stat_replication").await, "async");
    assert_eq!((count_ends(), one.agent.board.status().health.foreign_voter), (0, None));

    let honest = old.sql("SHOW primary_conninfo").replace('\'', "''");
    old.set("primary_conninfo", &format!("{honest} application_name={NO_VOTER}"));
    wait_for(&one, "reporting", |status| status.health.foreign_voter.as_ref().is_some_and(|it| it.contains("mover")))
        .await;
    wait_until("its sender has ended", async || count_ends() > 0).await;

    old.set("primary_conninfo", &honest);
    old.wait(&format!("conninfo NOT LIKE '%{NO_VOTER}%' AND {STREAMS} FROM pg_stat_wal_receiver")).await;
    site.cluster.config.outside_replica = None;
    site.deliver(&[&one]);
    old.wait(&format!("NOT {STREAMS}")).await;
    one.terminate().await;
}
