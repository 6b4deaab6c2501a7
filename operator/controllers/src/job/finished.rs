//! Ends the pods of Jobs whose work is done. A container that somebody put beside it (a mesh, an agent for logs) may run for ever, and
//! the pod with it. It gets a minute to end by itself, then the kubelet ends it; the log stays.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    ResourceExt,
    runtime::{Controller, controller::Action},
};
use pgherd_crds::names::{self, keys};
use serde_json::json;

use super::{
    KINDS,
    end::{find_process, find_worker},
};
use crate::{
    context::Context,
    control_loop::{ControlLoop, ReconcileFailure},
    kubernetes::{answers::is_gone_or_changed, connection::watch_config, watched::Watched},
};

const LOOP: ControlLoop = ControlLoop { name: "finished-jobs", object: "pod", concurrency: 4, retry_after: LOOK_AGAIN };
const LOOK_AGAIN: Duration = Duration::from_secs(10);
/// What others may take to end by themselves, in seconds.
const TIMEOUT_SECONDS: i64 = 60;

impl ReconcileFailure for kube::Error {
    fn stage(&self) -> &'static str {
        "apply"
    }
}

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    let apps = KINDS.map(|kind| kind.app).join(",");
    let pods = format!("{}={},{} in ({apps})", keys::MANAGED_BY, names::MANAGER, keys::NAME);
    let controller = Controller::new(context.api::<Watched<Pod>>(), watch_config().labels(&pods));
    LOOP.run(controller, reconcile, context, shutdown).await;
}

async fn reconcile(pod: Arc<Watched<Pod>>, context: Arc<Context>) -> kube::Result<Action> {
    let Some(pod) = pod.or_report(&context.recorder) else { return Ok(Action::await_change()) };
    let Some(deadline) = decide_deadline(&pod, context.clock.now().wall) else { return Ok(Action::await_change()) };
    if !context.leadership.holds() {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let patch = json!({ "metadata": { "uid": pod.uid() }, "spec": { "activeDeadlineSeconds": deadline } });
    match context.client.merge::<Pod>(&pod.namespace().unwrap_or_default(), &pod.name_any(), patch).await {
        Ok(_) => tracing::debug!("the work is done: what else runs in the pod has a minute to end"),
        Err(kube::Error::Api(status)) if is_gone_or_changed(&status) => {}
        Err(error) => return Err(error),
    }
    Ok(Action::await_change())
}

/// The deadline in seconds after its start that a pod gets whose work is done while other containers run. None where nothing is to be
/// done.
fn decide_deadline(pod: &Pod, now: Timestamp) -> Option<i64> {
    let (spec, status, worker) = (pod.spec.as_ref()?, pod.status.as_ref()?, find_worker(pod)?);
    find_process(pod)?;
    let others = status.container_statuses.iter().flatten().filter(|container| container.name != worker.name);
    let runs = others.filter(|other| other.state.as_ref().is_none_or(|state| state.terminated.is_none())).count() > 0;
    let is_ending = spec.active_deadline_seconds.is_some() || pod.metadata.deletion_timestamp.is_some();
    let age = now.duration_since(status.start_time.as_ref()?.0).as_secs().max(0);
    (runs && !is_ending).then_some(age + TIMEOUT_SECONDS)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(deadline: Option<i64>, containers: &[(&str, Value)]) -> Pod {
        let statuses: Vec<Value> = containers
            .iter()
            .map(|(name, state)| {
                json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state})
            })
            .collect();
        serde_json::from_value(json!({
            "metadata": {"name": "b-x", "labels": {"app.kubernetes.io/name": "pgherd-backup"}},
            "spec": {"containers": [], "activeDeadlineSeconds": deadline},
            "status": {"startTime": "2026-11-22T02:00:00Z", "containerStatuses": statuses}
        }))
        .unwrap()
    }

    #[test]
    fn only_a_pod_whose_work_is_done_and_that_runs_on_gets_a_deadline() {
        let now = "2026-11-22T02:10:00Z".parse().unwrap();
        let (runs, ended) = (json!({"running": {}}), json!({"terminated": {"exitCode": 0}}));
        let deadline = |pod: Pod| decide_deadline(&pod, now);
        let left = [("mesh", runs.clone()), ("backup", ended.clone())];
        assert_eq!(deadline(pod(None, &left)), Some(660));
        assert_eq!(deadline(pod(Some(660), &left)), None, "it is told once");
        assert_eq!(deadline(pod(None, &[("mesh", runs.clone()), ("backup", runs.clone())])), None);
        assert_eq!(deadline(pod(None, &[("mesh", ended.clone()), ("backup", runs)])), None, "the work goes on");
        assert_eq!(deadline(pod(None, &[("backup", ended)])), None);
    }
}
