//! What must hold once everything is healed: I1, I3, I4, I6, I9, I10, I11, I13, and that all copies are the same.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::{
    archive::check_archive,
    data::DataDir,
    faults::Planned,
    preference::await_place,
    scope::elapsed,
    store::ordinal_of,
    trace::note,
    truth::{find_outdated, is_impossible, serves},
    world::World,
};

/// From the last healing until the cluster is Ready, writable and all replicas stream.
pub(crate) const HEAL_TIMEOUT: Duration = Duration::from_secs(240);

/// So much longer where the operator has to find out that the spec can't work.
const GIVES_UP_WITHIN: Duration = Duration::from_secs(660);

pub(crate) fn condition<'a>(cluster: &'a Value, kind: &str) -> Option<&'a Value> {
    cluster["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

/// Ready, or it serves with what it ran with before a change that was stopped.
pub(crate) fn is_ready(world: &World) -> bool {
    let Some(cluster) = world.cluster() else { return false };
    let current = cluster["status"]["observedGeneration"] == cluster["metadata"]["generation"];
    let is_put_back = |ready: &Value| ready["reason"] == "UpdateStopped" && serves(world, &cluster["spec"]);
    current && condition(&cluster, "Ready").is_some_and(|ready| ready["status"] == "True" || is_put_back(ready))
}

/// What the status says.
pub(crate) fn why_not_ready(world: &World) -> String {
    let cluster = world.cluster().unwrap_or_default();
    let ready = condition(&cluster, "Ready").cloned().unwrap_or_default();
    format!("{} {} (register {:?})", ready["reason"], ready["message"], world.register())
}

/// Waits until the status has said Ready for a while.
pub(crate) async fn await_ready(world: &World, time_limit: Duration) -> bool {
    let end = Instant::now() + time_limit;
    let mut since = None;
    while Instant::now() < end {
        sleep(Duration::from_millis(250)).await;
        if !is_ready(world) {
            since = None;
            continue;
        }
        if since.get_or_insert_with(Instant::now).elapsed() >= Duration::from_secs(3) {
            return true;
        }
    }
    false
}

/// Everything.
pub(crate) async fn after_healing(world: &Arc<World>, faults: &[Planned]) {
    let healed_at = elapsed();
    let spec = world.cluster().unwrap()["spec"].take();
    let within = HEAL_TIMEOUT + if is_impossible(&spec) { GIVES_UP_WITHIN } else { Duration::ZERO };
    let end = healed_at + within;
    loop {
        if !await_ready(world, end.saturating_sub(elapsed())).await {
            world.violate(format!("I3: not Ready {within:?} after healing: {}", why_not_ready(world)));
            return;
        }
        // What hangs is noticed after seconds: until then the status says Ready.
        let last = world.ledger.lock().unwrap().last_acknowledged_at;
        if last > healed_at && elapsed().saturating_sub(last) < Duration::from_secs(2) {
            break;
        }
        if elapsed() > end {
            world.violate(format!("I3: Ready, but nothing is acknowledged since {last:?} (healed at {healed_at:?})"));
            return;
        }
        sleep(Duration::from_millis(500)).await;
    }
    await_place(world, faults).await;
    check_settled(world).await;
    world.quiet.store(true, Ordering::SeqCst);
    // What is on its way arrives.
    sleep(Duration::from_secs(8)).await;
    check_data(world);
    check_archive(world);
    check_routes(world);
    check_spec(world);
}

/// I13: the cluster is as its spec says, or its status says why not.
fn check_spec(world: &World) {
    let cluster = world.cluster().unwrap();
    if !serves(world, &cluster["spec"]) {
        world.violate(format!("I13: it does not serve as its spec says: {}", why_not_ready(world)));
    }
    let Some(difference) = find_outdated(world, &cluster["spec"]) else { return };
    let said = condition(&cluster, "InstancesCurrent").unwrap();
    let is_shown =
        cluster["status"]["attention"].as_str().is_some_and(|shown| shown.contains(said["reason"].as_str().unwrap()));
    match said["status"] == "False" && is_shown {
        true => world.remark(format!("{difference}: {} {}", said["reason"], said["message"])),
        false => world.violate(format!("I13: {difference}, and the status does not say why")),
    }
}

/// I9: a settled cluster causes no writes but renewals, and a healthy one no reads of its register. A write to a disk that hung when its fault ended may come half a
/// minute later, and be told of: a cluster that is not settled by then never is.
async fn check_settled(world: &World) {
    sleep(Duration::from_secs(10)).await;
    let mut writes = BTreeSet::new();
    for _ in 0..4 {
        world.api.register_reads.store(0, Ordering::SeqCst);
        writes = observe_writes(world).await;
        if should_rest(world) && world.api.register_reads.load(Ordering::SeqCst) > 0 {
            writes.insert("reads of the register".to_owned());
        }
        if writes.is_empty() {
            return;
        }
    }
    let writes: Vec<String> = writes.into_iter().collect();
    world.violate(format!("I9: a settled cluster causes requests: {}", writes.join(", ")));
}

fn should_rest(world: &World) -> bool {
    let cluster = world.api.get("postgresclusters", "web", "shop").unwrap();
    let is_true = |type_| condition(&cluster, type_).is_some_and(|said| said["status"] == "True");
    cluster["spec"]["instances"] != 0 && is_true("Ready") && is_true("InstancesCurrent")
}

/// What is written within 20 s.
async fn observe_writes(world: &World) -> BTreeSet<String> {
    let from = elapsed();
    sleep(Duration::from_secs(20)).await;
    world
        .api
        .writes
        .lock()
        .unwrap()
        .iter()
        .filter(|write| write.at >= from && write.plural != "leases")
        .map(|write| format!("{} {}", write.by, write.what))
        .collect()
}

fn data_of(world: &World, ordinal: u32) -> Option<DataDir> {
    world.volume(ordinal).data()
}

/// I1, I4, I6 on what the primary holds; every replica holds the same.
fn check_data(world: &World) {
    let Some(register) = world.register() else {
        world.violate("I1: there is no register");
        return;
    };
    let holder = register.holder.map(|holder| holder.pod).unwrap_or_default();
    let Some(primary) = data_of(world, ordinal_of(&holder)) else {
        world.violate(format!("I1: {holder} holds the role, but no data"));
        return;
    };
    let kept = primary.ids();
    let mut ledger = world.ledger.lock().unwrap();
    let lost: Vec<u64> = ledger.acknowledged.keys().filter(|id| !kept.contains(id)).copied().collect();
    ledger.lost_until = lost.iter().map(|id| ledger.acknowledged[id].saturating_sub(ledger.faults_began_at)).max();
    let risen: Vec<u64> = ledger.failed.iter().filter(|id| kept.contains(id)).copied().collect();
    let vanished: Vec<u64> = ledger.seen.iter().filter(|id| !kept.contains(id)).copied().collect();
    note(format!("{} kept, {} lost, {} seen and gone", kept.len(), lost.len(), vanished.len()));
    drop(ledger);
    // Where volumes went back in time, I20 has judged each loss.
    let (lost, vanished) = if world.past.has_replaced() { Default::default() } else { (lost, vanished) };
    if world.mode.keeps_commits() && !lost.is_empty() {
        world.violate(format!(
            "I1: {} acknowledged transactions are lost: {:?}",
            lost.len(),
            &lost[..lost.len().min(9)]
        ));
    }
    if !world.mode.keeps_commits() && !lost.is_empty() {
        check_told(world, &lost);
    }
    if !risen.is_empty() {
        world.violate(format!("I4: transactions that were refused are there: {risen:?}"));
    }
    if world.mode.keeps_commits() && !vanished.is_empty() {
        world.violate(format!("I4: transactions that were seen are gone: {vanished:?}"));
    }
    for instance in world.running().iter().filter(|instance| instance.pod != holder) {
        let Some(replica) = data_of(world, ordinal_of(&instance.pod)) else { continue };
        let same = replica.wal.iter().zip(&primary.wal).all(|(a, b)| a == b);
        if !same || replica.wal.len() > primary.wal.len() {
            world.violate(format!("{} holds something else than the primary", instance.pod));
        }
    }
}

/// I6: without a quorum a loss is told.
fn check_told(world: &World, lost: &[u64]) {
    let cluster = world.cluster().unwrap_or_default();
    let told = &cluster["status"]["lastFailover"];
    let sizes = world.sizes.lock().unwrap();
    let bytes: u64 = lost.iter().filter_map(|id| sizes.get(id)).sum();
    let possible = told["possibleLossBytes"].as_u64().unwrap_or(0);
    // Not a violation yet: the bound knows nothing of what was written after the last renewal.
    world.remark(format!("I6: {} transactions of {bytes} bytes are lost, the status tells of {possible}", lost.len()));
    if told.is_null() {
        world.violate(format!("I6: {} transactions are lost and status.lastFailover is empty", lost.len()));
    }
}

/// I10: `shop-rw` leads to the holder.
fn check_routes(world: &World) {
    let routed = world.routed();
    let holder = world.register().and_then(|register| register.holder).map(|holder| holder.pod);
    if routed.len() != 1 || routed.first() != holder.as_ref() {
        world.violate(format!("I10: shop-rw leads to {routed:?}, the holder is {holder:?}"));
    }
    let service = world.api.get("services", "web", "shop-rw").unwrap_or_default();
    if routed != world.labelled_primary() || service["spec"]["selector"]["pgherd.dev/role"] != "primary" {
        world.violate(format!("I10: shop-rw does not follow the role label: {}", service["spec"]["selector"]));
    }
}
