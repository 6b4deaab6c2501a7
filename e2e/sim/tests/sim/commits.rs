//! What becomes of each acknowledged commit. Its last copy never goes, unless a fault destroys it or a user gives it up (I7). And a
//! failover does not leave more commits behind than a replica can lack by lagging (I15).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use pgherd_core::cluster::register::FailoverKind;
use tokio::time::sleep;

use crate::{watchers::list_copies, world::World};

/// No failover leaves the commits of so long a time behind. It is a long absence, and the time until the Lease has heard of it.
const NEVER_LOST: Duration = Duration::from_secs(90);
/// The same for a brief absence, while an instance with a full volume has these commits.
const NOT_LOST_WHILE_FULL: Duration = Duration::from_secs(15);
/// A longer pause between two commits does not count as time in which a primary has served.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// What the checks remember.
#[derive(Debug, Default)]
pub(crate) struct Commits {
    /// A fault or a user has destroyed the last copy of these.
    excused: Mutex<BTreeSet<u64>>,
    /// An earlier primary has lacked these already.
    left_behind: Mutex<BTreeSet<u64>>,
    /// The ordinals whose claims a user has deleted.
    pub(crate) deleted_claims: Mutex<BTreeSet<u32>>,
}

/// The commits on each volume, by its ordinal.
fn list_on_volumes(world: &World) -> BTreeMap<u32, BTreeSet<u64>> {
    let mut found = BTreeMap::<u32, BTreeSet<u64>>::new();
    for ((ordinal, _), copy) in list_copies(world) {
        found.entry(ordinal).or_default().extend(copy.lock().unwrap().ids());
    }
    found
}

/// A fault or a user is about to destroy this volume. That excuses the loss of the commits that exist nowhere else.
pub(crate) fn excuse_volume(world: &World, ordinal: u32) {
    let (mut others, stored) = (list_on_volumes(world), world.archive.all_ids());
    let own = others.remove(&ordinal).unwrap_or_default();
    let is_last_copy = |id: &u64| !stored.contains(id) && !others.values().any(|other| other.contains(id));
    world.commits.excused.lock().unwrap().extend(own.into_iter().filter(is_last_copy));
}

/// I7, after every step that has deleted or rewritten a data directory. No other step takes a flushed commit away.
pub(crate) async fn watch_commits(world: Arc<World>) {
    let mut before = Vec::new();
    while !world.is_stopping() {
        let copies = list_copies(&world);
        if before.iter().any(|known| !copies.contains_key(known)) {
            let mut accounted = world.archive.all_ids();
            accounted.extend(list_on_volumes(&world).into_values().flatten());
            accounted.extend(world.commits.excused.lock().unwrap().iter());
            let gone = world.ledger.lock().unwrap().acknowledged.keys().filter(|id| !accounted.contains(id)).count();
            if gone > 0 {
                return world.violate(format!("I7: the last copy of {gone} acknowledged commits is gone"));
            }
        }
        before = copies.into_keys().collect();
        sleep(Duration::from_millis(100)).await;
    }
}

/// I15, checked when the server of `pod` acknowledges its first commit. `served` are the commits that it has.
pub(crate) fn check_not_stale(world: &World, pod: &str, served: &BTreeSet<u64>) {
    let mut missing = world.ledger.lock().unwrap().acknowledged.clone();
    missing.retain(|id, _| !served.contains(id) && world.commits.left_behind.lock().unwrap().insert(*id));
    let is_forced = world.register().and_then(|it| it.failover).is_some_and(|note| note.kind == FailoverKind::Forced);
    // Where volumes went back in time, I20 judges each loss.
    if missing.is_empty() || is_forced || world.past.has_replaced() {
        return;
    }
    let full = world.running().into_iter().filter(|instance| instance.volume.is_full());
    let on_full: BTreeSet<u64> =
        full.filter_map(|instance| instance.volume.data()).flat_map(|data| data.ids()).collect();
    let lost = measure_serving(missing.values().copied().collect());
    missing.retain(|id, _| on_full.contains(id));
    if lost > NEVER_LOST || measure_serving(missing.into_values().collect()) > NOT_LOST_WHILE_FULL {
        world.violate(format!("I15: the stale {pod} takes writes without the commits of {} seconds", lost.as_secs()));
    }
}

/// For how long primaries have served to acknowledge commits at these times.
fn measure_serving(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1].saturating_sub(pair[0]).min(LONGEST_PAUSE)).sum()
}
