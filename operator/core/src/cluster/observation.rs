//! What an observer carries from round to round: since when the Lease has not changed and since when a pod has not
//! answered, on the observer's own clock. Time stamps of others are never compared.

use std::collections::BTreeMap;

use super::{register::Register, view::ClusterView};

/// After a pause of the observer longer than this (milliseconds) nothing counts as unchanged: the API server may have
/// been away for the holder as well.
pub const MAX_GAP_MS: u64 = 6_000;

/// What was seen up to now; kept by the caller between rounds, lost without harm when the operator restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// When the Lease was read and the agents were asked, in milliseconds of a monotonic clock.
    pub now_ms: u64,
    /// For how long after that answers were waited for.
    pub asked_ms: u64,
    /// The Lease's resourceVersion.
    pub lease_version: String,
    /// Since when it is unchanged.
    pub lease_since_ms: u64,
    /// Since when the agent of each pod that exists does not answer.
    pub unreachable_since_ms: BTreeMap<String, u64>,
}

impl Observation {
    /// The observation of this round; `prev` is None in the first one.
    #[must_use]
    pub fn update(
        prev: Option<&Self>,
        now_ms: u64,
        asked_ms: u64,
        lease_version: &str,
        view: &ClusterView<'_>,
    ) -> Self {
        let prev = prev.filter(|prev| now_ms.saturating_sub(prev.now_ms) <= MAX_GAP_MS);
        let lease_since_ms =
            prev.filter(|prev| prev.lease_version == lease_version).map_or(now_ms, |prev| prev.lease_since_ms);
        let silent = view.pods.iter().filter(|(_, pod)| pod.status.is_none());
        let unreachable_since_ms = silent
            .map(|(pod, _)| {
                let since = prev.and_then(|prev| prev.unreachable_since_ms.get(*pod)).copied();
                ((*pod).to_owned(), since.unwrap_or(now_ms))
            })
            .collect();
        Self { now_ms, asked_ms, lease_version: lease_version.to_owned(), lease_since_ms, unreachable_since_ms }
    }

    /// A watch showed this version of the Lease at `at_ms`. It was written no later, so its age is never overstated.
    #[must_use]
    pub fn of_renewal(lease_version: &str, at_ms: u64) -> Self {
        Self { now_ms: at_ms, lease_version: lease_version.to_owned(), lease_since_ms: at_ms, ..Self::default() }
    }

    /// For how long the Lease is unchanged, in milliseconds.
    #[must_use]
    pub fn lease_unchanged_ms(&self) -> u64 {
        self.now_ms.saturating_sub(self.lease_since_ms)
    }

    /// Nobody serves in the register's term: the holder said that it is down, or is fenced by now, as its Lease has not changed for `take_over_ms`.
    #[must_use]
    pub fn nobody_serves(&self, register: &Register, take_over_ms: u64) -> bool {
        register.released || self.lease_unchanged_ms() >= take_over_ms
    }

    /// For how long the pod's agent does not answer, in milliseconds; None if it answered in this round or does not
    /// exist.
    #[must_use]
    pub fn unreachable_ms(&self, pod: &str) -> Option<u64> {
        let until_ms = self.now_ms.saturating_add(self.asked_ms);
        self.unreachable_since_ms.get(pod).map(|since| until_ms.saturating_sub(*since))
    }
}
