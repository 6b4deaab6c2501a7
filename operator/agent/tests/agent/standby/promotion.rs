//! After a disaster a standby is promoted with all that it has, and without anything of its source.

use std::time::Duration;

use pgherd_agent::{archive::store_access::own_location, postgres::process::StopMode};
use pgherd_backup::wal::is_archived;
use pgherd_core::{
    agent_api::{FollowerStage, Phase, PromotionTarget, PromotionVerdict, Reached},
    cluster::{register::Register, standby::choice::register_given_up},
};

use super::site::{Site, catch_up, count, follower, insert, wait_verdict};
use crate::support::takeover::{session, wait_for};

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_needs_no_store_and_goes_on_after_its_agent_was_killed() {
    let (mut south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 2).await;
    let (one, two) = (north.start(0), north.start(1));
    insert(&primary, 100).await;
    let reached = catch_up(&one, &primary).await;
    // Both instances must meet the promotion target below, and neither can fetch more once the store is down.
    let has_reached = |own: Reached| own.lsn >= reached.lsn && own.time >= reached.time;
    wait_for(&two, "as far as the other", |status| follower(status).reached.is_some_and(has_reached)).await;
    south.minio.stop();

    north.target(&[&one, &two], PromotionTarget::Reached(reached.time + Duration::from_secs(3_600)));
    wait_verdict(
        &one,
        |verdict| matches!(verdict, PromotionVerdict::Pending(why) if why.contains("set promote.reached")),
    )
    .await;

    // The agent and its PostgreSQL are killed right after PostgreSQL has left recovery. Without this file the step waits there.
    north.target(&[&one, &two], PromotionTarget::Reached(reached.time));
    let kept = one.agent.layout.pgdata.join("pgherd.source-settings.json");
    std::fs::rename(&kept, kept.with_extension("away")).unwrap();
    north.choose(&[&one]).await;
    wait_for(&one, "out of recovery", |status| status.is_primary).await;
    one.task.abort();
    one.agent.server.postgres.kill();
    assert!(one.task.await.unwrap_err().is_cancelled());
    one.agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
    std::fs::rename(kept.with_extension("away"), &kept).unwrap();

    north.cluster.register.edit(|register| *register = register_given_up(register));
    let one = north.cluster.start("c-0", "uid-0-again");
    assert_eq!(north.choose(&[&two, &one]).await, 1, "the interrupted promotion goes on");
    let promoting = north.cluster.config.clone();
    north.record(&one, &[&one, &two]).await;
    insert(&one, 1).await;
    assert_eq!(count(&one).await, 101);
    let history = format!("{}.history", one.agent.board.status().history.unwrap().timeline);
    assert!(is_archived(&north.minio.store().await, &own_location(&one.agent).unwrap(), &history).await.unwrap());

    // The same manifest over the same volumes means the promoted data, and not a new standby.
    two.terminate().await;
    one.terminate().await;
    north.cluster.register.edit(|register| *register = Register::default());
    north.cluster.config = promoting;
    for ordinal in [0, 1] {
        let again = north.start(ordinal);
        let status =
            wait_for(&again, "known as promoted", |status| follower(status).stage == FollowerStage::Promoted).await;
        assert!(status.member.is_some());
        again.terminate().await;
    }
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_promotion_first_replays_what_the_archive_still_offers() {
    let (_south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let mut north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    let reached = catch_up(&one, &primary).await;
    session(&one, "postgres").await.execute("SELECT pg_wal_replay_pause()").await.unwrap();
    insert(&primary, 50).await;
    insert(&primary, 50).await;
    north.target(&[&one], PromotionTarget::Reached(reached.time));
    north.choose(&[&one]).await;
    north.record(&one, &[&one]).await;
    assert_eq!(count(&one).await, 100);
    one.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_follower_that_somebody_promotes_by_hand_is_stopped_and_copied_anew() {
    let (_south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    let north = Site::standby_of(&primary, 1).await;
    let one = north.start(0);
    catch_up(&one, &primary).await;
    session(&one, "postgres").await.execute("SELECT pg_promote(false)").await.unwrap();
    let was_replaced = |reason: &str| reason.contains("by a promotion");
    wait_for(&one, "copied anew", |status| status.source.as_ref().is_some_and(|it| was_replaced(&it.reason))).await;
    insert(&primary, 5).await;
    catch_up(&one, &primary).await;
    assert_eq!((count(&one).await, one.agent.board.status().phase), (5, Phase::Replica));
    one.terminate().await;
    primary.terminate().await;
}
