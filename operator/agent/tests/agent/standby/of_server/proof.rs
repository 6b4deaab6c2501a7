//! The promotion waits for the proof that no commit of the source is missing.

use std::{fs, process::Command};

use pgherd_core::{
    agent_api::{FollowerStage, InstanceStatus, Phase, PromotionTarget, PromotionVerdict, TroubleKind},
    cluster::{register::Register, standby::choice::register_given_up},
    postgres::{shutdown::Shutdown, timeline::TimelineId},
};

use super::{COUNT, INSERT, debian::Debian, kill, read_control_data, wait_trouble};
use crate::{
    standby::site::{follower, wait_verdict},
    support::{Instance, free_port, takeover::wait_for},
};

async fn wait_refusal(instance: &Instance, words: &str) {
    wait_verdict(instance, |verdict| matches!(verdict, PromotionVerdict::Refused(why) if why.contains(words))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_instances_take_over_with_the_rows_and_the_time_zone_but_without_the_password() {
    let old = Debian::start();
    let mut site = old.standby(2).await;
    let following = site.cluster.config.clone();
    let (one, two) = (site.start(0), site.start(1));
    old.wait_level(&one).await;
    old.wait_level(&two).await;
    old.sql(INSERT);
    let primary = site.take_over(&[&one, &two], old.stop()).await;
    assert_eq!(primary.psql("postgres", &format!("{COUNT}; SHOW timezone")).await, "10\nAsia/Kathmandu");
    for instance in [two, one] {
        assert_eq!(instance.agent.board.status().source.unwrap().copy_bytes, None, "it has copied again");
        let volume = instance.agent.layout.volume.clone();
        instance.terminate().await;
        assert_eq!(Command::new("grep").args(["-rlE", "a(@|%40)secret"]).arg(volume).status().unwrap().code(), Some(1));
    }

    // The manifest from before the move must not replace the newer data.
    old.control("start");
    site.cluster.register.edit(|register| *register = Register::default());
    site.cluster.config = following;
    let again = site.start(0);
    wait_trouble(&again, TroubleKind::PromotedData, "apply it without spec.bootstrap").await;
    again.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn control_data_that_does_not_name_the_last_record_is_refused_until_it_is_corrected() {
    let old = Debian::start();
    let mut site = old.standby(1).await;
    let one = site.start(0);
    old.wait_level(&one).await;
    old.control("stop -m immediate");
    assert!(read_control_data(&old.data()).parse::<Shutdown>().is_err());
    // The recovery ends with a shutdown checkpoint, although the server then takes writes.
    old.control("start");
    old.wait_level(&one).await;
    assert!(read_control_data(&old.data()).parse::<Shutdown>().is_err());

    let PromotionTarget::Shutdown(first) = old.stop() else { unreachable!() };
    site.target(&[&one], PromotionTarget::Shutdown(Shutdown { system_id: "7".to_owned(), ..first.clone() }));
    wait_refusal(&one, "another database").await;
    site.target(&[&one], PromotionTarget::Shutdown(Shutdown { timeline: TimelineId(2), ..first.clone() }));
    wait_verdict(&one, |verdict| matches!(verdict, PromotionVerdict::Pending(why) if why.contains("timeline 2"))).await;

    // The source runs again while the standby can't see it.
    site.set_ports(&[free_port()]);
    one.terminate().await;
    old.control("start");
    old.sql(INSERT);
    let one = site.start(0);
    site.target(&[&one], old.stop());
    wait_verdict(&one, |verdict| matches!(verdict, PromotionVerdict::Pending(why) if why.contains("Start the source")))
        .await;

    site.set_ports(&[old.port]);
    old.control("start");
    old.wait_level(&one).await;
    let last = old.stop();
    site.target(&[&one], PromotionTarget::Shutdown(first));
    wait_refusal(&one, "has written more WAL").await;
    assert_eq!(site.take_over(&[&one], last).await.psql("postgres", COUNT).await, "10");
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replica_that_is_promoted_after_the_choice_stops_the_promotion() {
    let old = Debian::start();
    let (replica, mut site) = (old.start_replica(), old.standby(1).await);
    // With this setting the standby does not stream from that replica, so only its answer can show the promotion.
    replica.set("synchronous_standby_names", "*");
    site.set_ports(&[replica.port, old.port]);
    let one = site.start(0);
    old.wait_level(&one).await;
    site.target(&[&one], old.stop());
    wait_verdict(&one, |verdict| *verdict == PromotionVerdict::Met).await;
    let held = one.agent.acting.lock().await;
    site.choose(&[&one]).await;
    replica.control("promote");
    drop(held);
    let status =
        wait_for(&one, "refusing", |status| format!("{:?}", status.message).contains("runs as a primary")).await;
    assert_eq!(follower(&status).stage, FollowerStage::Following);
    site.cluster.register.edit(|register| *register = register_given_up(register));
    wait_refusal(&one, "runs as a primary").await;

    replica.set("synchronous_standby_names", "");
    replica.sql(INSERT);
    replica.wait_level(&one).await;
    assert_eq!(site.take_over(&[&one], replica.stop()).await.psql("postgres", COUNT).await, "10");
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_promotion_goes_on_after_its_agent_was_killed_at_each_step() {
    let old = Debian::start();
    let mut site = old.standby(1).await;
    let mut one = site.start(0);
    old.sql(INSERT);
    old.wait_level(&one).await;
    site.target(&[&one], old.stop());
    // Without this file, the promotion waits before its last step.
    let kept = one.agent.layout.pgdata.join("pgherd.source-settings.json");
    let steps: [fn(&InstanceStatus) -> bool; 3] =
        [|_| true, |status| status.phase == Phase::Promoting, |status| status.is_primary];
    for (number, is_at_step) in steps.into_iter().enumerate() {
        wait_verdict(&one, |verdict| *verdict == PromotionVerdict::Met).await;
        fs::rename(&kept, kept.with_extension("away")).unwrap();
        site.choose(&[&one]).await;
        wait_for(&one, "at the step", is_at_step).await;
        kill(one).await;
        fs::rename(kept.with_extension("away"), &kept).unwrap();
        site.cluster.register.edit(|register| *register = register_given_up(register));
        one = site.cluster.start("c-0", &format!("uid-after-{number}"));
    }
    site.choose(&[&one]).await;
    site.record(&one, &[&one]).await;
    assert_eq!(one.psql("postgres", &format!("{INSERT}; {COUNT}")).await, "20");
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn data_that_the_source_has_lost_is_kept_and_can_be_promoted_by_force() {
    let old = Debian::start();
    let (replica, mut site) = (old.start_replica(), old.standby(1).await);
    site.set_ports(&[replica.port, old.port]);
    let one = site.start(0);
    replica.control("stop");
    old.sql(INSERT);
    old.wait_level(&one).await;
    old.control("stop -m immediate");
    wait_trouble(&one, TroubleKind::ServerUnreachable, "is unreachable").await;
    replica.control("start");
    replica.control("promote");
    replica.churn(8);
    wait_trouble(&one, TroubleKind::CopyNeeded, "lacks some of it").await;
    let reached = follower(&one.agent.board.status()).reached.unwrap().time;
    assert_eq!(site.take_over(&[&one], PromotionTarget::Reached(reached)).await.psql("postgres", COUNT).await, "10");
    one.terminate().await;
}

/// An agent of an earlier release drops the field `server` when it reads the configuration.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_agent_that_knows_no_source_server_makes_no_empty_database() {
    let mut site = Debian::start().standby(1).await;
    site.cluster.config.standby.as_mut().unwrap().server = None;
    let one = site.start(0);
    wait_for(&one, "refusing", |status| format!("{:?}", status.message).contains("names no source")).await;
    assert!(fs::metadata(one.agent.layout.pgdata.join("PG_VERSION")).is_err());
    one.terminate().await;
}
