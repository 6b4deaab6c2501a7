//! More processor time or memory without a restart, where the kubelet can: what a running pod is asked for, and when it has it.

use std::collections::BTreeMap;

use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};
use pgherd_core::quantity::parse_bytes;
use serde_json::{Map, Value};

use super::PodRestart;
use crate::{
    kubernetes::resources::parse_amount,
    postgres_cluster::observe::{Observed, ObservedPod},
};

/// The one field that can change so.
pub(super) const RESOURCES: &str = "/resources";
/// A pod that does not have what it was asked for within this many milliseconds restarts.
const TIMEOUT_MS: u64 = 60_000;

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
    /// A quota or a limit range refuses it, and would refuse a new pod too.
    Refused { pod: String, why: String },
}

impl PodResize {
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Ask { pod: PodRestart { pod, .. }, .. }
            | Self::Confirm { pod: PodRestart { pod, .. }, .. }
            | Self::Await { pod } => {
                format!("{pod} gets the processor time and memory of spec.resources without a restart")
            }
            Self::Refused { pod, why } => {
                format!(
                    "{pod} runs on as it is: {why}. Change spec.resources, or the namespace's ResourceQuota or LimitRange"
                )
            }
        }
    }
}

/// Pods that were asked, by UID.
#[derive(Debug, Default)]
pub struct Asked(BTreeMap<String, Attempt>);

#[derive(Debug)]
struct Attempt {
    resources: ResourceRequirements,
    at_ms: u64,
    refusal: Option<String>,
}

impl Asked {
    /// Takes in why the API server refused. After most refusals a restart brings the change, but not after these.
    pub fn note_refusal(&mut self, uid: &str, why: &str) {
        let is_of_limits = [" quota: ", " per Container", " per Pod"].iter().any(|words| why.contains(words));
        if let Some(attempt) = self.0.get_mut(uid).filter(|_| is_of_limits) {
            attempt.refusal = Some(why.to_owned());
        }
    }

    /// The reconcile had no room for the request.
    pub(super) fn forget(&mut self, uid: &str) {
        self.0.remove(uid);
    }

    /// The next step of a pod whose template differs in nothing but resources; None where only a restart helps.
    pub(super) fn decide(&mut self, observed: &Observed, pod: &ObservedPod, now_ms: u64) -> Option<PodResize> {
        let template = &observed.template;
        let (Some(has), Some(wants)) = (&pod.resources, template.resources.as_ref().map(with_requests)) else {
            return None;
        };
        let is_of_template = pod.revision != template.revision && pod.images == template.images && !pod.lacks_metadata;
        // A server that was started with more memory may not fit into less.
        if !is_of_template || pod.resize_refused || shrinks(has, &wants) {
            return None;
        }
        let id = PodRestart { pod: pod.name.clone(), uid: pod.uid.clone(), claims: Vec::new() };
        let attempt = self.0.get(&pod.uid).filter(|attempt| attempt.resources == wants);
        match attempt.map(|attempt| (attempt.refusal.clone(), now_ms.saturating_sub(attempt.at_ms) >= TIMEOUT_MS)) {
            Some((None, true)) => return None,
            Some((None, false)) => {}
            Some((Some(why), false)) => return Some(PodResize::Refused { pod: pod.name.clone(), why }),
            // The quota may have been raised by now.
            Some((Some(_), true)) | None => {
                self.0.retain(|uid, _| observed.pods.iter().any(|pod| pod.uid == *uid));
                self.0.insert(pod.uid.clone(), Attempt { resources: wants.clone(), at_ms: now_ms, refusal: None });
                if !includes(has, &wants) {
                    return Some(PodResize::Ask { pod: id, resources: wants });
                }
            }
        }
        match (&template.revision, pod.runs_with.as_ref().is_some_and(|given| includes(given, &wants))) {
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

/// By amounts, since the kubelet writes `2G` as `1953125Ki`. A LimitRange adds entries to pods that their template lacks.
fn includes(pod: &ResourceRequirements, template: &ResourceRequirements) -> bool {
    [(&pod.limits, &template.limits), (&pod.requests, &template.requests)].into_iter().all(|(has, wants)| {
        wants.iter().flatten().all(|(name, wanted)| {
            let read = |amount| parse_amount(name, amount);
            let has = has.as_ref().and_then(|has| has.get(name));
            has.is_some_and(|has| has == wanted || (read(has).is_some() && read(has) == read(wanted)))
        })
    })
}

/// Nothing but resources has changed, and none of them is gone: a running pod can't lose one.
pub(super) fn is_of_resources(worked: &Map<String, Value>, wanted: &Map<String, Value>) -> bool {
    let keeps_all = |side: &str| {
        let before = worked.get(RESOURCES).and_then(|resources| resources.get(side)?.as_object());
        let after = wanted.get(RESOURCES).and_then(|resources| resources.get(side));
        before.into_iter().flat_map(Map::keys).all(|name| after.is_some_and(|after| after.get(name).is_some()))
    };
    let mut others = worked.keys().chain(wanted.keys()).filter(|field| *field != RESOURCES);
    worked != wanted
        && others.all(|field| worked.get(field) == wanted.get(field))
        && keeps_all("limits")
        && keeps_all("requests")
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
    use crate::postgres_cluster::observe::testing::{at, settled};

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
        assert_eq!(decide(&mut asked, TIMEOUT_MS, [new.clone(), old], &new), None, "a restart brings it");
    }

    #[test]
    fn other_units_and_the_defaults_of_a_limit_range_need_no_restart() {
        let mut given = resources("1953125Ki", "1");
        given.limits.as_mut().unwrap().insert("cpu".into(), Quantity("4".into()));
        let done = decide(&mut Asked::default(), 0, [given.clone(), given], &resources("2G", "1000m"));
        assert!(matches!(done, Some(PodResize::Confirm { .. })), "{done:?}");
    }

    #[test]
    fn what_a_quota_refuses_is_asked_again_and_never_ends_with_a_restart() {
        let (mut asked, old, new) = (Asked::default(), resources("1Gi", "1"), resources("2Gi", "1"));
        let next = |asked: &mut Asked, now_ms| decide(asked, now_ms, [old.clone(), old.clone()], &new);
        let Some(PodResize::Ask { pod, .. }) = next(&mut asked, 0) else { panic!("it is not asked") };
        asked.note_refusal(
            &pod.uid,
            r#"pods "shop-1" is forbidden: exceeded quota: team, requested: limits.memory=1Gi"#,
        );
        assert!(next(&mut asked, 1_000).unwrap().describe().contains("exceeded quota: team"));
        assert!(matches!(next(&mut asked, TIMEOUT_MS), Some(PodResize::Ask { .. })));
        asked.note_refusal(&pod.uid, "Pod QOS Class may not change as a result of resizing");
        assert_eq!(next(&mut asked, 2 * TIMEOUT_MS), None);
    }

    #[test]
    fn a_pod_that_lacks_a_new_label_restarts() {
        let mut seen = settled(at(0), "1", 0);
        (seen.template.resources, seen.template.revision) = (Some(resources("2Gi", "1")), Some("r2".to_owned()));
        (seen.pods[1].resources, seen.pods[1].lacks_metadata) = (Some(resources("1Gi", "1")), true);
        assert_eq!(Asked::default().decide(&seen, &seen.pods[1], 0), None);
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
        let limited = map(json!({"/resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}));
        assert!(!is_of_resources(&limited, &map(json!({"/resources": {"limits": {"memory": "2Gi"}}}))));
    }
}
