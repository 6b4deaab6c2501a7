//! While the status says that all is well, a client can write, and reads recent rows from each replica (I12).

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use pgherd_core::cluster::lag::STALLED_AFTER_MS;
use pgherd_crds::{Reason, reasons::Urgency, v1alpha1::conditions::READY};
use serde_json::Value;
use tokio::time::sleep;

use crate::{
    changes_tests::{assert_found, find_line, has, play},
    checks::condition,
    data::What,
    faults::Fault,
    mutants::Mutant,
    scope::elapsed,
    truth::takes_commits,
    world::World,
};

/// A row that was committed longer ago is not recent.
const RECENT: Duration = Duration::from_millis(STALLED_AFTER_MS);
/// The status has this long to notice.
const BOUND: Duration = Duration::from_secs(30);

/// Holds the status to what clients get; never ends.
pub(crate) async fn watch_wellness(world: Arc<World>) {
    let mut right_at = elapsed();
    while !world.is_stopping() && !world.is_quiet() {
        sleep(Duration::from_secs(2)).await;
        let is_said =
            world.blinding.load(Ordering::SeqCst) == 0 && says_all_is_well(&world.cluster().unwrap_or_default());
        match is_said.then(|| find_complaint(&world)).flatten() {
            None => right_at = elapsed(),
            Some(complaint) if elapsed() > right_at + BOUND => {
                return world.violate(format!("I12: the status says that all is well, but {complaint}"));
            }
            Some(_) => {}
        }
    }
}

/// The cluster is to serve and is Ready, and nothing asks for more than notice.
fn says_all_is_well(cluster: &Value) -> bool {
    let is_harmless = |word: &str| {
        Reason::parse(word).is_some_and(|reason| matches!(reason.help().urgency, Urgency::Fine | Urgency::Notice))
    };
    let is_ready =
        condition(cluster, READY).is_some_and(|ready| ready["status"] == "True" && ready["reason"] != "Hibernated");
    is_ready && cluster["status"]["attention"].as_str().is_none_or(|words| words.split(',').all(is_harmless))
}

fn find_complaint(world: &World) -> Option<String> {
    if !takes_commits(world) {
        return Some("no client can write".to_owned());
    }
    let (now, primary) = (elapsed(), world.server_of(world.routed().first()?)?);
    let ledger = world.ledger.lock().unwrap();
    let is_old = |what: What| matches!(what, What::Insert(id) if ledger.acknowledged.get(&id).is_some_and(|at| *at + RECENT < now));
    let newest_old = primary.with(|data| data.wal.iter().rposition(|record| is_old(record.what)))?;
    let mut replicas = world.running().into_iter().filter_map(|instance| instance.server());
    let stale = replicas
        .find(|server| server.answers() && !server.is_primary() && server.with(|data| data.replayed <= newest_old))?;
    Some(format!("{} lacks rows that were committed more than {RECENT:?} ago", stale.pod))
}

#[test]
fn the_draws_find_a_replica_that_serves_old_rows_while_all_is_well() {
    assert_found(Mutant::IgnoresReplay, "I12: the status says that all is well", |drawn| {
        has(drawn, &Fault::ReplayStands)
    });
}

#[test]
fn a_replica_whose_replay_stands_still_is_reported_and_does_not_block_a_failover() {
    let report = play(1, 2, &[(Fault::ReplayStands, 0, 150), (Fault::DeletePod(crate::faults::Whom::Primary), 110, 1)]);
    assert!(find_line(&report, "ended sessions that blocked replay").is_some(), "{report}");
}
