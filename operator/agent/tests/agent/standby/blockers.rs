//! Neither a long transaction, a reader nor a short outage of the store keeps a standby from being promoted with all its rows.

use pgherd_core::{agent_api::PromotionTarget, cluster::demotion::register_demoting};

use super::site::{Site, catch_up, count, follower, insert};
use crate::support::{
    rough::{SAVEPOINTS, begin_batch},
    takeover::{session, wait_for, wait_register, wait_write, wake},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_admits_no_session_says_why_and_is_promoted() {
    let (_south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    catch_up(&one, &primary).await;
    let _batch = begin_batch(&primary, &[], SAVEPOINTS).await;
    let before = catch_up(&one, &primary).await;
    one.terminate().await;
    insert(&primary, 7).await;
    primary.lose_power().await;

    let one = north.start(0);
    wait_for(&one, "explained", |status| status.refuses_clients && status.message.contains("subtransactions")).await;
    wait_for(&one, "further", |status| follower(status).reached.is_some_and(|it| it.time > before.time)).await;
    north.target(&[&one], PromotionTarget::Reached(before.time));
    north.choose(&[&one]).await;
    north.record(&one, &[&one]).await;
    assert_eq!(count(&one).await, 7);
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_accepted_token_ends_a_reader_that_blocks_the_replay() {
    let (south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    north.cluster.config.parameters.insert("max_standby_archive_delay".into(), "-1".into());
    let one = north.start(0);
    catch_up(&one, &primary).await;
    let reader = session(&one, "app").await;
    reader.execute("BEGIN; TABLE public.rows; SELECT pg_wal_replay_pause()").await.unwrap();
    wait_write(&primary, "TRUNCATE public.rows; INSERT INTO public.rows VALUES (1)").await;

    south.cluster.register.edit(|register| *register = register_demoting(register).unwrap());
    wake(&[&primary]).await;
    let token = wait_register(&south.cluster, "retired", |register| register.demotion_token().cloned()).await;
    north.target(&[&one], PromotionTarget::DemotionToken(token));
    north.choose(&[&one]).await;
    north.record(&one, &[&one]).await;
    assert_eq!(count(&one).await, 1);
    one.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_failed_fetch_does_not_end_the_catching_up_before_a_promotion() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    let reached = catch_up(&one, &primary).await;
    one.terminate().await;
    insert(&primary, 50).await;
    primary.lose_power().await;
    south.minio.stop();

    let one = north.start(0);
    wait_for(&one, "failing to fetch", |_| one.agent.archive.feed.failure().is_some()).await;
    north.target(&[&one], PromotionTarget::Reached(reached.time));
    north.choose(&[&one]).await;
    south.minio.start_again().await;
    north.record(&one, &[&one]).await;
    assert_eq!(count(&one).await, 50);
    one.terminate().await;
}
