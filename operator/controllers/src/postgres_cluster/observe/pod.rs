//! What is read off a Pod object: identity, role, address, and what stands in its way in words that help.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, EphemeralContainer, Pod, PodSpec, ResourceRequirements};
use kube::api::ObjectMeta;
use pgherd_core::{
    agent_api::{InstanceStatus, Phase},
    cluster::register::Register,
};
use pgherd_crds::{
    Reason,
    names::{self, keys},
};

use super::{
    parse_ip,
    volumes::{DeletedClaim, VolumeChange, VolumeClaim},
};
use crate::{
    kubernetes::agent_client::AgentAddress,
    pod::extensions::find_image_name,
    postgres_cluster::{
        build::stateful_set::containers::{CONTAINER, HELPER_IMAGE, list_images},
        validate::ValidatedCluster,
    },
};

/// It names the pod, on those of StatefulSets alone.
const SET_POD_LABEL: &str = "statefulset.kubernetes.io/pod-name";
/// Messages of the kubelet and the scheduler are cut here: some repeat whole manifests.
const MAX_MESSAGE_CHARS: usize = 400;

/// The scheduler's words for a pod that waits for a volume.
pub(super) const UNBOUND_CLAIMS: &str = "unbound immediate PersistentVolumeClaims";

/// A container that ends sooner after its start has not served.
const SHORT_LIFE: SignedDuration = SignedDuration::from_secs(30);

/// What the StatefulSet controller labels its pods with.
pub const REVISION_LABEL: &str = "controller-revision-hash";

/// Reasons of a waiting container that don't pass by themselves, or not soon.
const STUCK: [Reason; 9] = [
    Reason::ErrImagePull,
    Reason::ImagePullBackOff,
    Reason::InvalidImageName,
    Reason::ErrImageNeverPull,
    Reason::CreateContainerConfigError,
    Reason::CreateContainerError,
    Reason::RunContainerError,
    Reason::StartError,
    Reason::CrashLoopBackOff,
];

/// A pod of the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct ObservedPod {
    pub name: String,
    pub uid: String,
    pub ordinal: u32,
    /// The node it is bound to.
    pub node: Option<String>,
    /// Its ServiceAccount.
    pub account: Option<String>,
    /// Value of the role label.
    pub role: Option<String>,
    /// Its address while its container runs.
    pub ip: Option<IpAddr>,
    /// The kubelet's last word on readiness.
    pub ready: bool,
    /// A kubelet has begun to start it.
    pub is_started: bool,
    /// It is being deleted.
    pub terminating: bool,
    /// What Kubernetes cannot do for it.
    pub problem: Option<PodProblem>,
    /// Why a volume is not mounted. That often passes, as when another node has yet to release the volume, so no decision rests on it.
    pub failed_mount: Option<PodProblem>,
    /// The last time that its container with PostgreSQL ended with an error.
    pub last_crash: Option<Crash>,
    /// That container was killed for its memory, and has been started again.
    pub restarted_for_memory: bool,
    /// That container is killed for its memory right after each start.
    pub starts_out_of_memory: bool,
    /// It lacks a label or an annotation that the StatefulSet's template has.
    pub lacks_metadata: bool,
    /// Of the StatefulSet's template that it was made from.
    pub revision: Option<String>,
    /// What its container with PostgreSQL asks for.
    pub resources: Option<ResourceRequirements>,
    /// What the kubelet has given it.
    pub runs_with: Option<ResourceRequirements>,
    /// The kubelet can't give it what it asks for by now.
    pub resize_refused: bool,
    /// The images of its agent and of PostgreSQL, as the operator asked for them.
    pub images: Vec<Option<String>>,
    /// Images of what was put beside it for an upgrade.
    pub helper_images: Vec<String>,
    /// Other volumes that it should have.
    pub volume_change: Option<VolumeChange>,
    /// What its agent says; none if it did not in time.
    pub answer: Option<Box<InstanceStatus>>,
    /// Why the agent's answer is missing.
    pub unreachable_why: Option<String>,
}

