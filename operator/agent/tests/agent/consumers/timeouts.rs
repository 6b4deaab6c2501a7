//! The timeouts of five seconds hold between the instances, and for nobody else.

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::postgres::{binaries::Binaries, conninfo::render_upstream_conninfo};
use tokio::{process::Command, time::timeout};

use super::{
    build_cluster,
    reader::{Reader, locate},
    wait_clean_stop, wait_true,
};
use crate::support::{
    Instance,
    takeover::{TIMEOUT, bring_up, session},
};

/// `wal_sender_timeout` and `wal_receiver_timeout`, as a client gets them.
async fn show_timeouts(instance: &Instance) -> String {
    let both = "SELECT current_setting('wal_sender_timeout') || ' ' || current_setting('wal_receiver_timeout')";
    session(instance, "postgres").await.query(both, &[]).await.unwrap()[0].get(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_get_the_defaults_or_the_parameters_and_replicas_keep_five_seconds() {
    let mut cluster = build_cluster(2);
    let all = bring_up(&cluster, 2).await;
    assert_eq!([show_timeouts(&all[0]).await, show_timeouts(&all[1]).await], ["1min 1min", "1min 5s"]);
    let conninfo = "SELECT conninfo LIKE '%wal_sender_timeout=5s%' FROM pg_stat_wal_receiver";
    assert!(session(&all[1], "postgres").await.query(conninfo, &[]).await.unwrap()[0].get::<_, bool>(0));

    for name in ["wal_sender_timeout", "wal_receiver_timeout"] {
        cluster.config.parameters.insert(name.to_owned(), "10min".to_owned());
    }
    for (instance, expected) in all.iter().zip(["10min 10min", "10min 5s"]) {
        instance.config.send(cluster.config.clone().into()).unwrap();
        wait_true(instance, "SELECT current_setting('wal_sender_timeout') = '10min'").await;
        assert_eq!(show_timeouts(instance).await, expected);
    }
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_replica_that_brings_no_timeout_is_disconnected_and_a_silent_backup_is_not() {
    let cluster = build_cluster(2);
    let all = bring_up(&cluster, 2).await;
    let open = session(&all[0], "postgres").await;
    let list_senders = async || -> Vec<i32> {
        let rows = open.query("SELECT pid FROM pg_stat_replication WHERE state <> 'startup' ORDER BY 1", &[]).await;
        rows.unwrap().iter().map(|row| row.get(0)).collect()
    };
    let _backup = Reader::stream(&all[0], "pgherd_backup").await;
    wait_true(&all[0], "SELECT count(reply_time) = 2 FROM pg_stat_replication").await;
    let before = list_senders().await;
    let _replica = Reader::stream(&all[0], "earlier-member/1").await;
    wait_true(&all[0], "SELECT count(*) = 0 FROM pg_stat_replication WHERE application_name = 'earlier-member/1'")
        .await;
    assert_eq!(list_senders().await, before, "the backup and the replica that answers must stay connected");
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_brings_no_timeout_and_freezes_does_not_hold_up_a_stop() {
    let mut cluster = build_cluster(1);
    cluster.config.parameters.insert("wal_sender_timeout".to_owned(), "0".to_owned());
    let primary = bring_up(&cluster, 1).await.remove(0);
    let conninfo = render_upstream_conninfo(&locate(&primary), &primary.agent.layout.tls(), "earlier-member/1", None);
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(Binaries::observe().unwrap().program("pg_receivewal"));
    command.args(["--no-loop", "--dbname", &conninfo, "--directory"]).arg(folder.path()).kill_on_drop(true);
    let replica = command.spawn().unwrap();
    wait_true(&primary, "SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'").await;
    kill(Pid::from_raw(replica.id().unwrap().try_into().unwrap()), Signal::SIGSTOP).unwrap();
    timeout(TIMEOUT, primary.terminate()).await.expect("the stop waits for the replica");
    wait_clean_stop(&cluster).await;
}
