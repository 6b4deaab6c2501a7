//! Slow processes and disks that stand still, and I14: pgherd never ends a primary that could still serve, unless a primary serves soon
//! afterwards or the user asked for it.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use pgherd_core::agent_api::VolumeRoom;
use tokio::time::sleep;

use crate::{
    faults::{Fault, Planned, Whom},
    instance::Instance,
    postgres::Postgres,
    random::Random,
    scope::elapsed,
    store::is_deleted,
    volume::Volume,
    world::World,
};

/// After pgherd has ended a primary, a commit must be acknowledged within this time.
const SERVES_AGAIN_WITHIN: Duration = Duration::from_secs(15);
/// A fault can lead to the end of a primary for this long after it is over.
const AFTERMATH: Duration = Duration::from_secs(20);
/// pgherd can't know of a fault that is younger than this.
const UNNOTICED: Duration = Duration::from_secs(5);

/// One more fault for a drawn scenario.
pub(crate) fn draw_slowness(random: &Random) -> Planned {
    let stalled = [Fault::StalledDisk(Whom::Primary), Fault::StalledDisk(Whom::Replica), Fault::AllDisksStall];
    let fault = if random.percent(25) { Fault::BusyPrimary } else { random.pick(&stalled).clone() };
    let (at, lasts) = (random.between(0, 40_000), random.between(4_000, 60_000));
    Planned { fault, at: Duration::from_millis(at), lasts: Duration::from_millis(lasts) }
}

/// Begins or ends one of the faults of this file.
pub(crate) fn set_slowness(world: &World, fault: &Fault, ordinal: u32, lasts: bool) {
    let count = |counter: &AtomicU64| match lasts {
        true => counter.fetch_add(1, Ordering::SeqCst),
        false => counter.fetch_sub(1, Ordering::SeqCst),
    };
    match fault {
        Fault::StalledDisk(_) => count(&world.slowness.stalled_disks[ordinal as usize]),
        Fault::AllDisksStall => world.slowness.stalled_disks.iter().map(count).sum(),
        Fault::BusyPrimary => count(&world.slowness.busy_servers[ordinal as usize]),
        _ => panic!("{fault:?} makes nothing slow"),
    };
}

/// What is slow, by ordinal, and which primaries pgherd has ended. The counters count the faults that last.
#[derive(Default)]
pub(crate) struct Slowness {
    stalled_disks: [AtomicU64; 6],
    busy_servers: [AtomicU64; 6],
    ends: Mutex<Vec<(String, Duration)>>,
}

impl Slowness {
    pub(crate) fn is_stalled(&self, ordinal: u32) -> bool {
        self.stalled_disks[ordinal as usize].load(Ordering::SeqCst) > 0
    }

    /// Returns once this instance's disk completes writes.
    pub(crate) async fn await_disk(&self, ordinal: u32) {
        while self.is_stalled(ordinal) {
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Its server serves clients, but is too busy to answer its agent.
    pub(crate) fn is_busy(&self, ordinal: u32) -> bool {
        self.busy_servers[ordinal as usize].load(Ordering::SeqCst) > 0
    }
}

/// pgherd is about to end this server. That is noted if it is a primary, and no user has asked for it.
pub(crate) fn note_end(world: &World, server: &Postgres) {
    let is_planned = world.register().is_some_and(|register| register.handover.is_some());
    let pod_ends = world.api.get("pods", "web", &server.pod).is_none_or(|pod| is_deleted(&pod));
    if server.is_primary() && !is_planned && !pod_ends {
        world.slowness.ends.lock().unwrap().push((server.pod.clone(), elapsed()));
    }
}

/// I14, for the primaries that were ended while nothing but slowness was wrong. `begun_at` is when the faults' times count from.
pub(crate) fn check_ends(world: &World, faults: &[Planned], begun_at: Duration) {
    let acknowledged: Vec<Duration> = world.ledger.lock().unwrap().acknowledged.values().copied().collect();
    let served_in = |from: Duration, to: Duration| acknowledged.iter().any(|at| (from..to).contains(at));
    for (pod, at) in world.slowness.ends.lock().unwrap().iter() {
        let excuses = |planned: &Planned| {
            let (from, to) = (begun_at + planned.at, begun_at + planned.at + planned.lasts);
            let is_near = from < *at + SERVES_AGAIN_WITHIN && *at < to + AFTERMATH;
            is_near && (!is_slowness(&planned.fault) || *at < from + UNNOTICED)
        };
        if faults.iter().any(excuses) {
            continue;
        }
        if served_in(at.saturating_sub(Duration::from_secs(2)), *at) {
            world.violate(format!("I14: {pod} was ended at {at:?}, while it acknowledged commits"));
        } else if !served_in(*at, *at + SERVES_AGAIN_WITHIN) {
            world.violate(format!("I14: {pod} was ended at {at:?}, and no primary served soon afterwards"));
        }
    }
}

fn is_slowness(fault: &Fault) -> bool {
    matches!(fault, Fault::StalledDisk(_) | Fault::AllDisksStall | Fault::BusyPrimary | Fault::Halt(_))
}

/// The mutant: a primary is not renewed while it is slow, and so its fence ends it, whoever could take over.
pub(crate) async fn fence_when_slow(instance: Arc<Instance>) {
    let agent = &instance.agent;
    let is_due = || agent.board.status().slowness.is_some_and(|slowness| slowness.silent_ms >= 9_000);
    while !(agent.lease.led_term().is_some() && is_due()) {
        sleep(Duration::from_millis(250)).await;
    }
    instance.fence();
}

/// Restates the agent's test writes, its report of a full volume, and its check of the WAL files while PostgreSQL is silent.
pub(crate) async fn keep_proving_the_disk(instance: &Instance, volume: &Volume, ordinal: u32) {
    let (world, vitals) = (&instance.world, &instance.agent.server.vitals);
    let mut flushed = None;
    loop {
        sleep(Duration::from_millis(world.random.between(1, 5) + volume.slow_ms.load(Ordering::SeqCst))).await;
        world.slowness.await_disk(ordinal).await;
        vitals.disk.note();
        let room = volume.is_full().then_some(VolumeRoom { size: 10 << 30, free: 0, reserved: 0 });
        instance.agent.board.update(|status| status.volume = room);
        let before = std::mem::replace(&mut flushed, instance.server().map(|server| server.with(|data| data.flushed)));
        if before.is_some() && flushed > before {
            vitals.wal.note();
        }
        sleep(Duration::from_secs(1)).await;
    }
}
