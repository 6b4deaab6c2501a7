//! Faults of disks: full, read-only, failing, slow, and dead while the network lives. Numbers 30 to 34.
//!
//! Each instance has a small [`Disk`] of its own for this.

use std::time::Duration;

use pgherd_crds::PostgresClusterStatus;
use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{TIMEOUT, describe},
    kubectl::kubectl,
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    disk::{Disk, Mount},
    scene::{Scene, claim, postmasters, unix_ms},
    shortages,
};

/// So many MiB are more than a tenth of a disk, and less than a slot may hold.
const ROOM_MIB: u64 = 100;
/// What the claims ask for after they have grown.
const GROWN: &str = "2Gi";

pub(crate) async fn mount_of(scene: &Scene, pod: &str) -> Result<Mount> {
    Disk::of_pod(scene.namespace(), pod).await?.mount()
}

async fn list_mounts(scene: &Scene) -> Result<Vec<Mount>> {
    Disk::of_cluster(&scene.cluster).await?.iter().map(Disk::mount).collect()
}

/// What the condition `Ready` says.
fn readiness(status: &PostgresClusterStatus) -> String {
    let ready = status.conditions.iter().find(|condition| condition.type_ == "Ready");
    ready.map_or_else(String::new, |ready| format!("{}: {}", ready.reason, ready.message))
}

/// The primary's disk is full: writes stop or move, the status says why, and it heals once there is room.
pub(crate) async fn full(scene: &Scene) -> Result<()> {
    let mount = mount_of(scene, &scene.primary()?).await?;
    mount.fill()?;
    // The time that the fault is defined by.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let status = scene.cluster.status().await?;
    let said = readiness(&status);
    let failover = status.last_failover.as_ref().filter(|failover| Some(failover.term) > scene.before.term);
    if let Some(failover) = failover {
        scene.note(format!("{} -> {} because {} at {}", failover.from, failover.to, failover.reason, failover.at));
    }
    let terms = status.term.unwrap_or_default().saturating_sub(scene.before.term.unwrap_or_default());
    scene.note(format!("{terms} failovers; status: {said}"));
    mount.resize_ballast(0).await?;
    claim(terms <= 1, || format!("{terms} failovers: it flaps"))?;
    scene.writer.wait_progress(50).await.map(drop)
}

/// All disks are full. Somebody raises the size, and writes go on once the volumes have it.
pub(crate) async fn full_until_grown(scene: &Scene) -> Result<()> {
    list_mounts(scene).await?.iter().try_for_each(Mount::fill)?;
    until("writes to end", TIMEOUT, async || {
        let silent_ms = scene.writer.ledger().await?.since_last_ack_ms;
        Ok(if silent_ms > 3_000 {
            Polled::Done(())
        } else {
            Polled::NotYet(format!("the last one was {silent_ms} ms ago"))
        })
    })
    .await?;
    Advice::read(&scene.cluster, "VolumeFull", "raise spec.storage.size").await?;
    scene.cluster.patch(json!({"spec": {"storage": {"size": GROWN}}})).await?;
    let asked = std::time::Instant::now();
    scene.writer.wait_progress(1).await?;
    scene.note(format!("writes went on {:.1} s after the size was raised", asked.elapsed().as_secs_f64()));
    Ok(())
}

/// A volume with `autoGrow` grows once by a quarter, although XFS takes a sixth of its 400 MiB for itself.
pub(crate) async fn grows_by_itself(scene: &Scene) -> Result<()> {
    let mount = mount_of(scene, &scene.primary()?).await?;
    let (free, size) = mount.measure().await?;
    scene.cluster.patch(json!({"spec": {"storage": {"autoGrow": {"maxSize": GROWN}}}})).await?;
    mount.resize_ballast((free - size / 6) >> 10).await?;
    until("the file system to grow", TIMEOUT, async || {
        let now = mount.measure().await?.1;
        Ok(if now > size { Polled::Done(()) } else { Polled::NotYet(format!("{now} KiB")) })
    })
    .await?;
    scene.watch_no_failover(Duration::from_secs(20)).await?;
    let name = format!("data-{}", scene.primary()?);
    let asked =
        kubectl(scene.namespace(), &["get", "pvc", &name, "-o=jsonpath={.spec.resources.requests.storage}"]).await?;
    claim(asked == "500Mi", || format!("the claim asks for {asked}"))
}

