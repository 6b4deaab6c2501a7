//! The archive fails for good, and WAL fills the volumes of both instances in turn. Number 67.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{TIMEOUT, describe},
    kubectl::apply,
    postgres::psql,
    store_faults::{ErrorCode, Rule, StoreFault},
    wait::{Polled, until},
};

use crate::{
    mode::NAMESPACE,
    object_store::{end_segment, forget_cluster, single},
    scene::{Scene, claim},
    volumes::mount_of,
};

/// The part of each disk that is taken until the volume "grows", in MiB.
const BALLAST_MIB: u64 = 300;
/// With so much more room, an instance starts. It is too little for a copy of its WAL or of the database.
const SOME_ROOM_MIB: u64 = 70;
/// The rows that only the second primary has.
const ROWS: u32 = 20;
const COUNT: &str = "SELECT count(*) FROM second_term";
/// The stale instance has room for this long before the other one gets any.
const HEAD_START: Duration = Duration::from_secs(25);

/// Both volumes are full, and no instance runs.
struct Outage {
    /// The first primary, which has missed the whole term of the second one.
    stale: String,
    newest: String,
    /// The second primary's term and timeline.
    term: Option<u64>,
    timeline: u32,
}

async fn leave_room(scene: &Scene, pod: &str, ballast_mib: u64) -> Result<()> {
    mount_of(scene, pod).await?.resize_ballast(ballast_mib).await
}

async fn wait_message(scene: &Scene, pod: &str, words: &str) -> Result<String> {
    until(&format!("{pod} to say that {words}"), TIMEOUT, async || {
        let status = scene.cluster.status().await?;
        let message = status.members.iter().find(|member| member.pod == pod).and_then(|it| it.message.clone());
        Ok(message.filter(|it| it.contains(words)).map_or_else(|| Polled::NotYet(describe(&status)), Polled::Done))
    })
    .await
}

/// Ends segments until the primary has no room for another one. With the checkpoints, only WAL that waits for the archive stays.
async fn fill_with_wal(scene: &Scene, primary: &str, replica: Option<&str>) -> Result<()> {
    let mut segments = 0;
    while end_segment(NAMESPACE, primary).await.is_ok() && psql(NAMESPACE, primary, "app", "CHECKPOINT").await.is_ok() {
        if let Some(replica) = replica {
            psql(NAMESPACE, replica, "app", "CHECKPOINT").await?;
        }
        segments += 1;
        claim(segments < 100, || format!("{segments} segments have not filled the volume of {primary}"))?;
    }
    wait_message(scene, primary, "the volume is full").await?;
    scene.note(format!("{primary} was full after {segments} segments"));
    Ok(())
}

async fn fill_in_turn(scene: &Scene) -> Result<Outage> {
    let (stale, newest) = (scene.primary()?, scene.replicas().pop().ok_or("there is no replica")?);
    psql(NAMESPACE, &stale, "app", "DROP TABLE IF EXISTS second_term; CREATE TABLE second_term (id int)").await?;
    for pod in [&stale, &newest] {
        psql(NAMESPACE, pod, "app", "CHECKPOINT").await?;
        leave_room(scene, pod, BALLAST_MIB).await?;
    }
    scene.backed()?.proxy.inject(&[Rule::always(StoreFault::Refuse(403, ErrorCode::AccessDenied))]).await?;
    fill_with_wal(scene, &stale, Some(&newest)).await?;
    scene.wait_failover().await?;
    scene.writer.wait_progress(20).await?;
    psql(NAMESPACE, &newest, "app", &format!("INSERT INTO second_term SELECT generate_series(1, {ROWS})")).await?;
    let status = scene.cluster.status().await?;
    fill_with_wal(scene, &newest, None).await?;
    let (reason, message) = scene.cluster.wait_condition("Stalled", "True").await?;
    claim(reason == "VolumeFull", || format!("the status says {reason}: {message}"))?;
    Ok(Outage { stale, newest, term: status.term, timeline: status.timeline.ok_or("there is no timeline")? })
}

