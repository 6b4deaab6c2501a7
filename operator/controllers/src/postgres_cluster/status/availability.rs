//! When clients could write, over the reconciles. It is for the status alone: no decision reads it.

use jiff::Timestamp;

use crate::{clock::Now, postgres_cluster::observe::Observed};

/// Nodes learn of a Service's new endpoint within so many milliseconds: kube-proxy changes its rules once a second.
const ROUTED_AFTER_MS: u64 = 2_000;

/// Remembers when the clients of one cluster could write.
#[derive(Debug, Default)]
pub struct Availability {
    served: Option<Served>,
    /// The UID of the pod that is ready and labelled as primary, and from when on the nodes know of it.
    endpoint: Option<(String, u64)>,
    outage: Option<Outage>,
}

/// The last reconcile in which commits worked.
#[derive(Debug)]
struct Served {
    pod_uid: String,
    term: u64,
    at_ms: u64,
    /// When commits were first seen to work in this term.
    first_at: Timestamp,
}

/// A time without writes that ended in a new term.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    term: u64,
    pub(super) took_ms: u64,
    /// The old primary's pod was gone at its end, or was being deleted.
    pub(super) pod_is_gone: bool,
}

impl Availability {
    /// The Service has always led to this pod.
    #[cfg(test)]
    pub(super) fn reachable(pod_uid: &str) -> Self {
        Self { endpoint: Some((pod_uid.to_owned(), 0)), ..Self::default() }
    }

    /// Takes in the end of a reconcile for a cluster that is to have so many instances.
    pub fn observe(&mut self, instances: u32, observed: &Observed, now: Now) {
        if instances == 0 {
            // The time asleep is no outage.
            *self = Self::default();
            return;
        }
        let routed = observed.holder_pod().filter(|pod| observed.is_routed_to(pod));
        let known = self.endpoint.take();
        self.endpoint = routed.filter(|pod| pod.ready).map(|pod| {
            known
                .filter(|(uid, _)| *uid == pod.uid)
                .unwrap_or_else(|| (pod.uid.clone(), now.monotonic_ms + ROUTED_AFTER_MS))
        });
        let commits = observed.view().filter(|view| view.admitting_primary().is_some() && !view.commits_wait());
        let (Some(pod), Some(view)) = (routed, commits) else { return };
        let (term, mut at_ms) = (view.register.term.0, observed.read_at_ms);
        if let Some(before) = self.served.as_ref().filter(|before| before.term != term) {
            // This reconcile may have promoted it, long after it read the register.
            at_ms = now.monotonic_ms;
            let pod_is_gone = observed.pods.iter().all(|pod| pod.uid != before.pod_uid || pod.terminating);
            self.outage = Some(Outage { term, took_ms: at_ms.saturating_sub(before.at_ms), pod_is_gone });
        }
        let first_at = self.resumed_at(term).unwrap_or(now.wall);
        self.served = Some(Served { pod_uid: pod.uid.clone(), term, at_ms, first_at });
    }

    /// Nothing has changed between the last reconcile and this time.
    pub fn extend(&mut self, until_ms: u64) {
        if let Some(served) = &mut self.served {
            served.at_ms = served.at_ms.max(until_ms);
        }
    }

    /// The nodes have had the time to learn that `<cluster>-rw` leads to the primary.
    pub(super) fn is_reachable(&self, now: Now) -> bool {
        self.endpoint.as_ref().is_some_and(|(_, from_ms)| now.monotonic_ms >= *from_ms)
    }

    /// When commits were first seen to work in this term.
    pub(super) fn resumed_at(&self, term: u64) -> Option<Timestamp> {
        self.served.as_ref().filter(|served| served.term == term).map(|served| served.first_at)
    }

    /// The outage that the primary of this term ended.
    pub(super) fn outage_before(&self, term: u64) -> Option<Outage> {
        self.outage.filter(|outage| outage.term == term)
    }
}
