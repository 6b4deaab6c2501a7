//! A standby that streams from its source, with the archive behind it.

mod failovers;
mod link;

use std::fs;

use jiff::Timestamp;
use pgherd_core::agent_api::{InstanceStatus, PromotionTarget, ReplicaLogin};
use pgherd_test_kit::wait_until;

use self::link::Link;
use super::{
    moves::{request_demotion, wait_token},
    site::{Site, catch_up, count, count_former, follower, insert, kill},
};
use crate::support::{
    Instance,
    takeover::{has_aside, session, wait_for, wait_write, written},
    write_certificates,
};

const INSERT: &str = "INSERT INTO public.rows SELECT generate_series(1, 10)";

struct Regions {
    south: Site,
    north: Site,
    link: Link,
}

impl Regions {
    /// Returns the source's instances, with the primary last, and the standby's instance, which streams.
    async fn start(instances: u32) -> (Self, Vec<Instance>, Instance) {
        let (mut south, mut source) = Site::source(instances).await;
        source[0].psql("postgres", "CREATE ROLE north LOGIN REPLICATION PASSWORD 'secret'").await;
        south.cluster.config.outside_replica = Some(ReplicaLogin { role: "north".to_owned(), address: None });
        south.cluster.config.parameters.insert("wal_keep_size".to_owned(), "2MB".to_owned());
        south.deliver(&Vec::from_iter(&source));
        let (mut north, link) = (Site::standby_of(&source[0], 1).await, Link::to(&source[0]).await);
        let secret_dir = north.cluster.root.path().display().to_string();
        north.cluster.config.standby.as_mut().unwrap().stream_secret_dir = Some(secret_dir);
        let regions = Self { south, north, link };
        regions.set_mode("require");
        let one = regions.north.start(0);
        wait_streamed(&one, &source[0]).await;
        source.reverse();
        (regions, source, one)
    }

    fn set_mode(&self, mode: &str) {
        self.north.set_key("uri", &format!("postgresql://north:secret@localhost:{}?sslmode={mode}", self.link.port));
    }
}

/// Waits until the follower streams, and has replayed all that the primary has written so far. Nothing is archived for it.
async fn wait_streamed(instance: &Instance, primary: &Instance) {
    let (end, timeline) = (written(primary).await, primary.agent.board.status().history.unwrap().timeline);
    wait_for(instance, "level by the stream", |status| {
        let own = follower(status);
        own.stream.is_some_and(|stream| stream.blocker.is_none() && stream.seconds_at_risk == 0)
            && own.reached.is_some_and(|reached| reached.timeline == timeline && reached.lsn >= end)
            && own.trouble.is_none()
            && status.replayed_lsn >= end
    })
    .await;
}

async fn wait_blocker(instance: &Instance, words: &str) {
    let is_told = |status: &InstanceStatus| {
        follower(status).stream.and_then(|it| it.blocker).is_some_and(|why| why.contains(words))
    };
    wait_for(instance, words, is_told).await;
}

fn assert_first_copy(instance: &Instance) {
    let status = instance.agent.board.status();
    assert_eq!(status.source.as_ref().unwrap().reason, "a standby begins with the source's newest backup");
    assert_eq!((has_aside(instance), count_former(instance), follower(&status).kept_commits), (false, 0, None));
}