/// Something that keeps a pod from running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodProblem {
    /// `ImagePullBackOff`, `Unschedulable`…
    pub reason: Reason,
    /// What is wrong.
    pub message: String,
}

/// A container that ended with an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    /// On its node's clock.
    pub at: Timestamp,
    pub why: String,
}

impl ObservedPod {
    /// Its volume holds the data of a standby.
    #[must_use]
    pub fn has_followed_data(&self) -> bool {
        self.status().and_then(|status| status.follower.as_ref()?.reached).is_some()
    }

    /// It is an instance of a standby, and clients can read from it.
    #[must_use]
    pub fn serves_as_follower(&self) -> bool {
        self.has_followed_data()
            && self
                .status()
                .is_some_and(|status| status.phase == Phase::Replica && status.postgres_up && !status.refuses_clients)
    }

    /// What to tell people about a pod that does not run.
    #[must_use]
    pub fn blocker(&self) -> Option<&PodProblem> {
        self.problem.as_ref().or(self.failed_mount.as_ref())
    }

    /// The agent's answer.
    #[must_use]
    pub fn status(&self) -> Option<&InstanceStatus> {
        self.answer.as_deref()
    }

    /// Its data is of before an upgrade: it has no say, and nobody misses it.
    #[must_use]
    pub fn has_former_data(&self, register: &Register) -> bool {
        let system_id = self.status().and_then(|status| status.system_id.as_deref());
        system_id.is_some_and(|id| register.is_former(id))
    }

    /// It has a volume less than it should, or one more.
    #[must_use]
    pub fn has_other_mounts(&self) -> bool {
        self.volume_change.as_ref().is_some_and(|change| change.other_mounts)
    }

    /// Its claims that are being deleted.
    #[must_use]
    pub fn deleted_claims(&self) -> &[DeletedClaim] {
        self.volume_change.as_ref().map(|change| change.deleted.as_slice()).unwrap_or_default()
    }

    /// Ending this pod deletes a volume.
    #[must_use]
    pub fn has_deleted_claim(&self) -> bool {
        !self.deleted_claims().is_empty()
    }

    /// It is to be built anew on other volumes.
    #[must_use]
    pub fn loses_volume(&self) -> bool {
        self.volume_change.as_ref().is_some_and(|change| change.replaced.iter().any(VolumeClaim::has_volume))
    }

    /// It waits for a node.
    #[must_use]
    pub fn is_unschedulable(&self) -> bool {
        self.problem.as_ref().is_some_and(|problem| problem.reason == Reason::Unschedulable)
    }

    /// Where its agent is; none while its container does not run.
    #[must_use]
    pub fn address(&self, cluster: &ValidatedCluster) -> Option<AgentAddress> {
        Some(AgentAddress::new(&cluster.name, &cluster.namespace, &self.name, self.ip?))
    }
}