/// A replica's disk is full.
pub(crate) async fn full_on_replica(scene: &Scene) -> Result<()> {
    let replica = scene.replicas().into_iter().next().ok_or("there is no replica")?;
    let mount = mount_of(scene, &replica).await?;
    mount.fill()?;
    scene.watch_no_failover(Duration::from_secs(40)).await?;
    scene.note(format!("status: {}", readiness(&scene.cluster.status().await?)));
    mount.resize_ballast(0).await?;
    Ok(())
}

/// The slot of a replica that stays away may hold more WAL than the primary has room for. The primary must keep serving.
pub(crate) async fn replica_stays_away(scene: &Scene) -> Result<()> {
    let (namespace, primary) = (scene.namespace(), scene.primary()?);
    let replica = scene.replicas().pop().ok_or("there is no replica")?;
    let mount = mount_of(scene, &primary).await?;
    shortages::refuse_pods(namespace).await?;
    kubectl(namespace, &["delete", "pod", &replica]).await?;
    mount.resize_ballast((mount.measure().await?.0 >> 10).saturating_sub(ROOM_MIB)).await?;
    let postmaster = postmasters(namespace)?;
    for _ in 0..20 {
        for sql in ["SELECT pg_switch_wal()", "CHECKPOINT"] {
            psql(namespace, &primary, "app", sql).await?;
        }
        scene.writer.wait_progress(20).await?;
    }
    claim(postmasters(namespace)? == postmaster, || "the primary has stopped".to_owned())?;
    mount.resize_ballast(0).await?;
    shortages::heal(namespace).await
}

/// A replica is built anew although its disk has no room for the old data beside the new.
pub(crate) async fn rebuild_without_room(scene: &Scene) -> Result<()> {
    let (primary, replica) = (scene.primary()?, scene.replicas().pop().ok_or("there is no replica")?);
    let mount = mount_of(scene, &replica).await?;
    // Half of the disk, with one small row in each page of 8 KiB, so that little WAL comes with it.
    let rows = mount.measure().await?.1 / 2 / 8;
    let fill =
        format!("CREATE TABLE wide WITH (fillfactor = 10) AS SELECT repeat('x', 400) FROM generate_series(1, {rows})");
    psql(scene.namespace(), &primary, "app", &fill).await?;
    wait_wide(scene, &replica, rows, None).await?;
    let (free, size) = mount.measure().await?;
    scene.note(format!("{free} of {size} KiB are free"));
    scene.cluster.patch(json!({"metadata": {"annotations": {"pgherd.dev/rebuild": replica}}})).await?;
    wait_wide(scene, &replica, rows, member_of(&scene.before, &replica)).await?;
    psql(scene.namespace(), &primary, "app", "DROP TABLE wide").await.map(drop)
}

fn member_of(status: &PostgresClusterStatus, pod: &str) -> Option<String> {
    status.members.iter().find(|member| member.pod == pod)?.member.clone()
}

/// Waits until a replica has the whole table, in another data directory than `former`.
async fn wait_wide(scene: &Scene, replica: &str, rows: u64, former: Option<String>) -> Result<()> {
    until(&format!("the table on {replica}"), TIMEOUT, async || {
        let status = scene.cluster.status().await?;
        let member = member_of(&status, replica);
        claim(member.is_some() && member != former, || describe(&status))?;
        let found = psql(scene.namespace(), replica, "app", "SELECT count(*) FROM wide").await?;
        Ok(if found == rows.to_string() { Polled::Done(()) } else { Polled::NotYet(format!("{found} rows")) })
    })
    .await
}

/// The primary's file system breaks. Only a new pod gets a new mount, and nobody deletes the pod.
async fn broken(scene: &Scene, how: impl AsyncFnOnce(&Mount) -> Result<()>) -> Result<()> {
    let (container, mount) = (scene.primary_container()?, mount_of(scene, &scene.primary()?).await?);
    let since = unix_ms();
    how(&mount).await?;
    claim(!mount.takes_writes(), || "the disk still takes writes".to_owned())?;
    scene.wait_failover().await?;
    scene.writer.wait_progress(50).await?;
    scene.note_last_ack_of(&container, since);
    let (reason, message) = scene.cluster.wait_condition("Stalled", "True").await?;
    scene.note(format!("{reason}: {message}"));
    claim(reason == "VolumeUnwritable", || format!("the status says {reason}: {message}"))
}