/// Writes go on, with the rows of the second primary.
async fn expect_all_rows(scene: &Scene, outage: &Outage) -> Result<()> {
    let failover = scene.wait_term_after(outage.term.unwrap_or_default()).await?;
    scene.writer.wait_progress(20).await?;
    let rows = psql(NAMESPACE, &failover.to, "app", COUNT).await?;
    claim(rows == ROWS.to_string(), || format!("{} serves {rows} of {ROWS} acknowledged rows", failover.to))
}

/// The stale instance gets room first, and must not be elected.
async fn give_stale_a_head_start(scene: &Scene, outage: &Outage) -> Result<()> {
    leave_room(scene, &outage.stale, 0).await?;
    // The time that the fault is defined by. An instance notices new room within 15 seconds.
    tokio::time::sleep(HEAD_START).await;
    let status = scene.cluster.status().await?;
    claim(status.term == outage.term, || format!("the stale {} was elected: {}", outage.stale, describe(&status)))?;
    let (reason, message) = scene.cluster.wait_condition("FailoverBlocked", "True").await?;
    scene.note(format!("FailoverBlocked {reason}: {message}"));
    Ok(())
}

pub(crate) async fn stale_grows_first(scene: &Scene) -> Result<()> {
    let outage = fill_in_turn(scene).await?;
    give_stale_a_head_start(scene, &outage).await?;
    leave_room(scene, &outage.newest, 0).await?;
    expect_all_rows(scene, &outage).await
}

pub(crate) async fn newest_grows_first(scene: &Scene) -> Result<()> {
    let outage = fill_in_turn(scene).await?;
    leave_room(scene, &outage.newest, 0).await?;
    expect_all_rows(scene, &outage).await?;
    leave_room(scene, &outage.stale, 0).await
}

/// No volume grows. The repair of the store alone brings both instances back.
pub(crate) async fn store_repaired(scene: &Scene) -> Result<()> {
    let outage = fill_in_turn(scene).await?;
    Advice::read(&scene.cluster, "VolumeFull", "repair the object store").await?;
    scene.backed()?.proxy.heal().await?;
    expect_all_rows(scene, &outage).await?;
    scene.cluster.wait_ready(2).await.map(drop)
}

/// A user forces the stale instance. The other one keeps its commits until the store has them, and a copy can open them.
pub(crate) async fn stale_is_forced(scene: &Scene) -> Result<()> {
    let outage = fill_in_turn(scene).await?;
    give_stale_a_head_start(scene, &outage).await?;
    let term = outage.term.ok_or("there is no term")?;
    scene.force_failover(&outage.stale, term).await?;
    leave_room(scene, &outage.newest, BALLAST_MIB - SOME_ROOM_MIB).await?;
    scene.note(wait_message(scene, &outage.newest, "saved nowhere else").await?);
    let (reason, message) = scene.cluster.wait_condition("HistoryComplete", "False").await?;
    scene.note(format!("{reason}: {message}"));
    scene.writer.wait_progress(20).await?;

    let backed = scene.backed()?;
    backed.proxy.heal().await?;
    scene.cluster.wait_ready(2).await?;
    let recovery = backed.recovery(&scene.cluster.name, &format!("      timeline: {}\n", outage.timeline));
    apply(NAMESPACE, &single("lost", &recovery)).await?;
    let copy = pgherd_e2e::cluster::Cluster::new(&scene.cluster.client, NAMESPACE, "lost");
    copy.wait_ready(1).await?;
    let rows = psql(NAMESPACE, &copy.primary().await?, "app", COUNT).await?;
    forget_cluster(&scene.cluster.client, "lost").await?;
    claim(rows == ROWS.to_string(), || format!("a copy of the lost timeline has {rows} of {ROWS} rows"))
}
