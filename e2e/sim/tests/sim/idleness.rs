//! Clusters without a writer, as many small ones are at night. An outage is a harm too: if a reachable instance provably has every commit,
//! and the mode permits it, writes return without a person (I23).

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use crate::{
    assert_none,
    faults::{Fault, Planned, Whom},
    incidents::plan,
    mutants::Mutant,
    random::Random,
    run::{Mode, Scenario, run},
    run_all,
    scope::elapsed,
    truth::takes_commits,
    world::World,
};

const CHECKPOINT_EVERY: Duration = Duration::from_secs(10);
/// After so long a time without a commit, the Lease of a primary that serves knows the last one.
const KNOWN_AFTER: Duration = Duration::from_secs(10);
/// A failover may wait a minute for a primary that has crashed, and then needs a few seconds.
const WRITES_RETURN_WITHIN: Duration = Duration::from_secs(90);

/// From now on the clients only read.
pub(crate) fn begin_idleness(world: &Arc<World>) {
    *world.idle_since.lock().unwrap() = Some(elapsed());
    let world = Arc::clone(world);
    tokio::spawn(async move {
        while world.idle_since.lock().unwrap().is_some() {
            sleep(CHECKPOINT_EVERY).await;
            world.running().iter().filter_map(|instance| instance.server()).for_each(|it| it.write_checkpoint());
        }
    });
}

/// One instance leaves, and returns only after the other one has left for a long time too.
pub(crate) fn draw_idle_outage(random: &Random) -> Vec<Planned> {
    let (whom, second_leaves_at) = (*random.pick(&[Whom::Replica, Whom::Primary]), random.between(30, 110));
    let leaves = [Fault::Freeze(Whom::Primary), Fault::Away(Whom::Primary), Fault::FullVolume(Whom::Primary)];
    let mut faults = vec![
        plan(Fault::Idle, 0, second_leaves_at + 150),
        plan(Fault::Away(whom), 5, second_leaves_at + random.between(0, 15)),
        plan(random.pick(&leaves).clone(), second_leaves_at, 140),
    ];
    faults.extend(random.percent(40).then(|| plan(Fault::WithStore, 0, 0)));
    faults
}

/// I23; never ends.
pub(crate) async fn watch_needless_outage(world: Arc<World>) {
    let (mut served_at, mut right_at) = (elapsed(), elapsed());
    while !world.is_stopping() {
        sleep(Duration::from_secs(1)).await;
        let serves = takes_commits(&world);
        if serves {
            served_at = elapsed();
        }
        let is_known = world.idle_since.lock().unwrap().is_some_and(|since| since + KNOWN_AFTER <= served_at);
        // The other modes need a proof, and the Lease can't prove that no commit has followed its last renewal.
        let is_down = !serves && is_known && world.mode == Mode::Off;
        match is_down.then(|| find_complete_instance(&world)).flatten() {
            None => right_at = elapsed(),
            Some(pod) if elapsed() > right_at + WRITES_RETURN_WITHIN => {
                return world.violate(format!("I23: {pod} has every commit, but no instance takes writes"));
            }
            Some(_) => {}
        }
    }
}

fn find_complete_instance(world: &World) -> Option<String> {
    let mut servers = world.running().into_iter().filter_map(|instance| instance.server());
    let ledger = world.ledger.lock().unwrap();
    let complete = servers.find(|server| {
        let ids = server.with(|data| data.ids());
        server.answers() && ledger.acknowledged.keys().all(|id| ids.contains(id))
    });
    Some(complete?.pod.clone())
}

#[test]
fn an_idle_cluster_takes_writes_again_whichever_instance_is_left() {
    assert_none(&run_all((1..=8).map(Scenario::draw_idle).collect()));
}

#[test]
fn a_replica_that_has_missed_a_few_commits_still_waits_for_the_primary() {
    let faults = vec![
        plan(Fault::Away(Whom::Replica), 0, 95),
        plan(Fault::Idle, 10, 150),
        plan(Fault::Freeze(Whom::Primary), 90, 60),
    ];
    let report = run(Scenario { mode: Mode::Off, instances: 2, ..Scenario::new(1, Mutant::None, faults) });
    assert!(report.violations.is_empty() && report.lost_until.is_none(), "{report}");
}