/// Reads a pod; none if it is not an instance of this cluster (a Job's pod carries the cluster's label as well). The
/// probe is filled in later.
#[must_use]
pub fn observe_pod(cluster: &str, pod: &Pod) -> Option<ObservedPod> {
    let name = pod.metadata.name.clone()?;
    let owners = pod.metadata.owner_references.as_deref().unwrap_or_default();
    let owned = match owners.is_empty() {
        // While a StatefulSet is replaced its pods are nobody's.
        true => pod.metadata.labels.as_ref().is_some_and(|labels| labels.get(SET_POD_LABEL) == Some(&name)),
        false => owners.iter().any(|owner| owner.kind == "StatefulSet" && owner.name == cluster),
    };
    let ordinal = names::ordinal(cluster, &name).filter(|_| owned)?;
    let status = pod.status.as_ref();
    let containers = status.and_then(|status| status.container_statuses.as_deref()).unwrap_or_default();
    // Others may have been put beside it.
    let postgres = containers.iter().find(|container| container.name == CONTAINER);
    let runs = postgres.is_some_and(|container| container.state.as_ref().is_some_and(|state| state.running.is_some()));
    let ready = status.and_then(|status| status.conditions.as_ref()).is_some_and(|conditions| {
        conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True")
    });
    Some(ObservedPod {
        ordinal,
        uid: pod.metadata.uid.clone()?,
        node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        account: pod.spec.as_ref().and_then(|spec| spec.service_account_name.clone()),
        role: pod.metadata.labels.as_ref().and_then(|labels| labels.get(keys::ROLE)).cloned(),
        ip: parse_ip(status.and_then(|status| status.pod_ip.as_deref())).filter(|_| runs),
        ready,
        is_started: status.is_some_and(|status| status.start_time.is_some()),
        terminating: pod.metadata.deletion_timestamp.is_some(),
        problem: pod_problem(pod),
        failed_mount: None,
        last_crash: postgres.and_then(find_crash),
        restarted_for_memory: runs && postgres.is_some_and(was_killed_for_memory),
        starts_out_of_memory: postgres.is_some_and(starts_out_of_memory),
        lacks_metadata: false,
        revision: pod.metadata.labels.as_ref().and_then(|labels| labels.get(REVISION_LABEL)).cloned(),
        resources: pod.spec.as_ref().and_then(find_resources),
        runs_with: postgres.and_then(|container| container.resources.clone()),
        resize_refused: status.and_then(|status| status.conditions.as_ref()).is_some_and(|conditions| {
            conditions.iter().any(|condition| condition.type_ == "PodResizePending" && condition.status == "True")
        }),
        images: find_images(Some(&pod.metadata), pod.spec.as_ref()),
        helper_images: find_helper_images(pod),
        volume_change: None,
        answer: None,
        unreachable_why: None,
        name,
    })
}

/// What the container with PostgreSQL asks for.
pub(super) fn find_resources(pod: &PodSpec) -> Option<ResourceRequirements> {
    pod.containers.iter().find(|container| container.name == CONTAINER)?.resources.clone()
}

/// Kubernetes never restarts such a container: those that have ended are left out.
fn find_helper_images(pod: &Pod) -> Vec<String> {
    let statuses = pod.status.iter().flat_map(|status| status.ephemeral_container_statuses.iter().flatten());
    let ended = statuses.filter(|status| status.state.as_ref().is_some_and(|state| state.terminated.is_some()));
    let ended: Vec<&String> = ended.map(|status| &status.name).collect();
    let all = pod.spec.iter().flat_map(|spec| spec.ephemeral_containers.iter().flatten());
    let asked_for = |helper: &EphemeralContainer| {
        let noted = helper.env.iter().flatten().find(|variable| variable.name == HELPER_IMAGE);
        noted.and_then(|variable| variable.value.clone()).or_else(|| helper.image.clone())
    };
    all.filter(|helper| !ended.contains(&&helper.name)).filter_map(asked_for).collect()
}

/// The images that the operator asked for, in a pod or a template. An admission policy may have rewritten those of the containers, for
/// example to a mirror, so they count only where the annotation is missing.
pub(super) fn find_images(metadata: Option<&ObjectMeta>, pod: Option<&PodSpec>) -> Vec<Option<String>> {
    match metadata.and_then(|metadata| metadata.annotations.as_ref()?.get(keys::IMAGES)) {
        Some(noted) => noted.split(',').map(|image| Some(image.to_owned())).collect(),
        None => pod.map(list_images).unwrap_or_default(),
    }
}

/// Whether a label or an annotation of the template is missing on the pod, or has another value there.
pub(super) fn lacks_metadata(pod: &ObjectMeta, template: &ObjectMeta) -> bool {
    [(&pod.labels, &template.labels), (&pod.annotations, &template.annotations)].into_iter().any(|(has, wanted)| {
        // The operator changes these two on the pod itself.
        let mut wanted = wanted.iter().flatten().filter(|(key, _)| ![keys::CONFIG, keys::ROLE].contains(&key.as_str()));
        wanted.any(|(key, value)| has.as_ref().and_then(|has| has.get(key)) != Some(value))
    })
}

fn find_crash(container: &ContainerStatus) -> Option<Crash> {
    let states = container.state.iter().chain(&container.last_state);
    let ended = states.filter_map(|state| state.terminated.as_ref()).find(|ended| ended.exit_code != 0)?;
    let why = match ended.reason.as_deref() {
        Some("OOMKilled") => "its container ran out of memory".to_owned(),
        _ => format!("its container ended with exit code {}", ended.exit_code),
    };
    Some(Crash { at: ended.finished_at.as_ref()?.0, why })
}

