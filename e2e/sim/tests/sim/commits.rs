//! What becomes of each acknowledged commit. Its last copy never goes, unless a fault destroys it or a user gives it up (I7). And a
//! failover does not leave more commits behind than a replica can lack by lagging (I15).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use pgherd_core::cluster::register::FailoverKind;
use pgherd_crds::{names::keys::DISMISS_LOST_COMMITS, v1alpha1::conditions::HISTORY_COMPLETE};
use serde_json::json;
use tokio::time::sleep;

use crate::{
    checks::{condition, is_ready},
    faults::set_spec,
    trace::note,
    volume::read_saved_commits,
    watchers::list_copies,
    world::World,
};

/// No failover leaves the commits of so long a time behind. It is a long absence, and the time until the Lease has heard of it.
const NEVER_LOST: Duration = Duration::from_secs(90);
/// The same for a brief absence, while an instance whose volume has filled answers with these commits.
const NOT_LOST_WHILE_FULL: Duration = Duration::from_secs(15);
/// A longer pause between two commits does not count as time in which a primary has served.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// A user gives up the commits that keep an instance from rejoining after so many seconds.
const GIVES_UP_AFTER: u32 = 120;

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
    for (ordinal, volume) in world.volumes.lock().unwrap().iter() {
        let saved = volume.list_saved_tails().into_iter().filter_map(|folder| read_saved_commits(&folder));
        found.entry(*ordinal).or_default().extend(saved.flatten());
    }
    found
}

/// Names each data directory and each saved tail.
fn list_places(world: &World) -> BTreeSet<String> {
    let directories = list_copies(world).into_keys().map(|key| format!("{key:?}"));
    let tails: Vec<_> = world.volumes.lock().unwrap().values().flat_map(|volume| volume.list_saved_tails()).collect();
    directories.chain(tails.iter().map(|folder| folder.display().to_string())).collect()
}

/// A fault or a user is about to destroy this volume. That excuses the loss of the commits that exist nowhere else.
pub(crate) fn excuse_volume(world: &World, ordinal: u32) {
    let (mut others, stored) = (list_on_volumes(world), world.archive.all_ids());
    let own = others.remove(&ordinal).unwrap_or_default();
    let is_last_copy = |id: &u64| !stored.contains(id) && !others.values().any(|other| other.contains(id));
    world.commits.excused.lock().unwrap().extend(own.into_iter().filter(is_last_copy));
}

/// I7, after every step that has deleted or rewritten a data directory or a saved tail. No other step takes a flushed commit away.
pub(crate) async fn watch_commits(world: Arc<World>) {
    let mut before = BTreeSet::new();
    while !world.is_stopping() {
        let places = list_places(&world);
        if !before.is_subset(&places) {
            let mut accounted = world.archive.all_ids();
            accounted.extend(list_on_volumes(&world).into_values().flatten());
            accounted.extend(world.commits.excused.lock().unwrap().iter());
            let gone = world.ledger.lock().unwrap().acknowledged.keys().filter(|id| !accounted.contains(id)).count();
            if gone > 0 {
                return world.violate(format!("I7: the last copy of {gone} acknowledged commits is gone"));
            }
        }
        before = places;
        sleep(Duration::from_millis(100)).await;
    }
}

/// A user whose cluster has long been incomplete, because commits are saved nowhere, dismisses them as the status advises.
pub(crate) async fn give_up_unsaved_commits(world: Arc<World>) {
    let mut waited = 0;
    while !world.is_stopping() {
        sleep(Duration::from_secs(1)).await;
        let cluster = world.cluster().unwrap_or_default();
        let message = condition(&cluster, HISTORY_COMPLETE).and_then(|said| said["message"].as_str());
        let message = message.filter(|message| message.contains("saved nowhere else") && !is_ready(&world));
        waited = if message.is_some() { waited + 1 } else { 0 };
        let primary = world.routed().first().and_then(|pod| world.server_of(pod));
        let Some((message, primary)) = message.zip(primary).filter(|_| waited >= GIVES_UP_AFTER) else { continue };
        let (_, time) = message.rsplit_once(&format!("{DISMISS_LOST_COMMITS}=")).unwrap();
        note("a user gives up the commits that the primary lacks");
        let acknowledged: BTreeSet<u64> = world.ledger.lock().unwrap().acknowledged.keys().copied().collect();
        let served = primary.with(|data| data.ids());
        world.commits.excused.lock().unwrap().extend(acknowledged.difference(&served));
        set_spec(&world, json!({"metadata": {"annotations": {DISMISS_LOST_COMMITS: time}}}));
        waited = 0;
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
    let full = world.running().into_iter().filter(|instance| instance.volume.was_full());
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