/// An error makes it read-only.
pub(crate) async fn read_only(scene: &Scene) -> Result<()> {
    broken(scene, async |mount| mount.make_read_only()).await
}

/// Every file system becomes read-only, so no replica can take over. The user deletes each pod that `explain` names.
pub(crate) async fn all_read_only(scene: &Scene) -> Result<()> {
    list_mounts(scene).await?.iter().try_for_each(Mount::make_read_only)?;
    let advice =
        Advice::read(&scene.cluster, "VolumeUnwritable", "repair the storage, and then delete the pod").await?;
    advice.follow(&[]).await?;
    scene.writer.wait_progress(50).await.map(drop)
}

/// No volume can be mounted when the cluster wakes. The advice leads to the cause, and the data is still there after the repair.
pub(crate) async fn unmountable(scene: &Scene) -> Result<()> {
    scene.cluster.scale(0).await?;
    scene.cluster.wait_hibernated().await?;
    let disks = Disk::of_cluster(&scene.cluster).await?;
    for disk in &disks {
        until("the volume to be unmounted", TIMEOUT, async || {
            Ok(disk.find_mount()?.map_or(Polled::Done(()), |mount| Polled::NotYet(mount.pod_uid)))
        })
        .await?;
        disk.flip_first_byte()?;
    }
    scene.cluster.scale(3).await?;
    let advice = Advice::read(&scene.cluster, "FailedMount", "keep the volume claim").await;
    let outcome = async { advice?.expect_cause("bad superblock").await }.await;
    disks.iter().try_for_each(Disk::flip_first_byte).and(outcome)
}

/// Every read, write and fsync fails with EIO.
pub(crate) async fn errors(scene: &Scene) -> Result<()> {
    broken(scene, Mount::shut_down).await
}

/// Every write to the primary's disk waits for ever, while its network lives.
pub(crate) async fn dead(scene: &Scene) -> Result<()> {
    let (container, mount) = (scene.primary_container()?, mount_of(scene, &scene.primary()?).await?);
    let since = unix_ms();
    mount.freeze().await?;
    let outcome = scene.wait_failover().await;
    let written = scene.writer.wait_progress(50).await;
    mount.thaw().await?;
    scene.note_last_ack_of(&container, since);
    outcome?;
    written.map(drop)
}

/// Every write to any instance's disk waits until the work is done, whatever comes of it.
pub(crate) async fn while_all_frozen(scene: &Scene, work: impl AsyncFnOnce() -> Result<()>) -> Result<()> {
    let mounts = list_mounts(scene).await?;
    for mount in &mounts {
        mount.freeze().await?;
    }
    let outcome = work().await;
    for mount in &mounts {
        mount.thaw().await?;
    }
    outcome
}

/// Every few seconds all writes wait for a while: a slow disk is no dead one.
async fn slow(scene: &Scene, stall: Duration) -> Result<()> {
    let mount = mount_of(scene, &scene.primary()?).await?;
    let end = tokio::time::Instant::now() + Duration::from_secs(45);
    while tokio::time::Instant::now() < end {
        mount.freeze().await?;
        tokio::time::sleep(stall).await;
        mount.thaw().await?;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    scene.writer.wait_progress(50).await?;
    let status = scene.cluster.status().await?;
    let terms = status.term.unwrap_or_default().saturating_sub(scene.before.term.unwrap_or_default());
    scene.note(format!("{terms} failovers"));
    claim(terms <= 1, || format!("{terms} failovers: it flaps"))
}

pub(crate) async fn slow_5s(scene: &Scene) -> Result<()> {
    slow(scene, Duration::from_secs(5)).await
}

pub(crate) async fn slow_30s(scene: &Scene) -> Result<()> {
    slow(scene, Duration::from_secs(30)).await
}
