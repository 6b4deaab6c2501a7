//! Reports how far the replica of `spec.outsideReplica` has replayed.

use std::time::Duration;

use pgherd_core::{agent_api::OutsideReplicaReport, cluster::standby::outside_replica::ReplayWatch};
use tokio::time::Instant;

use crate::{postgres::probe::Sample, state::agent::Agent};

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Never ends.
pub(super) async fn keep_reporting(agent: &Agent) {
    let (began, mut watch, mut reported) = (Instant::now(), ReplayWatch::default(), None);
    loop {
        agent.tick(LOOK_EVERY).await;
        let (config, now_ms) = (agent.config(), u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX));
        let of_primary = config.outside_replica.as_ref().zip(agent.server.sample().filter(|it| !it.in_recovery));
        let found = of_primary.map(|(login, sample)| judge(&login.role, &sample, &mut watch, now_ms));
        if !matches!(found, Some(OutsideReplicaReport::Connected { .. })) {
            watch = ReplayWatch::default();
        }
        if std::mem::replace(&mut reported, found) != found {
            agent.board.update(|status| status.health.outside_replica = found);
        }
    }
}

fn judge(role: &str, sample: &Sample, watch: &mut ReplayWatch, now_ms: u64) -> OutsideReplicaReport {
    let senders = || sample.foreign_senders.iter().filter(|it| it.is_physical && it.is_streaming && it.role == role);
    if senders().next().is_none() {
        return OutsideReplicaReport::Absent;
    }
    let (replayed, wal_end) = (senders().filter_map(|sender| sender.replayed).min(), sample.received);
    OutsideReplicaReport::Connected { replayed, wal_end, is_stalled: watch.is_stalled(replayed, wal_end, now_ms) }
}
