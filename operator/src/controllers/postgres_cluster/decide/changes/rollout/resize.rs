//! More processor time or memory without a restart, where the kubelet can: what a running pod is asked for, and when it has it.

use std::collections::BTreeMap;

use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};
use pgherd_core::quantity::parse_bytes;
use serde_json::{Map, Value};

use super::PodRestart;
use crate::controllers::postgres_cluster::observe::{Observed, ObservedPod};

/// The one field that can change so.
const RESOURCES: &str = "/resources";
/// A pod that does not have what it was asked for within this many milliseconds restarts.
const PATIENCE_MS: u64 = 60_000;

/// A step of one pod.
#[derive(Clone, Debug, PartialEq)]
pub enum PodResize {
    /// Ask for what the template says.
    Ask {
        pod: PodRestart,
        /// Of its container with PostgreSQL.
        resources: ResourceRequirements,
    },
    /// It has it: from now on it counts as made from this revision of the template.
    Confirm { pod: PodRestart, revision: String },
    /// The kubelet is at it.
    Await { pod: String },
}

/// Pods that were asked, by UID: for what, and when.
#[derive(Debug, Default)]
pub(super) struct Asked(BTreeMap<String, (ResourceRequirements, u64)>);

impl Asked {
    /// The next step of a pod whose template differs in nothing but resources; None where only a restart helps.
    pub(super) fn decide(&mut self, observed: &Observed, pod: &ObservedPod, now_ms: u64) -> Option<PodResize> {
        let template = &observed.template;
        let (Some(has), Some(wants)) = (&pod.resources, template.resources.as_ref().map(with_requests)) else {
            return None;
        };
        let is_of_template = pod.revision != template.revision && pod.images == template.images;
        // A server that was started with more memory may not fit into less.
        if !is_of_template || pod.resize_refused || shrinks(has, &wants) {
            return None;
        }
        let id = PodRestart { pod: pod.name.clone(), uid: pod.uid.clone(), claims: Vec::new() };
        let asked = self.0.get(&pod.uid).filter(|(asked, _)| *asked == wants).map(|(_, at_ms)| *at_ms);
        if asked.is_some_and(|at_ms| now_ms.saturating_sub(at_ms) >= PATIENCE_MS) {
            return None;
        }
        if asked.is_none() {
            self.0.retain(|uid, _| observed.pods.iter().any(|pod| pod.uid == *uid));
            self.0.insert(pod.uid.clone(), (wants.clone(), now_ms));
            if *has != wants {
                return Some(PodResize::Ask { pod: id, resources: wants });
            }
        }
        match (&template.revision, pod.runs_with.as_ref() == Some(&wants)) {
            (Some(revision), true) => Some(PodResize::Confirm { pod: id, revision: revision.clone() }),
            _ => Some(PodResize::Await { pod: pod.name.clone() }),
        }
    }
}

/// Kubernetes fills in on a pod, and not in a template, that it asks for what it is limited to.
fn with_requests(template: &ResourceRequirements) -> ResourceRequirements {
    let mut filled = template.clone();
    for (name, limit) in filled.limits.iter().flatten() {
        filled.requests.get_or_insert_default().entry(name.clone()).or_insert_with(|| limit.clone());
    }
    filled
}

/// Nothing but resources has changed.
pub(super) fn is_of_resources(worked: &Map<String, Value>, wanted: &Map<String, Value>) -> bool {
    let fields = worked.keys().chain(wanted.keys());
    worked != wanted && fields.filter(|field| *field != RESOURCES).all(|field| worked.get(field) == wanted.get(field))
}

fn shrinks(has: &ResourceRequirements, wants: &ResourceRequirements) -> bool {
    let memory = |resources: &ResourceRequirements| {
        let bytes = |amount: &Quantity| parse_bytes(&amount.0).ok();
        resources.limits.as_ref().and_then(|limits| bytes(limits.get("memory")?))
    };
    match (memory(has), memory(wants)) {
        (Some(has), Some(wants)) => wants < has,
        (has, wants) => has.is_none() && wants.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controllers::postgres_cluster::observe::testing::{at, settled};

    fn resources(memory: &str, cpu: &str) -> ResourceRequirements {
        serde_json::from_value(json!({"limits": {"memory": memory}, "requests": {"cpu": cpu, "memory": memory}}))
            .unwrap()
    }

    fn decide(
        asked: &mut Asked,
        now_ms: u64,
        pod: [ResourceRequirements; 2],
        wants: &ResourceRequirements,
    ) -> Option<PodResize> {
        let mut seen = settled(at(now_ms), "1", 0);
        let [has, runs_with] = pod;
        (seen.pods[1].resources, seen.pods[1].runs_with) = (Some(has), Some(runs_with));
        (seen.template.resources, seen.template.revision) = (Some(wants.clone()), Some("r2".to_owned()));
        asked.decide(&seen, &seen.pods[1], now_ms)
    }

    #[test]
    fn a_pod_is_asked_once_and_counts_once_it_has_it() {
        let (mut asked, old, new) = (Asked::default(), resources("1Gi", "1"), resources("2Gi", "2"));
        let first = decide(&mut asked, 0, [old.clone(), old.clone()], &new);
        assert!(matches!(first, Some(PodResize::Ask { .. })), "{first:?}");
        let wait = decide(&mut asked, 1_000, [new.clone(), old.clone()], &new);
        assert!(matches!(wait, Some(PodResize::Await { .. })), "{wait:?}");
        let done = decide(&mut asked, 2_000, [new.clone(), new.clone()], &new);
        assert!(matches!(done, Some(PodResize::Confirm { .. })), "{done:?}");
        assert_eq!(decide(&mut asked, PATIENCE_MS, [new.clone(), old], &new), None, "a restart brings it");
    }

    #[test]
    fn a_template_with_limits_alone_is_what_a_pod_gets_of_it() {
        let limits: ResourceRequirements =
            serde_json::from_value(json!({"limits": {"memory": "1Gi", "cpu": "1"}})).unwrap();
        let pod = resources("1Gi", "1");
        assert_eq!(with_requests(&limits).requests, pod.requests);
    }

    #[test]
    fn less_memory_needs_a_restart_and_less_processor_time_does_not() {
        let old = resources("2Gi", "2");
        assert_eq!(decide(&mut Asked::default(), 0, [old.clone(), old.clone()], &resources("1Gi", "2")), None);
        assert!(decide(&mut Asked::default(), 0, [old.clone(), old.clone()], &resources("2Gi", "500m")).is_some());
    }

    #[test]
    fn any_other_field_needs_a_restart() {
        let map = |value: Value| value.as_object().unwrap().clone();
        let worked = map(json!({"/resources": 1, "/image": "a"}));
        assert!(is_of_resources(&worked, &map(json!({"/resources": 2, "/image": "a"}))));
        assert!(is_of_resources(&worked, &map(json!({"/image": "a"}))));
        assert!(!is_of_resources(&worked, &map(json!({"/resources": 2, "/image": "b"}))));
        assert!(!is_of_resources(&worked, &map(json!({"/resources": 2}))));
        assert!(!is_of_resources(&worked, &worked));
    }
}
