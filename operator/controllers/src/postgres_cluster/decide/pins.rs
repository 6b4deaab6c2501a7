//! Which pods the Services select by name while role labels can't be changed (I10). Pure.

use pgherd_crds::names::{self, ROLE_PRIMARY, ROLE_REPLICA};

use crate::kubernetes::pins::Pins;

/// The role label of a pod, and the one that it should have.
#[derive(Clone, Copy, Debug)]
pub struct Labelled<'a> {
    pub pod: &'a str,
    pub has: Option<&'a str>,
    pub needs: Option<&'a str>,
    pub is_ready: bool,
}

impl Labelled<'_> {
    fn has_wrongly(&self, role: &str) -> bool {
        self.has == Some(role) && self.needs != Some(role)
    }

    fn lacks(&self, role: &str) -> bool {
        self.needs == Some(role) && self.has != Some(role)
    }
}

/// The labels decide wherever they lead to no wrong pod, and to a right one if there is any. A selector can name only one pod, so one
/// replica gets all readers. A Service without a right pod selects its own name, which no instance has.
#[must_use]
pub fn decide_pins(cluster: &str, pods: &[Labelled<'_>]) -> Pins {
    let name = |pod: Option<&Labelled<'_>>, nobody: String| pod.map_or(nobody, |pod| pod.pod.to_owned());
    let needing = |role: &'static str| pods.iter().filter(move |pod| pod.needs == Some(role));
    // A former primary may keep its label for a moment, so the pod that waits for the label comes first.
    let successor = pods.iter().find(|pod| pod.lacks(ROLE_PRIMARY));
    let is_primary_wrong = successor.is_some() || pods.iter().any(|pod| pod.has_wrongly(ROLE_PRIMARY));
    let primary = successor.or_else(|| needing(ROLE_PRIMARY).next());
    let replica = needing(ROLE_REPLICA).min_by_key(|pod| !pod.is_ready);
    let labels_reach_one = needing(ROLE_REPLICA).any(|pod| pod.has == pod.needs && pod.is_ready);
    let is_replica_wrong = pods.iter().any(|pod| pod.has_wrongly(ROLE_REPLICA))
        || (!labels_reach_one && replica.is_some_and(|pod| pod.lacks(ROLE_REPLICA)));
    Pins {
        primary: is_primary_wrong.then(|| name(primary, names::rw_service(cluster))),
        replica: is_replica_wrong.then(|| name(replica, names::ro_service(cluster))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: Option<&str> = Some(ROLE_PRIMARY);
    const REPLICA: Option<&str> = Some(ROLE_REPLICA);

    fn list(labels: [(Option<&'static str>, Option<&'static str>); 3]) -> Vec<Labelled<'static>> {
        let pods = ["shop-0", "shop-1", "shop-2"].into_iter().zip(labels);
        pods.map(|(pod, (has, needs))| Labelled { pod, has, needs, is_ready: true }).collect()
    }

    #[test]
    fn whatever_the_labels_are_each_service_leads_to_a_right_pod_and_to_no_wrong_one() {
        let roles = [None, PRIMARY, REPLICA];
        for case in 0..3_usize.pow(6) {
            let role = |digit: u32| roles[case / 3_usize.pow(digit) % 3];
            let pods = list([(role(0), role(1)), (role(2), role(3)), (role(4), role(5))]);
            let pins = decide_pins("shop", &pods);
            for (role, pin) in [(PRIMARY, &pins.primary), (REPLICA, &pins.replica)] {
                let is_selected = |pod: &&Labelled<'_>| pin.as_ref().map_or(pod.has == role, |name| name == pod.pod);
                let selected: Vec<_> = pods.iter().filter(is_selected).collect();
                assert!(selected.iter().all(|pod| pod.needs == role), "{pods:?}: {pins:?}");
                assert_eq!(selected.is_empty(), pods.iter().all(|pod| pod.needs != role), "{pods:?}: {pins:?}");
            }
            assert!(pins.primary.is_none() || pins.primary != pins.replica, "a policy may demand unique selectors");
            assert!(pods.iter().any(|pod| pod.has != pod.needs) || pins == Pins::default(), "{pods:?}: {pins:?}");
        }
    }

    #[test]
    fn the_successor_and_a_ready_replica_are_preferred() {
        let pins = decide_pins("shop", &list([(PRIMARY, PRIMARY), (REPLICA, PRIMARY), (REPLICA, REPLICA)]));
        assert_eq!((pins.primary.as_deref(), pins.replica.as_deref()), (Some("shop-1"), Some("shop-2")));
        let mut pods = list([(PRIMARY, REPLICA), (REPLICA, PRIMARY), (REPLICA, REPLICA)]);
        pods[0].is_ready = false;
        assert_eq!(decide_pins("shop", &pods).replica.as_deref(), Some("shop-2"));
    }
}
