//! What must hold all through a run: no data goes without another copy (I7), and no condition is wrong for long (I12).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use pgherd_controllers::postgres_cluster::status::conditions::BOUNDS;
use pgherd_crds::v1alpha1::conditions::{
    FAILOVER_BLOCKED, INSTANCES_CURRENT, PRIMARY_AVAILABLE, READY, RECONCILING, REPLICAS_READY, STALLED,
};
use serde_json::Value;
use tokio::time::sleep;

use crate::{
    checks::condition,
    requests::is_not_applied,
    scope::elapsed,
    truth::{all_stream, find_outdated, has_stale_replica, is_invalid, serves, takes_commits},
    volume::Content,
    world::World,
};

/// I7: whenever a data directory goes, alone or with its volume, another one has every commit that the mode promises to keep. In mode
/// `Off` those are the commits that had time to reach the replicas before anything happened.
pub(crate) async fn watch_copies(world: Arc<World>) {
    let calm_until = elapsed().saturating_sub(Duration::from_secs(1));
    let mut before = BTreeSet::new();
    while !world.is_stopping() && !world.past.has_replaced() {
        let copies = list_copies(&world);
        if let Some((ordinal, _)) = before.iter().find(|known| !copies.contains_key(known)) {
            let ledger = world.ledger.lock().unwrap();
            let promised = ledger.acknowledged.iter().filter(|(_, at)| world.mode.keeps_commits() || **at < calm_until);
            let promised: BTreeSet<u64> = promised.map(|(id, _)| *id).collect();
            if !copies.values().any(|copy| copy.lock().unwrap().ids().is_superset(&promised)) {
                let left = copies.len();
                return world
                    .violate(format!("I7: data of shop-{ordinal} went, and none of {left} copies has everything"));
            }
        }
        before = copies.into_keys().collect();
        sleep(Duration::from_millis(250)).await;
    }
}

/// The copies, by ordinal and number.
pub(crate) fn list_copies(world: &World) -> BTreeMap<(u32, u64), Content> {
    let volumes = world.volumes.lock().unwrap();
    let copies = volumes.iter().flat_map(|(ordinal, volume)| {
        volume.copies().into_iter().map(move |(number, content)| ((*ordinal, number), content))
    });
    copies.collect()
}

/// I12: no condition says True for longer than its bound of what is not so.
pub(crate) async fn watch_conditions(world: Arc<World>) {
    let mut right_at = BOUNDS.map(|_| elapsed());
    while !world.is_stopping() {
        sleep(Duration::from_secs(1)).await;
        let cluster = world.cluster().unwrap_or_default();
        let is_blind = world.blinding.load(Ordering::SeqCst) > 0;
        for ((kind, bound), right_at) in BOUNDS.iter().zip(&mut right_at) {
            let said = condition(&cluster, kind).filter(|said| said["status"] == "True");
            match said.filter(|_| !is_blind && !is_so(&world, &cluster, kind)) {
                None => *right_at = elapsed(),
                Some(said) if elapsed() > *right_at + *bound => {
                    return world.violate(format!("I12: {kind} is wrong for more than {bound:?}: {said}"));
                }
                Some(_) => {}
            }
        }
    }
}

fn is_so(world: &World, cluster: &Value, kind: &str) -> bool {
    let spec = &cluster["spec"];
    let is_current = || find_outdated(world, spec).is_none();
    match kind {
        READY => serves(world, spec),
        PRIMARY_AVAILABLE => takes_commits(world),
        FAILOVER_BLOCKED => !takes_commits(world),
        _ if is_invalid(spec) || is_not_applied(spec) => true,
        REPLICAS_READY => all_stream(world, spec),
        INSTANCES_CURRENT => is_current(),
        RECONCILING if has_stale_replica(world) => true,
        STALLED | RECONCILING => !serves(world, spec) || !is_current(),
        _ => panic!("{kind} has a bound, and nothing to hold it against"),
    }
}
