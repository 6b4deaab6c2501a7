//! How the work of a Job ended. It has as soon as the container that did it has: what somebody put beside that may run on, and
//! then the Job does too. Pure, but for the one list of pods.

use jiff::Timestamp;
use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{ContainerStateTerminated, ContainerStatus, Pod},
};
use kube::{ResourceExt, api::ListParams};
use pgherd_crds::names::keys;

use super::{KINDS, create::JobError};
use crate::context::Context;

/// Condition of a pod that had to make room or whose node goes, and reason of its Job's end by [`super::build::build_job`].
pub const DISRUPTED: &str = "DisruptionTarget";
const FAILED_BY_POLICY: &str = "PodFailurePolicy";
/// The label by which a Job's pods are found.
const JOB_NAME: &str = "batch.kubernetes.io/job-name";

/// How a Job ended, as its conditions say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobEnd {
    /// All containers of its pod ended well.
    pub succeeded: bool,
    pub reason: String,
    pub message: String,
}

/// How the work ended.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkEnd {
    pub at: Timestamp,
    /// The end of the container that did it, if its pod is still there.
    pub process: Option<ContainerStateTerminated>,
    /// The pod was evicted or preempted: that says nothing of the work.
    pub evicted: bool,
    /// The end of the Job, unless other containers of its pod run on.
    pub job: Option<JobEnd>,
}

impl WorkEnd {
    /// What the process left as its last word.
    #[must_use]
    pub fn message(&self) -> Option<&str> {
        self.process.as_ref()?.message.as_deref()
    }

    /// The process, or the Job whose process nothing is known of, ended well.
    #[must_use]
    pub fn succeeded(&self) -> bool {
        let of_job = || self.job.as_ref().is_some_and(|job| job.succeeded);
        self.process.as_ref().map_or_else(of_job, |process| process.exit_code == 0)
    }

    /// What Kubernetes says of it, for people.
    #[must_use]
    pub fn explain(&self) -> String {
        match (&self.process, &self.job) {
            _ if self.evicted => "the Job's pod was evicted from its node, or preempted by another one".to_owned(),
            (Some(process), _) => render_process(process),
            (None, Some(JobEnd { succeeded: false, reason, message })) => {
                format!("the Job failed: {reason}: {message}")
            }
            (None, _) => "the Job succeeded but its result is lost".to_owned(),
        }
    }
}

fn render_process(process: &ContainerStateTerminated) -> String {
    let last = process.message.as_deref().and_then(|log| log.lines().rev().find(|line| !line.trim().is_empty()));
    let code = process.exit_code;
    match (process.reason.as_deref(), last) {
        (Some("OOMKilled"), _) => {
            "the Job's process was killed at its memory limit: set a higher one in spec.backup.resources of \
                                   the PostgresCluster"
                .to_owned()
        }
        (_, Some(line)) => format!("the Job's process ended with code {code}: {line}"),
        (_, None) => format!("the Job's process ended with code {code}"),
    }
}

/// How the work of a Job ended; none while it goes on, or has yet to begin.
pub async fn observe_end(context: &Context, job: &Job) -> Result<Option<WorkEnd>, JobError> {
    let (namespace, name) = (job.namespace().unwrap_or_default(), job.name_any());
    let now = context.clock.now().wall;
    let seen = list_pods(context, &namespace, &name);
    if let Some(end) = seen.iter().find_map(|pod| conclude(job, Some(pod), now)) {
        return Ok(Some(end));
    }
    if find_end(job).is_none() {
        return Ok(None);
    }
    // The watch may lag behind the Job's.
    let pods =
        context.client.list::<Pod>(&namespace, &ListParams::default().labels(&format!("{JOB_NAME}={name}"))).await;
    let pods = pods.map_err(|source| JobError::ListPods { name, source })?;
    Ok(pods.iter().find_map(|pod| conclude(job, Some(pod), now)).or_else(|| conclude(job, None, now)))
}

/// The pods of a Job, as the watch has seen them.
pub(super) fn list_pods(context: &Context, namespace: &str, job: &str) -> Vec<std::sync::Arc<Pod>> {
    // They have no label of a cluster.
    let mut pods = context.stores.pods.of_cluster(namespace, "");
    pods.retain(|pod| pod.labels().get(JOB_NAME).is_some_and(|name| name == job));
    pods
}

