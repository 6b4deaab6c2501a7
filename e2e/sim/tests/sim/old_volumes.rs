//! Volumes that go back to an earlier state of any volume of the run, or that are emptied. One rule holds whatever the path is (I20):
//! every acknowledged commit for which there is reachable evidence is served, or its loss was requested or is reported.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use pgherd_core::cluster::register::LSN_ANNOTATION;
use pgherd_crds::v1alpha1::conditions::FAILOVER_BLOCKED;
use serde_json::json;
use tokio::time::sleep;

use crate::{
    changes::Change,
    checks::condition,
    commits::excuse_volume,
    control::delete_pod,
    earlier_manifests::{Way, recreate},
    faults::{Fault, Planned, Whom, set_spec},
    random::Random,
    scope::elapsed,
    store::ordinal_of,
    trace::note,
    volume::Snapshot,
    world::World,
};

/// Evidence counts as reachable if it has been there for this long.
const PRESENT_FOR: Duration = Duration::from_secs(20);
/// A position in the Lease is at most this old when it is written.
const POSITION_AGE: Duration = Duration::from_secs(4);
/// A user forces a failover that has been blocked for so many seconds.
const FORCES_AFTER: u32 = 45;

/// What becomes of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Kept,
    /// One of its own earlier states.
    Earlier,
    /// An earlier state of any volume.
    Any,
    Empty,
}

/// What happens around the replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The container is killed, and starts again in its pod.
    Crash,
    /// The pod is deleted.
    NewPod,
    /// The cluster is deleted and is created again.
    NewCluster,
}

/// The volumes of the primary and of all replicas are replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replacement {
    pub(crate) primary: State,
    pub(crate) replicas: State,
    pub(crate) occasion: Occasion,
    pub(crate) has_store: bool,
}

/// What the rule is checked against.
#[derive(Debug, Default)]
pub(crate) struct Past {
    /// The snapshots with the ordinals of their pods, the oldest first.
    snapshots: Mutex<Vec<(u32, Snapshot)>>,
    facts: Mutex<Facts>,
}

#[derive(Debug, Default)]
struct Facts {
    has_replaced: bool,
    /// The Lease knows the commits that were acknowledged before this time.
    noted_until: Duration,
    /// Since when each running container is there, by its number.
    containers: Vec<(u64, Duration)>,
    store_failed_at: Option<Duration>,
    /// The cluster was created again, and no primary has served since. It has to wait for every volume.
    is_new_cluster: bool,
    /// A user has forced a failover, and no primary has served since.
    is_forced: bool,
    /// Commits that an earlier primary has lacked already.
    judged: BTreeSet<u64>,
}

impl Past {
    /// The other rules about lost data assume that no volume goes back.
    pub(crate) fn has_replaced(&self) -> bool {
        self.facts.lock().unwrap().has_replaced
    }
}

/// Draws a replacement, and something that happens before it or at the same time.
pub(crate) fn draw_old_volumes(random: &Random, instances: u32) -> Vec<Planned> {
    use State::{Any, Earlier, Empty, Kept};
    let planned = |fault, at, lasts| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) };
    let pairs =
        [(Earlier, Kept), (Any, Kept), (Earlier, Earlier), (Any, Any), (Kept, Any), (Empty, Kept), (Empty, Earlier)];
    let (primary, replicas) = if instances == 1 { (Earlier, Kept) } else { *random.pick(&pairs) };
    let occasion = *random.pick(&[Occasion::Crash, Occasion::NewPod, Occasion::NewCluster]);
    let (has_store, at) = (random.percent(70), random.between(12, 45));
    let other = match random.between(0, 7) {
        0 if has_store => planned(Fault::Restore, 0, 1),
        1 if has_store => planned(Fault::StoreRefuses, random.between(0, at), 40),
        2 | 3 if instances > 1 => planned(Fault::Away(Whom::Replica), random.between(0, at), 50),
        4 => planned(Fault::ChangeAndUndo(Change::Hibernate), at - 10, 25),
        5 => planned(Fault::KillContainer(Whom::Primary), random.between(0, at), 1),
        _ => planned(Fault::DeletePod(Whom::Primary), random.between(0, at), 1),
    };
    vec![other, planned(Fault::OldVolumes(Replacement { primary, replicas, occasion, has_store }), at, 1)]
}

/// Keeps the states of all volumes and what the evidence shows, and forces a failover that stays blocked, as its status advises.
pub(crate) async fn watch_past(world: Arc<World>) {
    let (mut position, mut blocked_for) = (None, 0);
    for second in 0_u32.. {
        if world.is_stopping() {
            return;
        }
        if second < 60 && second.is_multiple_of(2) {
            let volumes = world.volumes.lock().unwrap().clone();
            let states = volumes.iter().filter_map(|(ordinal, volume)| Some((*ordinal, volume.take_snapshot()?)));
            world.past.snapshots.lock().unwrap().extend(states);
        }
        let lease = world.api.get("leases", "web", "shop").unwrap_or_default();
        let written = lease["metadata"]["annotations"][LSN_ANNOTATION].as_str().map(str::to_owned);
        note_evidence(&world, written.is_some() && written != position);
        position = written;
        let cluster = world.cluster().unwrap_or_default();
        let is_blocked = condition(&cluster, FAILOVER_BLOCKED).is_some_and(|said| said["status"] == "True");
        blocked_for = if is_blocked { blocked_for + 1 } else { 0 };
        if blocked_for >= FORCES_AFTER && force_best(&world) {
            blocked_for = 0;
        }
        sleep(Duration::from_secs(1)).await;
    }
}