fn was_killed_for_memory(container: &ContainerStatus) -> bool {
    let ended = container.last_state.as_ref().and_then(|state| state.terminated.as_ref());
    ended.is_some_and(|ended| ended.reason.as_deref() == Some("OOMKilled"))
}

/// The container waits for its next start, and did not live long enough the last time for its clients to have used the memory up.
fn starts_out_of_memory(container: &ContainerStatus) -> bool {
    let waits = container.state.as_ref().is_some_and(|state| state.waiting.is_some());
    let Some(ended) = container.last_state.as_ref().and_then(|state| state.terminated.as_ref()) else { return false };
    let lived = ended.started_at.as_ref().zip(ended.finished_at.as_ref()).map(|(from, to)| to.0.duration_since(from.0));
    let was_killed = was_killed_for_memory(container) && lived.is_none_or(|lived| lived < SHORT_LIFE);
    // The runtime reports a failed start if the kernel killed its own first process.
    let never_began = ended.message.as_ref().is_some_and(|message| message.contains("OOM-killed"));
    waits && container.restart_count > 0 && (was_killed || never_began)
}

fn pod_problem(pod: &Pod) -> Option<PodProblem> {
    let status = pod.status.as_ref()?;
    let unschedulable = status.conditions.iter().flatten().find(|condition| {
        condition.type_ == "PodScheduled"
            && condition.status == "False"
            && condition.reason.as_deref() == Some("Unschedulable")
    });
    if let Some(condition) = unschedulable {
        let message = shorten(condition.message.as_deref()) + &hint_at_claims(pod, condition.message.as_deref());
        return Some(PodProblem { reason: Reason::Unschedulable, message });
    }
    let init = status.init_container_statuses.iter().flatten();
    init.chain(status.container_statuses.iter().flatten()).find_map(container_problem)
}

/// The scheduler names neither the volume claim that it misses nor a StorageClass that does not exist.
fn hint_at_claims(pod: &Pod, message: Option<&str>) -> String {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    let claims = volumes.filter_map(|volume| Some(volume.persistent_volume_claim.as_ref()?.claim_name.as_str()));
    let claims: Vec<&str> = claims.collect();
    let waits = message.is_some_and(|message| message.contains(UNBOUND_CLAIMS));
    if claims.is_empty() || !waits {
        return String::new();
    }
    format!("; the Events of the volume claim {} show what is wrong", claims.join(" or "))
}

fn container_problem(container: &ContainerStatus) -> Option<PodProblem> {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref())?;
    let reason = Reason::parse(waiting.reason.as_ref()?).filter(|reason| STUCK.contains(reason))?;
    let last = container.last_state.as_ref().and_then(|state| state.terminated.as_ref());
    let detail = match (last, reason) {
        (Some(ended), Reason::CrashLoopBackOff | Reason::RunContainerError) => {
            let said = ended.message.as_deref().filter(|message| !message.trim().is_empty());
            format!("it ended with exit code {}: {}", ended.exit_code, shorten(said.or(ended.reason.as_deref())))
        }
        _ => shorten(waiting.message.as_deref()),
    };
    let mut message = format!("container {} of image {}: {detail}", container.name, container.image);
    if let Some(name) = find_image_name(&container.name).filter(|_| last.is_none()) {
        message.push_str(&format!("; correct spec.postgresql.extensionImages[{name}].image, or spec.imagePullSecrets"));
    }
    if starts_out_of_memory(container) {
        message.push_str(
            ". It runs out of memory as it starts. Files in /dev/shm count as memory, so pgherd replaces the pod once; if the new pod \
             fails too, raise spec.resources.limits.memory",
        );
    }
    Some(PodProblem { reason, message })
}

