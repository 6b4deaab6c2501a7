//! The source's archive has a break, which no replay passes.

use jiff::Timestamp;
use pgherd_core::agent_api::{PromotionTarget, PromotionVerdict};
use pgherd_test_kit::broken_wal::Damage;

use super::site::{Site, catch_up, count, follower, insert, wait_verdict};
use crate::{restores::back_up, support::takeover::wait_for, wal_breaks::archive_broken_row};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_before_a_break_is_promoted_only_with_the_time_that_it_has_reached() {
    let (_source, mut all) = Site::source(1).await;
    let (primary, earlier) = (all.remove(0), Timestamp::UNIX_EPOCH);
    insert(&primary, 1).await;
    let broken = archive_broken_row(&primary, Damage::Record).await;
    let mut standby = Site::standby_of(&primary, 1).await;
    primary.lose_power().await;
    let instance = standby.start(0);
    let status =
        wait_for(&instance, "troubled", |it| follower(it).trouble.is_some_and(|it| it.message.contains(&broken))).await;
    let reached = follower(&status).reached.unwrap().time;

    standby.target(&[&instance], PromotionTarget::Reached(earlier));
    let offers_time = |why: &String| why.contains(&broken) && why.contains(&format!("promote.reached to {reached}"));
    wait_verdict(&instance, |verdict| matches!(verdict, PromotionVerdict::Pending(why) if offers_time(why))).await;
    standby.target(&[&instance], PromotionTarget::Reached(reached));
    standby.choose(&[&instance]).await;
    standby.record(&instance, &[&instance]).await;
    let differences = instance.agent.board.status().source.unwrap().differences;
    assert!(differences.concat().contains(&broken), "{differences:?}");
    assert_eq!(count(&instance).await, 1);
    instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_copies_the_first_backup_after_a_break() {
    let (_source, mut all) = Site::source(1).await;
    let primary = all.remove(0);
    let broken = archive_broken_row(&primary, Damage::Record).await;
    let standby = Site::standby_of(&primary, 1).await;
    let instance = standby.start(0);
    wait_for(&instance, "troubled", |it| follower(it).trouble.is_some_and(|it| it.message.contains(&broken))).await;
    back_up(&primary).await;
    insert(&primary, 1).await;
    catch_up(&instance, &primary).await;
    assert_eq!(count(&instance).await, 2);
    instance.terminate().await;
    primary.terminate().await;
}
