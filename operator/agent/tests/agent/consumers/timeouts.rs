//! The timeouts of five seconds hold between the instances, and for nobody else.

use super::{build_cluster, wait_true};
use crate::support::{
    Instance,
    takeover::{bring_up, session},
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
