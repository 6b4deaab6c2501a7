//! A standby in another region that streams from the primary. It replays what the real rule finds confirmed, and a failover that loses no
//! commit must not cost it a copy. Only this rule is simulated: the standby has no pods, and its source does not see it.

use std::{sync::Arc, time::Duration};

use pgherd_core::cluster::standby::stream::find_confirmed;
use tokio::time::sleep;

use crate::{
    data::Record,
    mutants::Mutant,
    postgres::{Postgres, parse_names},
    world::World,
};

const ASK_EVERY: Duration = Duration::from_millis(50);

pub(crate) async fn follow_as_standby(world: Arc<World>) {
    let mut replayed: Option<Record> = None;
    while !world.is_stopping() {
        sleep(ASK_EVERY).await;
        let Some(primary) = world.routed().first().and_then(|pod| world.server_of(pod)) else { continue };
        if !primary.answers() || !primary.is_primary() {
            continue;
        }
        let timeline = primary.with(|data| data.history.timeline.0);
        if replayed.is_some_and(|last| last.timeline > timeline) {
            continue;
        }
        if let Some(last) = replayed.filter(|last| last.timeline < timeline)
            && !primary.with(|data| data.wal.contains(&last))
        {
            if !has_lost_commits(&world, &primary) {
                world.violate(format!("the standby needs a new copy for {last:?}, although no commit was lost"));
            }
            replayed = None;
        }
        replayed = find_replayable(&world, &primary).or(replayed);
    }
}

/// None also while commits wait for nobody. The standby then replays everything, and any failover may cost it a copy.
fn find_replayable(world: &World, primary: &Postgres) -> Option<Record> {
    let (acks, voters) = parse_names(&primary.names())?;
    let senders = primary.senders().into_iter().filter(|(name, _)| voters.contains(name));
    let acks = if world.mutant == Mutant::ReplaysUnconfirmed { 0 } else { acks };
    let confirmed = find_confirmed(acks, senders.map(|(_, sender)| sender.flush).collect());
    primary.with(|data| data.wal[..data.flushed].iter().rfind(|record| record.end <= confirmed).copied())
}

/// By a failover, by a restore in place, or because volumes went back in time.
fn has_lost_commits(world: &World, primary: &Postgres) -> bool {
    let (served, ledger) = (primary.with(|data| data.ids()), world.ledger.lock().unwrap());
    world.past.has_replaced() || ledger.acknowledged.keys().chain(&ledger.discarded).any(|id| !served.contains(id))
}
