//! A user goes back to an earlier manifest of the run, and later returns to the newest one (I18, I19). In between, the cluster serves with
//! every commit, or it stalls with a reason and changes no data.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use pgherd_crds::v1alpha1::conditions::STALLED;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::{
    changes::{Change, draw_change},
    checks::{HEAL_TIMEOUT, await_ready, condition, is_ready, why_not_ready},
    control::{delete_pod, key, second},
    faults::{Fault, Planned, Whom},
    random::Random,
    stateful_set::DEFAULT_CLASS,
    store::{Key, name_of},
    trace::note,
    truth::{is_impossible, is_invalid},
    watchers::list_copies,
    world::World,
};

const CLUSTERS: &str = "postgresclusters";
/// Stands for a container that is slow to let go of a volume.
const OTHER_CONTAINER: u64 = u64::MAX;

/// How an earlier manifest gets into Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// It is applied over the present one.
    Apply,
    /// The cluster is deleted, and is created again once its pods have ended. Its agents answer before they can read their volumes.
    Recreate,
    /// The cluster is deleted and is created again at once, as by a forced sync.
    Force,
}

/// Draws a return to any earlier manifest, in one of these ways.
pub(crate) fn draw_return(random: &Random, ways: &[Way]) -> Planned {
    let fault = Fault::GoBack {
        way: *random.pick(ways),
        steps: *random.pick(&[0, 1, 1, 1, 2, 2, 3, 4, 5]),
        is_hasty: random.percent(35),
    };
    let (at, lasts) = (random.between(0, 5_000), random.between(5_000, 20_000));
    Planned { fault, at: Duration::from_millis(at), lasts: Duration::from_millis(lasts) }
}

/// Draws changes that leave their mark on the volumes, and then returns to earlier manifests with and without a deletion.
pub(crate) fn draw_history(random: &Random, has_restores: bool) -> Vec<Planned> {
    let planned = |fault, at| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(15) };
    let mut faults = if has_restores {
        vec![planned(Fault::Restore, 0), planned(Fault::Restore, 25), planned(Fault::DeletePod(Whom::Primary), 50)]
    } else {
        let first = draw_change(random);
        let at = (first.at + first.lasts).as_secs() + random.between(1, 10);
        vec![first, planned(Fault::Change(Change::WalVolume(DEFAULT_CLASS)), at)]
    };
    let mut returns = [draw_return(random, &[Way::Apply]), draw_return(random, &[Way::Recreate, Way::Force])];
    returns.rotate_left(usize::from(random.percent(50)));
    faults.extend(returns);
    faults
}

/// Carries out the returns among these faults, one after the other. The other faults must have ended.
pub(crate) async fn go_back(world: &Arc<World>, faults: &[Planned]) {
    let manifests = list_manifests(world);
    let newest = manifests.last().unwrap();
    // The newest manifest can't bring a cluster back if no instance can run with it.
    if is_impossible(newest) || is_invalid(newest) {
        return;
    }
    for planned in faults {
        let Fault::GoBack { way, steps, is_hasty } = planned.fault else { continue };
        // The definition refuses to remove `walStorage` from a cluster that exists.
        let keeps_wal = |spec: &Value| spec["walStorage"].is_null() == newest["walStorage"].is_null();
        let accepted =
            manifests.iter().rev().filter(|spec| !is_invalid(spec) && (way != Way::Apply || keeps_wal(spec)));
        let earlier = accepted.cycle().nth(steps).unwrap();
        if !is_hasty && !await_ready(world, HEAL_TIMEOUT).await {
            return world.violate(format!("I3: not Ready with the newest manifest: {}", why_not_ready(world)));
        }
        let commits = list_commits(world).unwrap_or_default();
        sleep(planned.at).await;
        note(format!("a user goes back ({way:?}) to {earlier}"));
        let copies: Vec<_> = list_copies(world).into_keys().collect();
        match way {
            Way::Apply => apply(world, earlier),
            Way::Recreate | Way::Force => recreate(world, way, earlier).await,
        }
        sleep(planned.lasts).await;
        if !is_impossible(earlier) {
            await_outcome(world).await;
        }
        // A restore or a copy that was under way may change the data. The checks at the end of the run cover that case.
        if !is_hasty {
            check_data(world, &commits, &copies);
        }
        note("a user applies the newest manifest");
        apply(world, newest);
    }
}

