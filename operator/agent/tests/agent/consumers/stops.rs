//! A clean stop waits for the replicas, and only for a moment for anybody else.

use std::sync::Arc;

use pgherd_core::agent_api::{Phase, WorkKind};
use serde_json::json;

use super::{ask_to_stop, build_cluster, count_unconfirmed, insert, publish, reader::Reader, wait_clean_stop};
use crate::support::{
    Cluster, Instance,
    takeover::{TIMEOUT, bring_up, wait_for},
};

async fn serve_again(cluster: &Cluster) -> Instance {
    cluster.register.edit(|register| {
        (register.released, register.handover, register.upgrade, register.quorum.acks) = (false, None, None, 0);
        register.quorum.voters.clear();
    });
    let primary = cluster.start("c-0", "uid-0");
    wait_for(&primary, "primary again", |status| status.is_primary && status.phase == Phase::Primary).await;
    primary
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_confirms_late_does_not_hold_up_a_switchover() {
    let cluster = build_cluster(2);
    let all = bring_up(&cluster, 2).await;
    publish(&all[0]).await;
    let consumer = tokio::spawn(Reader::consume(&all[0]).await.follow(|| false));
    insert(&all[0], 10).await;
    ask_to_stop(&cluster, &all[0]).await;
    wait_clean_stop(&cluster).await;
    consumer.await.unwrap();
    let last_record = cluster.register.view().register.shutdown_lsn.unwrap();
    assert!(
        all[1].agent.server.sample_now().await.unwrap().received > last_record,
        "the replica lacks the end of the WAL"
    );
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_readers_do_not_hold_up_a_stop_and_the_consumer_gets_its_rows_afterwards() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.remove(0);
    publish(&primary).await;
    let _frozen = (Reader::consume(&primary).await, Reader::stream(&primary, "pgherd_backup").await);
    // These are more than the sockets hold, so the senders can't even send their last error.
    insert(&primary, 10_000).await;
    tokio::time::timeout(TIMEOUT, primary.terminate()).await.expect("the stop waits for the readers");
    wait_clean_stop(&cluster).await;
    let primary = serve_again(&cluster).await;
    assert_eq!(count_unconfirmed(&primary).await, 10_000);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stop_for_a_major_upgrade_waits_until_the_consumer_has_confirmed() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.remove(0);
    publish(&primary).await;
    // The wait counts as progress ten times a second. Any other stop has ended the consumer long before it has counted twenty.
    let agent = Arc::clone(&primary.agent);
    let is_late =
        move || agent.board.status().work.is_some_and(|work| work.kind == WorkKind::Stop && work.advances > 20);
    let consumer = tokio::spawn(Reader::consume(&primary).await.follow(is_late));
    insert(&primary, 10).await;
    cluster.register.edit(|register| register.upgrade = Some(serde_json::from_value(json!({"version": 99})).unwrap()));
    ask_to_stop(&cluster, &primary).await;
    wait_clean_stop(&cluster).await;
    consumer.await.unwrap();
    primary.terminate().await;
    let primary = serve_again(&cluster).await;
    assert_eq!(count_unconfirmed(&primary).await, 0);
    primary.terminate().await;
}
