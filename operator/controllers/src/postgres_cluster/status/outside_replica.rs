//! `status.outsideReplica`.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::agent_api::OutsideReplicaReport;
use pgherd_crds::v1alpha1::postgres_cluster::{OutsideReplicaState, OutsideReplicaStatus};

use super::input::StatusInput;

/// The position of a replica that keeps up changes all the time, which is not worth a write in each reconcile.
const RENEW_AFTER: SignedDuration = SignedDuration::from_secs(10);

/// What was published stays while the primary does not say, as during a failover.
pub(super) fn build_outside_replica(input: &StatusInput<'_>) -> Option<OutsideReplicaStatus> {
    input.cluster.outside_replica.as_ref().filter(|_| input.standby_phase().is_none())?;
    let published = input.cluster.status.outside_replica.clone();
    if input.cluster.instances == 0 {
        return Some(build_absent(published.as_ref()));
    }
    let primary = input.holder_status().filter(|status| status.is_primary);
    let found = match primary.map(|primary| primary.health.outside_replica) {
        Some(Some(OutsideReplicaReport::Connected { replayed, wal_end, is_stalled })) => OutsideReplicaStatus {
            state: if is_stalled { OutsideReplicaState::Stalled } else { OutsideReplicaState::Streaming },
            replay_lsn: replayed.map(|lsn| lsn.to_string()),
            lag_bytes: replayed.and_then(|lsn| i64::try_from(wal_end.bytes_since(lsn)).ok()),
            changed_at: None,
        },
        Some(Some(OutsideReplicaReport::Absent)) => build_absent(published.as_ref()),
        Some(None) | None => return published,
    };
    let stays = |known: &OutsideReplicaStatus| {
        let is_same = (&known.replay_lsn, known.lag_bytes) == (&found.replay_lsn, found.lag_bytes);
        known.state == found.state && find_age(known, input.now.wall).is_some_and(|age| is_same || age < RENEW_AFTER)
    };
    let changed_at = Timestamp::from_second(input.now.wall.as_second()).ok().map(|now| now.to_string());
    published.filter(stays).or(Some(OutsideReplicaStatus { changed_at, ..found }))
}

fn build_absent(published: Option<&OutsideReplicaStatus>) -> OutsideReplicaStatus {
    let was_connected = published.is_some_and(|known| known.state != OutsideReplicaState::NeverConnected);
    OutsideReplicaStatus {
        state: if was_connected { OutsideReplicaState::Disconnected } else { OutsideReplicaState::NeverConnected },
        replay_lsn: published.and_then(|known| known.replay_lsn.clone()),
        lag_bytes: None,
        changed_at: None,
    }
}

/// For how long it has been like this.
pub(super) fn find_age(status: &OutsideReplicaStatus, now: Timestamp) -> Option<SignedDuration> {
    Some(now.duration_since(status.changed_at.as_ref()?.parse().ok()?).abs())
}
