//! Whether a kubelet is starting the holder again. That tells a primary that has crashed from one whose node is lost.

use super::{Observed, ObservedPod};

impl Observed {
    /// The holder's container has ended, or a kubelet starts a new pod in its place.
    #[must_use]
    pub fn is_holder_restarting(&self) -> bool {
        let Some(holder) = self.register().and_then(|register| register.holder.as_ref()) else { return false };
        let is_replaced = self.pod(&holder.pod).is_some_and(|pod| pod.uid != holder.pod_uid && pod.is_started);
        is_replaced || self.crashed_holder().is_some()
    }

    /// The holder's pod, if its container has ended and its agent has not renewed the Lease since. Both times are from the clock of that
    /// pod's node, and the kubelet reports whole seconds.
    #[must_use]
    pub fn crashed_holder(&self) -> Option<&ObservedPod> {
        let renewed_at = self.register.as_ref()?.renewed_at()?;
        self.holder_pod()
            .filter(|pod| pod.last_crash.as_ref().is_some_and(|crash| crash.at.as_second() >= renewed_at.as_second()))
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

    use crate::postgres_cluster::observe::{
        pod::Crash,
        testing::{at, settled},
    };

    #[test]
    fn only_a_crash_after_the_last_renewal_or_a_new_pod_on_a_living_node_is_a_restart() {
        let mut seen = settled(at(20_000), "1", 0);
        seen.register.as_mut().unwrap().lease.spec.get_or_insert_default().renew_time = Some(MicroTime(at(5_500).wall));
        for (crashed_at_ms, expected) in [(Some(5_000), true), (Some(4_000), false), (None, false)] {
            seen.pods[0].last_crash = crashed_at_ms.map(|ms| Crash { at: at(ms).wall, why: String::new() });
            assert_eq!(seen.is_holder_restarting(), expected, "{crashed_at_ms:?}");
        }
        "another".clone_into(&mut seen.pods[0].uid);
        assert!(seen.is_holder_restarting());
        seen.pods[0].is_started = false;
        assert!(!seen.is_holder_restarting(), "a user may have deleted the pod of a lost node");
    }
}