/// The specs that the cluster has had, oldest first.
fn list_manifests(world: &World) -> Vec<Value> {
    let objects = world.api.objects.lock().unwrap();
    let changes = objects.log.iter().filter(|change| change.key.0 == CLUSTERS);
    let mut specs: Vec<Value> = changes.map(|change| change.object["spec"].clone()).collect();
    specs.dedup();
    specs
}

/// The acknowledged commits that the primary has. None if there is no primary.
fn list_commits(world: &World) -> Option<BTreeSet<u64>> {
    let mut ids = world.server_of(world.routed().first()?)?.with(|data| data.ids());
    let ledger = world.ledger.lock().unwrap();
    ids.retain(|id| ledger.acknowledged.contains_key(id));
    Some(ids)
}

fn apply(world: &World, spec: &Value) {
    let mut cluster = world.cluster().unwrap();
    cluster["spec"] = spec.clone();
    world.api.edit(|objects| objects.replace(key(CLUSTERS, "shop"), cluster));
}

pub(crate) async fn recreate(world: &Arc<World>, way: Way, spec: &Value) {
    let (_, deleted) = world.api.edit(|objects| objects.delete(&key(CLUSTERS, "shop")));
    tokio::spawn(collect_garbage(Arc::clone(world), deleted["metadata"]["uid"].clone()));
    if way == Way::Recreate {
        while !world.api.list("pods").is_empty() {
            sleep(Duration::from_millis(500)).await;
        }
        delay_volumes(world);
    }
    let cluster = json!({"apiVersion": deleted["apiVersion"], "kind": deleted["kind"], "metadata": {}, "spec": spec});
    world.api.edit(|objects| objects.create(key(CLUSTERS, "shop"), cluster, &second()));
}

/// Deletes what a deleted cluster owns. A reconcile of the operator that was under way may still create such objects.
async fn collect_garbage(world: Arc<World>, owner: Value) {
    for round in 0..20 {
        let owned = list_owned(&world, &owner);
        for key in &owned {
            world.api.edit(|objects| objects.delete(key));
        }
        if round == 0 || owned.contains(&key("statefulsets", "shop")) {
            world.api.list("pods").iter().for_each(|pod| delete_pod(&world, name_of(pod)));
        }
        sleep(Duration::from_millis(500)).await;
    }
}

fn list_owned(world: &World, owner: &Value) -> Vec<Key> {
    let is_owned = |object: &Value| {
        object["metadata"]["ownerReferences"].as_array().is_some_and(|all| all.iter().any(|it| it["uid"] == *owner))
    };
    let objects = world.api.objects.lock().unwrap();
    objects.live.iter().filter(|(_, object)| is_owned(object)).map(|(key, _)| key.clone()).collect()
}

/// Keeps the next agents from their volumes for some seconds.
fn delay_volumes(world: &World) {
    for volume in world.volumes.lock().unwrap().values().map(Arc::clone) {
        let delay = Duration::from_millis(world.random.between(2_000, 12_000));
        assert!(volume.lock(OTHER_CONTAINER), "a container has outlived its pod");
        tokio::spawn(async move {
            sleep(delay).await;
            volume.unlock(OTHER_CONTAINER);
        });
    }
}

/// Waits until the cluster is Ready, or says what a person has to change.
async fn await_outcome(world: &World) {
    let end = Instant::now() + HEAL_TIMEOUT;
    while !is_ready(world) {
        let cluster = world.cluster().unwrap();
        if let Some(stalled) = condition(&cluster, STALLED).filter(|said| said["status"] == "True") {
            return world.remark(format!("the earlier manifest stalls: {} {}", stalled["reason"], stalled["message"]));
        }
        if Instant::now() > end {
            return world
                .violate(format!("I13: an earlier manifest neither works nor stalls: {}", why_not_ready(world)));
        }
        sleep(Duration::from_millis(500)).await;
    }
}

/// A primary has all `commits`. A cluster that has not chosen one has exactly the data directories `copies`.
fn check_data(world: &World, commits: &BTreeSet<u64>, copies: &[(u32, u64)]) {
    let lost = list_commits(world).map_or(0, |kept| commits.difference(&kept).count());
    if lost > 0 {
        world.violate(format!("I19: an earlier manifest has lost {lost} of {} commits", commits.len()));
    }
    let has_holder = world.register().is_some_and(|register| register.holder.is_some());
    if !has_holder && !list_copies(world).keys().eq(copies) {
        world.violate("I18: a cluster without a primary has changed its data directories");
    }
}
