//! What keeps a Job's pod from being made, or from starting: from the watch on pods, and the Job's Events while there is no pod.

use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{ContainerStatus, Pod, PodCondition},
};
use kube::ResourceExt;

use super::end::list_pods;
use crate::context::Context;

/// Reasons of a waiting container that it doesn't get out of by itself, or hardly.
const START_TROUBLE: [&str; 6] = [
    "ImagePullBackOff",
    "ErrImagePull",
    "InvalidImageName",
    "ErrImageNeverPull",
    "CreateContainerConfigError",
    "CreateContainerError",
];

/// What is in the way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    pub message: String,
    /// Kubernetes refuses to make the pod. One that there is may only need a moment.
    pub refused: bool,
}

/// What is in the way of a Job that has not ended.
pub async fn observe_trouble(context: &Context, job: &Job) -> Option<Trouble> {
    let pods = list_pods(context, &job.namespace()?, &job.name_any());
    if pods.is_empty() {
        let why = context.refusals.explain(&context.client, context.clock.now(), &job.metadata).await?;
        return Some(Trouble { message: format!("Kubernetes refuses the Job's pod: {why}"), refused: true });
    }
    context.refusals.forget(job.metadata.uid.as_ref()?);
    pods.iter().find_map(|pod| find_trouble(pod)).map(|message| Trouble { message, refused: false })
}

fn find_trouble(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let unscheduled = |condition: &&PodCondition| condition.type_ == "PodScheduled" && condition.status == "False";
    if let Some(condition) = status.conditions.iter().flatten().find(unscheduled) {
        let message = condition.message.as_deref().unwrap_or_default();
        return Some(format!("the Job's pod can't be scheduled: {message}"));
    }
    let init = status.init_container_statuses.iter().flatten();
    init.chain(status.container_statuses.iter().flatten()).find_map(explain_waiting)
}

fn explain_waiting(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref().filter(|reason| START_TROUBLE.contains(reason))?;
    let message = waiting.message.as_deref().unwrap_or_default();
    Some(format!("the Job's pod cannot start its container {}: {reason}: {message}", container.name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_container_that_cannot_start_is_named_also_before_the_work() {
        let waiting = |reason: &str| json!({"waiting": {"reason": reason, "message": "no such image"}});
        let pod = |init: &str, container: &str| -> Pod {
            serde_json::from_value(json!({"metadata": {}, "spec": {"containers": []}, "status": {
                "initContainerStatuses": [{"name": "install", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                    "state": waiting(init)}],
                "containerStatuses": [{"name": "verify", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                    "state": waiting(container)}]}}))
            .unwrap()
        };
        let said = find_trouble(&pod("ErrImagePull", "PodInitializing")).unwrap();
        assert!(said.contains("install") && said.contains("no such image"), "{said}");
        assert_eq!(find_trouble(&pod("PodInitializing", "PodInitializing")), None);
        let unscheduled: Pod = serde_json::from_value(json!({"metadata": {}, "spec": {"containers": []}, "status": {
            "conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available"}]}}))
        .unwrap();
        assert!(find_trouble(&unscheduled).unwrap().contains("0/3 nodes"));
    }
}
