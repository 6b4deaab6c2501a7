//! Incidents that last: a store that stays broken, and volumes that fill one after the other and get their room in any order.

use std::time::Duration;

use crate::{
    faults::{Fault, Planned, Whom, kill_postmaster},
    random::Random,
    store::ordinal_of,
    world::World,
};

/// A fault from a second on and for so many seconds.
pub(crate) fn plan(fault: Fault, at: u64, lasts: u64) -> Planned {
    Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) }
}

/// Draws as many full volumes as there are instances. All of them are full for a while, and then each one grows at its own time.
pub(crate) fn draw_incident(random: &Random, instances: u32) -> Vec<Planned> {
    let mut fill_times = vec![random.between(2, 10)];
    for _ in 1..instances {
        fill_times.push(fill_times.last().unwrap() + *random.pick(&[3, 25, 25, 70]));
    }
    let all_full_at = *fill_times.last().unwrap();
    let fill = |at: u64| {
        let whom = if at == all_full_at || random.percent(70) { Whom::Primary } else { Whom::Replica };
        plan(Fault::FullVolume(whom), at, all_full_at - at + random.between(5, 50))
    };
    let mut faults: Vec<Planned> = fill_times.iter().copied().map(fill).collect();
    match random.between(0, 5) {
        0 => {}
        1 => faults.push(plan(Fault::StoreRefuses, 0, all_full_at + random.between(0, 30))),
        _ => faults.push(plan(Fault::StoreBreaks, 0, 0)),
    }
    // Some storage drivers grow a volume only when its pod is made again.
    faults.extend(
        random.percent(40).then(|| plan(Fault::DeletePod(Whom::Primary), all_full_at + random.between(2, 20), 1)),
    );
    faults
}

/// The volume has no room any more. A server on it dies with its next write of WAL.
pub(crate) fn fill_volume(world: &World, ordinal: u32) {
    world.volume(ordinal).fill();
    for instance in world.running().iter().filter(|instance| ordinal_of(&instance.pod) == ordinal) {
        kill_postmaster(instance);
    }
}
