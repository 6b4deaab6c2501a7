//! What an observer carries from one reconcile to the next: since when the Lease has not changed and since when a pod has not
//! answered, on the observer's own clock. Time stamps of others are never compared.

use std::{collections::BTreeMap, time::Duration};

use super::{register::Register, slowdown::Slowdown, view::ClusterView};

/// After a pause of the observer longer than this (milliseconds) nothing counts as unchanged: the API server may have
/// been away for the holder as well. An API server that was already slow before the pause explains a longer one.
pub const MAX_GAP_MS: u64 = 6_000;

/// What was seen up to now; kept by the caller between reconciles, lost without harm when the operator restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// When the Lease was read and the agents were asked, in milliseconds of a monotonic clock.
    pub now_ms: u64,
    /// How long the read took. The Lease may have changed during that time.
    pub read_ms: u64,
    /// For how long after the read answers were waited for.
    pub asked_ms: u64,
    /// The Lease's resourceVersion.
    pub lease_version: String,
    /// Since when it is unchanged.
    pub lease_since_ms: u64,
    /// Since when the agent of each pod that exists does not answer.
    pub unreachable_since_ms: BTreeMap<String, u64>,
}

impl Observation {
    /// The observation of this reconcile; `prev` is None in the first one.
    #[must_use]
    pub fn update(
        prev: Option<&Self>,
        now_ms: u64,
        asked_ms: u64,
        lease_version: &str,
        view: &ClusterView<'_>,
    ) -> Self {
        let prev = prev.filter(|prev| Duration::from_millis(now_ms.saturating_sub(prev.now_ms)) <= prev.longest_gap());
        let lease_since_ms =
            prev.filter(|prev| prev.lease_version == lease_version).map_or(now_ms, |prev| prev.lease_since_ms);
        let silent = view.pods.iter().filter(|(_, pod)| pod.status.is_none());
        let unreachable_since_ms = silent
            .map(|(pod, _)| {
                let since = prev.and_then(|prev| prev.unreachable_since_ms.get(*pod)).copied();
                ((*pod).to_owned(), since.unwrap_or(now_ms))
            })
            .collect();
        let lease_version = lease_version.to_owned();
        Self { now_ms, read_ms: 0, asked_ms, lease_version, lease_since_ms, unreachable_since_ms }
    }

    fn longest_gap(&self) -> Duration {
        Slowdown::of_answer(Duration::from_millis(self.read_ms)).stretch(Duration::from_millis(MAX_GAP_MS))
    }

    /// A watch showed this version of the Lease at `at_ms`. It was written no later, so its age is never overstated.
    #[must_use]
    pub fn of_renewal(lease_version: &str, at_ms: u64) -> Self {
        Self { now_ms: at_ms, lease_version: lease_version.to_owned(), lease_since_ms: at_ms, ..Self::default() }
    }

    /// For how long the Lease is unchanged at least, in milliseconds.
    #[must_use]
    pub fn lease_unchanged_ms(&self) -> u64 {
        self.now_ms.saturating_sub(self.read_ms).saturating_sub(self.lease_since_ms)
    }

    /// The Lease has changed since this pod's agent stopped answering.
    #[must_use]
    pub fn is_renewed_despite_silence(&self, pod: &str) -> bool {
        self.unreachable_since_ms.get(pod).is_some_and(|since| self.lease_since_ms > *since)
    }

    /// Nobody serves in the register's term: the holder said that it is down, or is fenced by now, as its Lease has not changed for `take_over_ms`.
    #[must_use]
    pub fn nobody_serves(&self, register: &Register, take_over_ms: u64) -> bool {
        register.released || self.lease_unchanged_ms() >= take_over_ms
    }

    /// For how long the pod's agent does not answer, in milliseconds; None if it answered in this reconcile or does not
    /// exist.
    #[must_use]
    pub fn unreachable_ms(&self, pod: &str) -> Option<u64> {
        let until_ms = self.now_ms.saturating_add(self.asked_ms);
        self.unreachable_since_ms.get(pod).map(|since| until_ms.saturating_sub(*since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The age of a Lease that does not change, after reads that ended at these times and took so long.
    fn age_after(reads: &[(u64, u64)]) -> u64 {
        let register = Register::default();
        let view = ClusterView { register: &register, pods: BTreeMap::new() };
        let observe = |before: Option<Observation>, &(now_ms, read_ms): &(u64, u64)| {
            Some(Observation { read_ms, ..Observation::update(before.as_ref(), now_ms, 0, "1", &view) })
        };
        reads.iter().fold(None, observe).unwrap().lease_unchanged_ms()
    }

    #[test]
    fn slow_reads_measure_the_age_of_a_lease_and_never_overstate_it() {
        assert_eq!(age_after(&[(3_000, 3_000), (13_000, 3_000), (23_000, 3_000)]), 17_000);
    }

    #[test]
    fn an_outage_of_a_fast_api_server_begins_the_count_anew() {
        assert_eq!(age_after(&[(1_000, 5), (2_000, 5), (15_000, 7_000)]), 0);
    }
}
