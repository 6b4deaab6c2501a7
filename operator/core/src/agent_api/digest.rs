//! What counts as a change of an instance. `POST /v1/changes` takes the digest that the operator knows, and answers with the present one as
//! soon as that differs.

use std::{
    hash::{DefaultHasher, Hasher},
    time::Duration,
};

use super::{InstanceStatus, ReplicaLag, VolumeRoom};
use crate::postgres::lsn::Lsn;

/// An agent answers after this time although nothing has changed.
pub const HEARTBEAT: Duration = Duration::from_secs(10);
/// The free room of a volume counts in so many steps.
const VOLUME_STEPS: u64 = 20;
/// What a standby's promotion would lose counts in steps of so many seconds.
const RISK_STEP_SECONDS: u32 = 10;

impl InstanceStatus {
    /// A hash of everything but the figures that move while all is well. Only digests of one process can be compared.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let mut steady = Self { silence: None, failsafe_ack: None, digest: None, ..self.clone() };
        (steady.received_lsn, steady.replayed_lsn) = (Lsn::ZERO, Lsn::ZERO);
        for standby in &mut steady.standbys {
            (standby.flush_lsn, standby.replay_lsn) = (Lsn::ZERO, Lsn::ZERO);
        }
        if let Some(receiver) = &mut steady.receiver {
            receiver.silent_ms = 0;
        }
        for room in [&mut steady.volume, &mut steady.wal_volume].into_iter().flatten() {
            *room = VolumeRoom {
                size: VOLUME_STEPS,
                free: room.free.saturating_mul(VOLUME_STEPS) / room.size.max(1),
                reserved: 0,
            };
        }
        steady.health.lag = steady.health.lag.map(ReplicaLag::coarse);
        steady.health.outside_replica = steady.health.outside_replica.map(super::OutsideReplicaReport::coarse);
        steady.health.stopped_ms = None;
        if let Some(stream) = steady.follower.as_mut().and_then(|follower| follower.stream.as_mut()) {
            stream.seconds_at_risk /= RISK_STEP_SECONDS;
        }
        let archive = &mut steady.archive;
        archive.last_archived.iter_mut().for_each(String::clear);
        (archive.last_archived_lsn, archive.last_archived_at_ms) = (None, None);
        let mut hasher = DefaultHasher::new();
        hasher.write(format!("{steady:?}").as_bytes());
        hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn digest_with(pointer: &str, value: Value) -> u64 {
        let mut status = json!({"pod": "a", "podUid": "u", "bootNonce": "n", "phase": "Replica", "postgresUp": true,
            "isPrimary": false, "term": 1, "sealedTerm": 1, "receivedLsn": "0/1", "volume": {"size": 100, "free": 22},
            "receiver": {"streaming": true, "silentMs": 1, "upstream": "b"}, "archive": {"lastArchived": "1", "lastError": null},
            "health": {"lag": {"ms": 0, "standingMs": 0, "isStalled": false}, "checksumFailures": 0,
                "outsideReplica": {"connected": {"replayed": "0/1", "walEnd": "0/1", "isStalled": false}}},
            "standbys": [{"member": "m", "state": "streaming", "flushLsn": "0/1", "replayLsn": "0/1"}]});
        *status.pointer_mut(pointer).unwrap() = value;
        serde_json::from_value::<InstanceStatus>(status).unwrap().digest()
    }

    #[test]
    fn writing_is_no_change_and_trouble_is_one() {
        for (pointer, value, is_change) in [
            ("/receivedLsn", json!("0/2"), false),
            ("/standbys/0/flushLsn", json!("0/2"), false),
            ("/receiver/silentMs", json!(900), false),
            ("/archive/lastArchived", json!("2"), false),
            ("/volume/free", json!(20), false),
            ("/health/lag/ms", json!(4_999), false),
            ("/health/lag/standingMs", json!(4_999), false),
            ("/health/lag/ms", json!(5_000), true),
            ("/health/lag/isStalled", json!(true), true),
            ("/health/outsideReplica/connected/replayed", json!("0/2"), false),
            ("/health/outsideReplica/connected/walEnd", json!("0/2"), false),
            ("/health/outsideReplica/connected/isStalled", json!(true), true),
            ("/health/checksumFailures", json!(1), true),
            ("/volume/free", json!(19), true),
            ("/archive/lastError", json!("denied"), true),
            ("/receiver/streaming", json!(false), true),
            ("/standbys", json!([]), true),
            ("/postgresUp", json!(false), true),
            ("/bootNonce", json!("other"), true),
        ] {
            assert_eq!(digest_with(pointer, value) != digest_with("/term", json!(1)), is_change, "{pointer}");
        }
    }
}
