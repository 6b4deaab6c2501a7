//! For how long replicas have streamed without a break. An operator that loses this only waits longer.

use std::collections::BTreeMap;

use crate::{
    agent_api::InstanceStatus,
    cluster::{register::Term, view::ClusterView},
};

/// Agents may miss questions for so many milliseconds.
const TOLERATED_SILENCE_MS: u64 = 5_000;
/// The reconciles of an idle cluster are closer together than this, in milliseconds. After a longer gap, nobody knows what has happened.
const LONGEST_GAP_MS: u64 = 60_000;
/// A break after fewer milliseconds belongs to the trouble before it, and is not another failure.
const SHORTEST_STREAK_MS: u64 = 10_000;

/// The streaks, by pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Streaks(BTreeMap<String, Streak>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Streak {
    term: Term,
    pod_uid: String,
    boot_nonce: String,
    since_ms: u64,
    looked_at_ms: u64,
    silent_since_ms: Option<u64>,
}

/// What a reconcile says about a streak.
enum StreakChange {
    GoesOn(Streak),
    /// It has ended, and the replica is not to blame.
    Ended,
    Failed,
}

impl Streaks {
    /// Takes in one reconcile, and forgets all replicas but `pods`. Returns those whose streak has ended with a failure of their own.
    pub fn update<'a>(&mut self, view: &ClusterView<'_>, pods: &[&'a str], now_ms: u64) -> Vec<&'a str> {
        let (mut before, mut failed) = (std::mem::take(&mut self.0), Vec::new());
        for &pod in pods {
            let known = before.remove(pod);
            let has_lasted = known.as_ref().is_some_and(|it| now_ms.saturating_sub(it.since_ms) >= SHORTEST_STREAK_MS);
            let next = match known.map_or(StreakChange::Ended, |streak| judge(view, pod, streak, now_ms)) {
                StreakChange::GoesOn(streak) => Some(streak),
                outcome => {
                    failed.extend((matches!(outcome, StreakChange::Failed) && has_lasted).then_some(pod));
                    begin(view, pod, now_ms)
                }
            };
            self.0.extend(next.map(|streak| (pod.to_owned(), streak)));
        }
        failed
    }

    /// For how many milliseconds this replica has streamed. None if it does not.
    #[must_use]
    pub fn streamed_ms(&self, pod: &str) -> Option<u64> {
        self.0.get(pod).map(|streak| streak.looked_at_ms.saturating_sub(streak.since_ms))
    }
}

fn begin(view: &ClusterView<'_>, pod: &str, now_ms: u64) -> Option<Streak> {
    let replica = view.pods.get(pod)?.status.filter(|replica| view.streams(replica) && is_well(replica))?;
    Some(Streak {
        term: view.register.term,
        pod_uid: replica.pod_uid.clone(),
        boot_nonce: replica.boot_nonce.clone(),
        since_ms: now_ms,
        looked_at_ms: now_ms,
        silent_since_ms: None,
    })
}

fn judge(view: &ClusterView<'_>, pod: &str, streak: Streak, now_ms: u64) -> StreakChange {
    let is_watched = now_ms.saturating_sub(streak.looked_at_ms) <= LONGEST_GAP_MS;
    let is_same_term = view.register.term == streak.term && !view.register.state().is_moving();
    let Some(seen) = view.pods.get(pod).filter(|seen| seen.uid == streak.pod_uid && is_watched && is_same_term) else {
        return StreakChange::Ended;
    };
    let has_primary = view.admitting_primary().is_some();
    let (Some(replica), Some(_)) = (seen.status, view.holder_pod().and_then(|holder| holder.status)) else {
        let since_ms = streak.silent_since_ms.unwrap_or(now_ms);
        return match now_ms.saturating_sub(since_ms) < TOLERATED_SILENCE_MS {
            true => StreakChange::GoesOn(Streak { looked_at_ms: now_ms, silent_since_ms: Some(since_ms), ..streak }),
            false if has_primary => StreakChange::Failed,
            false => StreakChange::Ended,
        };
    };
    if replica.boot_nonce != streak.boot_nonce || (has_primary && !view.streams(replica)) {
        StreakChange::Failed
    } else if has_primary && is_well(replica) {
        StreakChange::GoesOn(Streak { looked_at_ms: now_ms, silent_since_ms: None, ..streak })
    } else {
        StreakChange::Ended
    }
}

fn is_well(replica: &InstanceStatus) -> bool {
    replica.slowness.is_none() && !replica.health.lag.is_some_and(|lag| lag.is_stalled)
}