fn shorten(message: Option<&str>) -> String {
    let message = message.unwrap_or("no reason is given").trim();
    let mut short: String = message.chars().take(MAX_MESSAGE_CHARS).collect();
    if short.len() < message.len() {
        short.push('…');
    }
    short
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(status: serde_json::Value) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "shop-1", "uid": "u1", "labels": {"pgherd.dev/role": "replica"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "shop", "uid": "s"}]},
            "spec": {"containers": [], "nodeName": "node-a"},
            "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn a_running_pod_has_an_address_and_a_role() {
        let status = json!({"podIP": "10.0.0.7", "containerStatuses": [
            {"name": "postgres", "image": "i", "imageID": "", "ready": true, "restartCount": 0, "state": {"running": {}}}]});
        let seen = observe_pod("shop", &pod(status)).unwrap();
        assert_eq!((seen.ordinal, seen.role.as_deref(), seen.node.as_deref()), (1, Some("replica"), Some("node-a")));
        assert_eq!(seen.ip, Some("10.0.0.7".parse().unwrap()));
        assert_eq!(seen.problem, None);
    }

    #[test]
    fn a_container_beside_postgres_says_nothing_of_it() {
        let container = |name: &str, state: serde_json::Value| json!({"name": name, "image": "i", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        let (runs, ended) = (json!({"running": {}}), json!({"terminated": {"exitCode": 1}}));
        let ip = |mesh: &serde_json::Value, postgres: &serde_json::Value| {
            let containers = [container("mesh", mesh.clone()), container("postgres", postgres.clone())];
            observe_pod("shop", &pod(json!({"podIP": "10.0.0.7", "containerStatuses": containers}))).unwrap().ip
        };
        assert_eq!(ip(&runs, &ended), None);
        assert!(ip(&ended, &runs).is_some());
    }

    #[test]
    fn an_image_that_cannot_be_pulled_is_named() {
        let status = json!({"podIP": "10.0.0.7", "containerStatuses": [
            {"name": "postgres", "image": "nowhere/pg:1", "imageID": "", "ready": false, "restartCount": 0,
             "state": {"waiting": {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}}}]});
        let seen = observe_pod("shop", &pod(status)).unwrap();
        assert_eq!(seen.ip, None, "its container does not run");
        let problem = seen.problem.unwrap();
        assert_eq!(problem.reason, Reason::ImagePullBackOff);
        assert!(problem.message.contains("nowhere/pg:1"), "{}", problem.message);
    }

    #[test]
    fn only_a_container_that_is_killed_right_after_its_start_needs_an_empty_memory() {
        let starts = |reason: &str, finished_at: &str| {
            let ended = json!({"exitCode": 137, "reason": reason, "startedAt": "2026-01-01T00:00:00Z", "finishedAt": finished_at});
            let status = json!({"containerStatuses": [{"name": "postgres", "image": "i", "imageID": "", "ready": false,
                "restartCount": 2, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": ended}}]});
            let seen = observe_pod("shop", &pod(status)).unwrap();
            assert_eq!(seen.problem.unwrap().message.contains("/dev/shm"), seen.starts_out_of_memory);
            seen.starts_out_of_memory
        };
        assert!(starts("OOMKilled", "2026-01-01T00:00:01Z"));
        assert!(!starts("OOMKilled", "2026-01-01T00:10:00Z"));
        assert!(!starts("Error", "2026-01-01T00:00:01Z"));
    }

    #[test]
    fn images_count_as_the_operator_asked_for_them_whatever_admission_made_of_them() {
        let mut pod = pod(json!({}));
        let helper = json!({"name": "h", "image": "mirror/pg:18", "env": [{"name": HELPER_IMAGE, "value": "pg:18"}]});
        let spec = json!({"initContainers": [{"name": "install", "image": "mirror/pgherd"}],
            "containers": [{"name": CONTAINER, "image": "mirror/pg:17"}], "ephemeralContainers": [helper]});
        pod.spec = Some(serde_json::from_value(spec).unwrap());
        let images = |pod: &Pod| observe_pod("shop", pod).unwrap().images.into_iter().flatten().collect::<Vec<_>>();
        assert_eq!(images(&pod), ["mirror/pgherd", "mirror/pg:17"], "an earlier release made it");
        pod.metadata.annotations = Some([(keys::IMAGES.to_owned(), "pgherd,pg:17".to_owned())].into());
        assert_eq!(images(&pod), ["pgherd", "pg:17"]);
        assert_eq!(find_helper_images(&pod), ["pg:18"]);
    }

    #[test]
    fn a_crash_loop_says_how_it_ended() {
        let status = json!({"containerStatuses": [
            {"name": "postgres", "image": "i", "imageID": "", "ready": false, "restartCount": 4,
             "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 40s"}},
             "lastState": {"terminated": {"exitCode": 127, "reason": "Error", "message": "no such file"}}}]});
        let problem = observe_pod("shop", &pod(status)).unwrap().problem.unwrap();
        assert!(problem.message.contains("exit code 127: no such file"), "{}", problem.message);
    }

    #[test]
    fn a_container_that_runs_again_still_shows_that_it_ran_out_of_memory() {
        let status = json!({"containerStatuses": [
            {"name": "postgres", "image": "i", "imageID": "", "ready": true, "restartCount": 1, "state": {"running": {}},
             "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled", "finishedAt": "2026-01-01T03:00:00Z"}}}]});
        let crash =
            Crash { at: "2026-01-01T03:00:00Z".parse().unwrap(), why: "its container ran out of memory".into() };
        assert_eq!(observe_pod("shop", &pod(status)).unwrap().last_crash, Some(crash));
    }

    #[test]
    fn a_pod_that_no_node_takes_says_why() {
        let status = json!({"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
            "message": "0/3 nodes are available"}]});
        let problem = observe_pod("shop", &pod(status)).unwrap().problem.unwrap();
        assert_eq!((problem.reason.as_str(), problem.message.as_str()), ("Unschedulable", "0/3 nodes are available"));
    }

    #[test]
    fn a_volume_that_does_not_come_is_named() {
        let message = "0/1 nodes are available: pod has unbound immediate PersistentVolumeClaims. not found";
        let condition =
            json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
        let mut waiting = pod(json!({"conditions": [condition]}));
        let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data-shop-1"}}, {"name": "run", "emptyDir": {}}]);
        waiting.spec.as_mut().unwrap().volumes = serde_json::from_value(volumes).unwrap();
        let problem = observe_pod("shop", &waiting).unwrap().problem.unwrap();
        assert!(problem.message.starts_with(message), "{}", problem.message);
        assert!(problem.message.contains("; the Events of the volume claim data-shop-1 show"), "{}", problem.message);
    }

    #[test]
    fn a_pod_of_a_job_is_no_instance() {
        let mut job = pod(json!({}));
        job.metadata.owner_references = None;
        assert_eq!(observe_pod("shop", &job), None);
        // One whose StatefulSet is being replaced is one.
        job.metadata.labels.get_or_insert_default().insert(SET_POD_LABEL.to_owned(), "shop-1".to_owned());
        assert!(observe_pod("shop", &job).is_some());
    }

    #[test]
    fn a_helper_that_has_ended_is_none() {
        let status = |name, state| json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        let statuses = [status("a", json!({"terminated": {"exitCode": 137}})), status("b", json!({"running": {}}))];
        let helpers = ["a", "b", "c"].map(|name| json!({"name": name, "image": name}));
        let mut pod = pod(json!({"ephemeralContainerStatuses": statuses}));
        pod.spec.as_mut().unwrap().ephemeral_containers = serde_json::from_value(json!(helpers)).unwrap();
        assert_eq!(find_helper_images(&pod), ["b", "c"]);
    }

    #[test]
    fn a_pod_lacks_what_the_template_has_unless_the_operator_sets_it() {
        let has = pod(json!({})).metadata;
        for (template, lacks) in [
            (json!({"labels": {"team": "a"}}), true),
            (json!({"annotations": {"team": "a"}}), true),
            (json!({"labels": {keys::ROLE: "primary"}, "annotations": {keys::CONFIG: "1"}}), false),
        ] {
            assert_eq!(lacks_metadata(&has, &serde_json::from_value(template.clone()).unwrap()), lacks, "{template}");
        }
    }
}