fn note_evidence(world: &World, has_new_position: bool) {
    let running = world.running();
    let last_commit = world.ledger.lock().unwrap().acknowledged.values().copied().max().unwrap_or_default();
    let mut facts = world.past.facts.lock().unwrap();
    // A primary that has not served yet writes positions too, and those say nothing about the commits of its predecessor.
    if has_new_position && !facts.is_new_cluster {
        facts.noted_until = last_commit.saturating_sub(POSITION_AGE);
    }
    if world.archive.refuses.load(Ordering::SeqCst) {
        facts.store_failed_at = Some(elapsed());
    }
    for instance in running {
        if facts.containers.iter().all(|(number, _)| *number != instance.number) {
            facts.containers.push((instance.number, elapsed()));
        }
    }
}

/// Forces the promotion of the instance that the status lists first. False if it lists none.
pub(crate) fn force_best(world: &World) -> bool {
    let cluster = world.cluster().unwrap_or_default();
    let Some(pod) = cluster["status"]["election"]["answered"][0]["pod"].as_str() else { return false };
    let request = format!("{pod}@{}", world.register().map_or(0, |register| register.term.0));
    note(format!("a user forces {request}"));
    world.past.facts.lock().unwrap().is_forced = true;
    world.ledger.lock().unwrap().discarded.clear();
    set_spec(world, json!({"metadata": {"annotations": {"pgherd.dev/force-promote": request}}}));
    true
}

/// Replaces the volumes while no container uses them. `primary` is the ordinal of the holder.
pub(crate) async fn replace_volumes(world: &Arc<World>, replacement: Replacement, primary: u32) {
    let state_of = |ordinal| if ordinal == primary { replacement.primary } else { replacement.replicas };
    let mut ordinals: Vec<u32> = world.volumes.lock().unwrap().keys().copied().collect();
    ordinals.retain(|ordinal| state_of(*ordinal) != State::Kept);
    let list_containers = || world.running().into_iter().filter(|it| ordinals.contains(&ordinal_of(&it.pod)));
    world.away.lock().unwrap().extend(&ordinals);
    match replacement.occasion {
        Occasion::Crash => list_containers().for_each(|instance| instance.end(137)),
        Occasion::NewPod => {
            while let Some(instance) = list_containers().next() {
                ordinals.iter().for_each(|ordinal| delete_pod(world, &format!("shop-{ordinal}")));
                while !instance.is_over() {
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
        Occasion::NewCluster => {
            recreate(world, Way::Recreate, &world.cluster().unwrap()["spec"]).await;
            let mut facts = world.past.facts.lock().unwrap();
            (facts.noted_until, facts.is_new_cluster) = (Duration::ZERO, true);
            world.forget_terms();
        }
    }
    world.past.facts.lock().unwrap().has_replaced = true;
    for ordinal in &ordinals {
        put_state(world, *ordinal, state_of(*ordinal));
    }
    let mut away = world.away.lock().unwrap();
    for ordinal in ordinals {
        if let Some(index) = away.iter().position(|other| *other == ordinal) {
            away.remove(index);
        }
    }
}

fn put_state(world: &World, ordinal: u32, state: State) {
    excuse_volume(world, ordinal);
    let snapshots = world.past.snapshots.lock().unwrap();
    let fitting: Vec<_> = snapshots.iter().filter(|(of, _)| state == State::Any || *of == ordinal).collect();
    if state == State::Empty {
        note(format!("the volume of shop-{ordinal} is emptied"));
        return world.volume(ordinal).wipe();
    }
    let (of, snapshot) = world.random.pick(&fitting);
    note(format!("the volume of shop-{ordinal} becomes that of shop-{of} at {:?}", snapshot.at));
    world.volume(ordinal).put_back(snapshot);
}

/// I20, checked when the server of `pod` acknowledges its first commit. `served` are the commits that it has.
pub(crate) fn check_first_commit(world: &World, pod: &str, served: &BTreeSet<u64>) {
    if !world.past.has_replaced() {
        return;
    }
    let (register, running) = (world.register(), world.running());
    let (ledger, mut facts) = (world.ledger.lock().unwrap(), world.past.facts.lock().unwrap());
    let is_present = |since: Duration| elapsed().saturating_sub(since) >= PRESENT_FOR;
    let mut known = if facts.store_failed_at.is_none_or(is_present) { world.archive.ids() } else { BTreeSet::new() };
    for instance in running {
        let has_stayed =
            facts.containers.iter().any(|(number, since)| *number == instance.number && is_present(*since));
        if has_stayed || facts.is_new_cluster {
            known.extend(instance.volume.data().map(|data| data.ids()).unwrap_or_default());
        }
    }
    let is_missing = |id: &u64| !served.contains(id) && !facts.judged.contains(id);
    let missing: Vec<_> = ledger.acknowledged.iter().filter(|(id, _)| is_missing(id)).collect();
    let lost = missing.iter().filter(|(id, at)| known.contains(id) || **at < facts.noted_until).count();
    // An asynchronous failover reports its loss. A loss that is called unknown is not reported.
    let is_reported = register.and_then(|it| it.failover?.possible_loss_bytes).is_some_and(|bytes| bytes > 0);
    if lost > 0 && !facts.is_forced && !is_reported {
        world.violate(format!(
            "I20: {pod} takes writes without {lost} acknowledged commits for which there is evidence"
        ));
    }
    facts.judged.extend(missing.into_iter().map(|(id, _)| *id));
    (facts.is_forced, facts.is_new_cluster) = (false, false);
}