fn target_reached(instance: &Instance) -> PromotionTarget {
    PromotionTarget::Reached(follower(&instance.agent.board.status()).reached.unwrap().time)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_bridges_a_cut_link_and_another_ca_and_the_stream_returns_without_a_copy() {
    let (regions, mut source, one) = Regions::start(1).await;
    let primary = source.pop().unwrap();
    wait_write(&primary, INSERT).await;
    wait_streamed(&one, &primary).await;
    assert_eq!(count(&one).await, 10);
    let costs =
        "SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(flush_lsn) FROM pg_stat_replication)";
    let row = session(&primary, "postgres").await.query(costs, &[]).await.unwrap().remove(0);
    assert_eq!((row.get::<_, i64>(0), row.get::<_, i64>(1)), (0, 0), "it holds no WAL, and confirms no commit");

    regions.link.cut();
    wait_blocker(&one, "unreachable").await;
    let needed = pgherd_backup::wal::segment_name(
        primary.agent.board.status().history.unwrap().timeline,
        written(&primary).await,
        1 << 20,
    );
    let mut rows = 10;
    while primary.agent.layout.pgdata.join("pg_wal").join(&needed).exists() {
        assert!(rows < 1_000, "the source keeps {needed}");
        insert(&primary, 10).await;
        primary.psql("postgres", "CHECKPOINT").await;
        rows += 10;
    }
    regions.link.lead_to(&primary);
    wait_write(&primary, INSERT).await;
    wait_streamed(&one, &primary).await;
    assert_eq!(count(&one).await, rows + 10);

    let other = regions.north.cluster.root.path().join("other");
    write_certificates(&other);
    regions.north.set_key("ca.crt", &fs::read_to_string(other.join("ca.crt")).unwrap());
    regions.set_mode("verify-ca");
    regions.link.lead_to(&primary);
    wait_blocker(&one, "Check ca.crt").await;
    wait_write(&primary, INSERT).await;
    catch_up(&one, &primary).await;
    assert_eq!(count(&one).await, rows + 20);
    regions.north.set_key("ca.crt", &fs::read_to_string(primary.agent.layout.tls_source.join("ca.crt")).unwrap());
    wait_write(&primary, INSERT).await;
    wait_streamed(&one, &primary).await;
    assert_eq!(count(&one).await, rows + 30);
    assert_first_copy(&one);
    one.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_promotion_after_the_loss_of_the_whole_source_has_commits_that_were_never_archived() {
    let (mut regions, mut source, one) = Regions::start(2).await;
    let primary = source.pop().unwrap();
    wait_write(&primary, "ALTER TABLE public.rows ADD written timestamptz DEFAULT clock_timestamp()").await;
    let writer = session(&primary, "app").await;
    let write = async {
        loop {
            writer.execute("INSERT INTO public.rows VALUES (1)").await.unwrap();
        }
    };
    tokio::select! {
        () = write => {}
        () = wait_until("the standby has many rows", async || count(&one).await > 1_000) => {}
    }
    let (lost_at, seen) = (Timestamp::now(), count(&one).await);
    regions.link.cut();
    regions.south.minio.stop();
    for instance in source.into_iter().chain([primary]) {
        kill(instance).await;
    }
    regions.north.take_over(&[&one], target_reached(&one)).await;
    assert!(count(&one).await >= seen);
    let last = "SELECT (extract(epoch FROM max(written)) * 1000)::int8 FROM public.rows";
    let last: i64 = session(&one, "app").await.query(last, &[]).await.unwrap()[0].get(0);
    println!("the last {} ms of commits were lost", lost_at.as_millisecond() - last);
    one.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_regional_switchover_keeps_its_proof_and_a_promoted_copy_is_not_followed() {
    let (mut regions, mut source, one) = Regions::start(1).await;
    let primary = source.pop().unwrap();
    let mut west = Site::standby_of(&primary, 1).await;
    west.cluster.config.outside_replica.clone_from(&regions.south.cluster.config.outside_replica);
    let copy = west.start(0);
    catch_up(&copy, &primary).await;
    west.take_over(&[&copy], target_reached(&copy)).await;
    wait_write(&copy, "INSERT INTO public.rows VALUES (1)").await;
    regions.link.lead_to(&copy);
    wait_blocker(&one, "timeline 2, which the archive does not have").await;
    copy.terminate().await;

    regions.link.lead_to(&primary);
    wait_streamed(&one, &primary).await;
    wait_write(&primary, INSERT).await;
    request_demotion(&regions.south, &primary).await;
    let token = wait_token(&regions.south).await;
    regions.north.take_over(&[&one], PromotionTarget::DemotionToken(token)).await;
    assert_eq!(count(&one).await, 10);
    insert(&one, 1).await;
    one.terminate().await;
    primary.terminate().await;
}