/// Of a pod: none while the container that does the work has not ended in it. Without one: what the Job itself says.
fn conclude(job: &Job, pod: Option<&Pod>, now: Timestamp) -> Option<WorkEnd> {
    let (ended, of_job) = find_end(job).unzip();
    let process = match pod {
        Some(pod) => Some(find_process(pod)?.clone()),
        None => None,
    };
    // By the clock of a node, which may be wrong: pauses are counted from it.
    let created = job.creation_timestamp().map_or(now, |time| time.0.min(now));
    let finished =
        process.as_ref().map(|process| process.finished_at.as_ref().map_or(now, |time| time.0.clamp(created, now)));
    let by_policy = of_job.as_ref().is_some_and(|job| job.reason == FAILED_BY_POLICY);
    Some(WorkEnd { at: ended.or(finished)?, process, evicted: by_policy || pod.is_some_and(is_disrupted), job: of_job })
}

fn find_end(job: &Job) -> Option<(Timestamp, JobEnd)> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    let condition = conditions
        .iter()
        .find(|condition| condition.status == "True" && matches!(condition.type_.as_str(), "Complete" | "Failed"))?;
    let at = condition.last_transition_time.as_ref().map_or(Timestamp::UNIX_EPOCH, |time| time.0);
    let end = JobEnd {
        succeeded: condition.type_ == "Complete",
        reason: condition.reason.clone().unwrap_or_default(),
        message: condition.message.clone().unwrap_or_default(),
    };
    Some((at, end))
}

/// The container that does the work of a Job's pod.
pub(super) fn find_worker(pod: &Pod) -> Option<&ContainerStatus> {
    let app = pod.labels().get(keys::NAME)?;
    let kind = KINDS.iter().find(|kind| kind.app == app)?;
    pod.status.as_ref()?.container_statuses.iter().flatten().find(|container| container.name == kind.command)
}

pub(super) fn find_process(pod: &Pod) -> Option<&ContainerStateTerminated> {
    find_worker(pod)?.state.as_ref()?.terminated.as_ref()
}

fn is_disrupted(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.into_iter().flatten().any(|condition| condition.type_ == DISRUPTED && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn now() -> Timestamp {
        "2026-11-22T02:10:00Z".parse().unwrap()
    }

    fn job(conditions: Value) -> Job {
        let metadata = json!({"name": "s-r1", "creationTimestamp": "2026-11-22T02:00:00Z"});
        serde_json::from_value(json!({"metadata": metadata, "status": {"conditions": conditions}})).unwrap()
    }

    /// Of retention, with the end of its process and a container that comes before it.
    fn pod(mesh: Value, prune: Value, conditions: Value) -> Pod {
        let status = |name: &str, state: Value| json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        serde_json::from_value(json!({
            "metadata": {"labels": {"app.kubernetes.io/name": "pgherd-retention"}}, "spec": {"containers": []},
            "status": {"containerStatuses": [status("mesh", mesh), status("prune", prune)], "conditions": conditions}
        }))
        .unwrap()
    }

    #[test]
    fn the_container_that_did_the_work_tells_how_it_ended_as_soon_as_it_has() {
        let ended = |code: i32, message: &str| json!({"terminated": {"exitCode": code, "message": message, "finishedAt": "2026-11-22T02:09:00Z"}});
        let (runs, active) = (json!({"running": {}}), job(json!([])));
        let works = pod(ended(0, "the mesh is done"), runs.clone(), json!([]));
        assert_eq!(conclude(&active, Some(&works), now()), None);
        let done = conclude(&active, Some(&pod(runs, ended(0, "pruned"), json!([]))), now()).unwrap();
        assert_eq!((done.message(), done.succeeded(), done.evicted), (Some("pruned"), true, false));
        assert_eq!(done.at.to_string(), "2026-11-22T02:09:00Z");
        // The mesh failed, and the Job with it.
        let failed = json!([{"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded", "lastTransitionTime": "2026-11-22T02:09:30Z"}]);
        let done = conclude(&job(failed), Some(&pod(ended(1, ""), ended(0, "pruned"), json!([]))), now()).unwrap();
        assert_eq!((done.message(), done.succeeded()), (Some("pruned"), true));
    }

    #[test]
    fn a_pod_that_had_to_go_is_told_by_itself_or_by_its_job() {
        let killed = json!({"terminated": {"exitCode": 143}});
        let disrupted = json!([{"type": "DisruptionTarget", "status": "True"}]);
        let end = conclude(&job(json!([])), Some(&pod(killed.clone(), killed, disrupted)), now()).unwrap();
        assert!(end.evicted && end.explain().contains("evicted"), "{end:?}");
        let failed = |reason: &str| json!([{"type": "Failed", "status": "True", "reason": reason, "message": "m"}]);
        assert!(conclude(&job(failed("PodFailurePolicy")), None, now()).unwrap().evicted, "the pod is gone");
        let end = conclude(&job(failed("DeadlineExceeded")), None, now()).unwrap();
        assert_eq!((end.evicted, end.explain().as_str()), (false, "the Job failed: DeadlineExceeded: m"));
        assert_eq!(conclude(&job(json!([])), None, now()), None);
    }
}
