//! The source fails over or goes back in time, while its standby has WAL that the new primary lacks.

use std::fs;

use nix::{
    sys::signal::{self, Signal},
    unistd::Pid,
};
use pgherd_core::agent_api::{Phase, RecoveryTarget};
use pgherd_test_kit::{proxy::Proxy, wait_until};

use super::{INSERT, Regions, assert_first_copy, target_reached, wait_streamed};
use crate::{
    last_wal::{refuse_later_wal, write_until_stopped},
    standby::site::{count, count_former, follower, kill},
    support::{
        Instance,
        restoring::{has_ended, operate, request},
        takeover::{claim, seal_all, session, wait_for, wait_without_aside, wait_write, written},
    },
};

/// Writes ten rows that the second instance never gets, and waits until the standby has received them.
async fn write_past_replica(primary: &Instance) {
    let own = session(primary, "app").await;
    let sender = "SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'pgherd_c_1'";
    signal::kill(Pid::from_raw(own.query(sender, &[]).await.unwrap()[0].get(0)), Signal::SIGSTOP).unwrap();
    own.execute(&format!("SET synchronous_commit = local; {INSERT}")).await.unwrap();
    let has_received = format!(
        "SELECT FROM pg_stat_replication WHERE usename = 'north' AND write_lsn >= '{}'",
        written(primary).await
    );
    wait_until("the standby has received the rows", async || !own.query(&has_received, &[]).await.unwrap().is_empty())
        .await;
}

async fn fail_over(regions: &Regions, first: Instance, second: &Instance) {
    kill(first).await;
    let cluster = &regions.south.cluster;
    seal_all(cluster, &[second], 2).await;
    claim(cluster, second, &[], 2, 0).await;
    wait_for(second, "promoted", |status| status.phase == Phase::Primary).await;
    operate(cluster, &[second], None, |register| register.timeline.is_some()).await.unwrap();
    regions.link.lead_to(second);
    wait_write(second, "INSERT INTO public.rows VALUES (1)").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wal_that_no_voter_has_is_held_back_so_that_a_failover_costs_no_copy() {
    let (regions, mut source, one) = Regions::start(2).await;
    let (first, second) = (source.pop().unwrap(), source.pop().unwrap());
    wait_write(&first, INSERT).await;
    wait_streamed(&one, &first).await;
    write_past_replica(&first).await;
    fail_over(&regions, first, &second).await;
    wait_streamed(&one, &second).await;
    assert_eq!((count(&one).await, count(&second).await), (11, 11));
    assert_first_copy(&one);

    one.terminate().await;
    let again = regions.north.start(0);
    wait_write(&second, INSERT).await;
    wait_streamed(&again, &second).await;
    assert_eq!(count(&again).await, 21);
    again.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replica_that_does_not_vote_confirms_nothing() {
    let (regions, mut source, one) = Regions::start(3).await;
    let (first, second, third) = (source.pop().unwrap(), source.pop().unwrap(), source.pop().unwrap());
    regions.south.cluster.register.edit(|register| register.quorum.voters.retain(|voter| voter.pod == "c-1"));
    let has_one_voter = async || first.psql("postgres", "SHOW pgherd.voters").await.trim() == "1 pgherd_c_1";
    wait_until("only the second instance votes", has_one_voter).await;
    write_past_replica(&first).await;
    wait_until("the third instance has the rows", async || count(&third).await == 10).await;
    kill(third).await;
    fail_over(&regions, first, &second).await;
    wait_streamed(&one, &second).await;
    assert_eq!(count(&one).await, 1);
    assert_first_copy(&one);
    one.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_forced_promotion_takes_the_wal_that_was_held_back() {
    let (mut regions, mut source, one) = Regions::start(2).await;
    write_past_replica(&source[1]).await;
    assert_eq!(count(&one).await, 0);
    kill(source.pop().unwrap()).await;
    regions.north.take_over(&[&one], target_reached(&one)).await;
    assert_eq!(count(&one).await, 10);
    one.terminate().await;
    source.pop().unwrap().terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn commits_that_an_asynchronous_failover_loses_are_kept_and_reported() {
    let (regions, mut source, one) = Regions::start(2).await;
    let (first, second) = (source.pop().unwrap(), source.pop().unwrap());
    regions.south.cluster.register.edit(|register| register.quorum.acks = 0);
    let has_no_voter = async || first.psql("postgres", "SHOW synchronous_standby_names").await.trim().is_empty();
    wait_until("commits wait for no replica", has_no_voter).await;
    write_past_replica(&first).await;
    wait_streamed(&one, &first).await;
    fail_over(&regions, first, &second).await;
    wait_streamed(&one, &second).await;
    assert_eq!((count(&one).await, count_former(&one)), (1, 1));

    let report = follower(&one.agent.board.status()).kept_commits.unwrap();
    fs::remove_dir_all(report.split_once(" has commits up to ").unwrap().0).unwrap();
    wait_for(&one, "without a report", |status| follower(status).kept_commits.is_none()).await;
    one.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restore_in_place_leads_to_a_new_copy_and_to_no_report() {
    let (regions, mut source, one) = Regions::start(1).await;
    let (primary, cluster) = (source.pop().unwrap(), &regions.south.cluster);
    wait_write(&primary, INSERT).await;
    let restore = request("back", RecoveryTarget::Lsn(written(&primary).await));
    wait_write(&primary, "SELECT pg_create_restore_point('here')").await;
    wait_write(&primary, INSERT).await;
    wait_streamed(&one, &primary).await;
    operate(cluster, &[&primary], Some(&restore), |register| has_ended(register, "back")).await.unwrap();
    cluster.register.edit(|register| register.quorum.acks = 0);
    wait_write(&primary, "INSERT INTO public.rows VALUES (1)").await;
    wait_streamed(&one, &primary).await;
    assert_eq!((count(&one).await, count_former(&one)), (11, 0));
    crate::origins::write_and_archive(&primary).await;
    wait_without_aside(&one).await;
    one.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_raises_no_alarm_although_the_archive_lacks_the_last_commits() {
    let (mut regions, mut source, one) = Regions::start(1).await;
    let (primary, proxy) = (source.pop().unwrap(), Proxy::start(&regions.south.minio.config.endpoint));
    regions.south.cluster.config.store.as_mut().unwrap().endpoint.clone_from(&proxy.endpoint);
    regions.south.deliver(&[&primary]);
    wait_write(&primary, INSERT).await;
    let restore = request("back", RecoveryTarget::Lsn(written(&primary).await));
    wait_write(&primary, "SELECT pg_create_restore_point('here')").await;
    refuse_later_wal(&proxy, &primary, 1).await;
    let (cluster, instances) = (&regions.south.cluster, [&primary]);
    let restoring = operate(cluster, &instances, Some(&restore), |register| has_ended(register, "back"));
    tokio::join!(write_until_stopped(&primary, INSERT), restoring).1.unwrap();
    cluster.register.edit(|register| register.quorum.acks = 0);
    wait_write(&primary, "INSERT INTO public.rows VALUES (1)").await;
    wait_streamed(&one, &primary).await;
    assert_eq!((count(&one).await, count_former(&one)), (11, 0));
    assert_eq!(follower(&one.agent.board.status()).kept_commits, None);
    assert!(proxy.heal() > 0);
    one.terminate().await;
    primary.terminate().await;
}
