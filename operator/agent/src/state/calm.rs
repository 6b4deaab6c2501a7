//! Lets a periodic task rest longer while an instance only serves. The turns of the control loop and the samples are most of an idle
//! instance's work. Any change of the status ends the rest at once, so the task reacts to it no later than it would otherwise.

use std::time::Duration;

use pgherd_core::agent_api::{InstanceStatus, Phase};
use tokio::time::Instant;

use super::agent::Agent;

/// The status must have stayed the same for this long. Some steps wait for a time after a change, and must not be late.
const CALM_AFTER: Duration = Duration::from_secs(20);

/// The digest of a settled status, and when it was first seen.
#[derive(Debug, Default)]
pub(crate) struct Calm(Option<(u64, Instant)>);

impl Calm {
    /// Waits for the next turn, which comes within `usual`, or within `longer` if the instance is calm.
    pub(crate) async fn rest(&mut self, agent: &Agent, usual: Duration, longer: Duration) {
        let Some(digest) = self.note(&agent.board.status(), Instant::now()) else { return agent.tick(usual).await };
        tokio::select! {
            biased;
            _ = agent.board.await_change(digest) => {}
            () = agent.tick(longer) => {}
        }
    }

    /// Returns the status's digest if the instance is calm.
    fn note(&mut self, status: &InstanceStatus, now: Instant) -> Option<u64> {
        let digest = is_settled(status).then(|| status.digest());
        self.0 = self.0.filter(|(known, _)| Some(*known) == digest).or(digest.map(|digest| (digest, now)));
        self.0.filter(|(_, since)| now - *since >= CALM_AFTER).map(|(digest, _)| digest)
    }
}

/// The instance waits for nothing. The digest leaves out the positions in the WAL, so a wait for one of them must count here.
fn is_settled(status: &InstanceStatus) -> bool {
    let serves = match status.phase {
        Phase::Primary => status.applied_quorum.as_ref().is_some_and(|quorum| quorum.barrier_passed),
        Phase::Replica => status.follower.is_none() && status.receiver.as_ref().is_some_and(|it| it.streaming),
        _ => false,
    };
    serves && status.message.is_empty() && status.slowness.is_none()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn primary(lsn: &str, has_passed: bool) -> InstanceStatus {
        serde_json::from_value(json!({
            "pod": "a", "podUid": "u", "bootNonce": "n", "phase": "Primary", "postgresUp": true, "isPrimary": true, "term": 1,
            "sealedTerm": 1, "receivedLsn": lsn, "appliedQuorum": {"voters": [], "acks": 0, "barrierPassed": has_passed},
        }))
        .unwrap()
    }

    #[test]
    fn writes_leave_an_instance_calm_and_a_change_or_a_wait_does_not() {
        let (mut calm, began) = (Calm::default(), Instant::now());
        let other_term = InstanceStatus { term: serde_json::from_value(json!(2)).unwrap(), ..primary("0/3", true) };
        for (second, status, is_calm) in [
            (0, primary("0/1", true), false),
            (20, primary("0/2", true), true),
            (21, other_term.clone(), false),
            (41, other_term, true),
            (42, primary("0/4", false), false),
            (99, primary("0/5", false), false),
        ] {
            assert_eq!(calm.note(&status, began + Duration::from_secs(second)).is_some(), is_calm, "at {second} s");
        }
    }
}
