//! User and groups of pods where the cluster assigns them, as OpenShift does: there a pod that names its own is refused.

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    batch::v1::Job,
    core::v1::{PodSecurityContext, PodSpec},
};

/// Leaves them to the cluster.
pub fn leave_ids_out(pod: Option<&mut PodSpec>) {
    if let Some(security) = pod.and_then(|pod| pod.security_context.as_mut()) {
        let PodSecurityContext { run_as_user, run_as_group, fs_group, .. } = security;
        (*run_as_user, *run_as_group, *fs_group) = (None, None, None);
    }
}

/// Gives the pod the user and the groups of the live template. PostgreSQL starts on nobody else's data directory.
pub fn keep_ids(pod: Option<&mut PodSpec>, live: Option<&PodSpec>) {
    let live = live.and_then(|pod| pod.security_context.as_ref());
    if let Some((security, live)) = pod.and_then(|pod| pod.security_context.as_mut()).zip(live) {
        let PodSecurityContext { run_as_user, run_as_group, fs_group, .. } = security;
        (*run_as_user, *run_as_group, *fs_group) = (live.run_as_user, live.run_as_group, live.fs_group);
    }
}

/// The Job as it is to be created.
#[must_use]
pub fn fit_job(job: &Job, assigned: bool) -> Job {
    let mut job = job.clone();
    if assigned {
        leave_ids_out(job.spec.as_mut().and_then(|spec| spec.template.spec.as_mut()));
    }
    job
}

/// Whether instances get them assigned. PostgreSQL starts on nobody else's data directory, so a cluster with data keeps what its pods were
/// made with, whatever the operator's setting is by now.
#[must_use]
pub fn are_assigned(setting: bool, live: Option<&StatefulSet>, has_data: bool) -> bool {
    let template = live.filter(|_| has_data).and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let user = template.map(|pod| pod.security_context.as_ref().and_then(|security| security.run_as_user));
    user.map_or(setting, |user| user.is_none())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set(security: serde_json::Value) -> StatefulSet {
        let template = json!({"spec": {"containers": [], "securityContext": security}});
        serde_json::from_value(json!({"spec": {"selector": {}, "serviceName": "s", "template": template}})).unwrap()
    }

    #[test]
    fn what_a_cluster_assigns_is_left_out_and_the_rest_stays() {
        let mut pod: PodSpec = serde_json::from_value(json!({"containers": [], "securityContext":
            {"runAsNonRoot": true, "runAsUser": 1, "runAsGroup": 2, "fsGroup": 3}}))
        .unwrap();
        leave_ids_out(Some(&mut pod));
        let expected = PodSecurityContext { run_as_non_root: Some(true), ..PodSecurityContext::default() };
        assert_eq!(pod.security_context, Some(expected));
    }

    #[test]
    fn a_cluster_with_data_keeps_the_user_that_it_was_made_with() {
        let (fixed, assigned) = (set(json!({"runAsUser": 10_001})), set(json!({"runAsNonRoot": true})));
        for setting in [false, true] {
            assert!(!are_assigned(setting, Some(&fixed), true));
            assert!(are_assigned(setting, Some(&assigned), true));
            assert_eq!(are_assigned(setting, Some(&fixed), false), setting, "its pods may have been refused until now");
            assert_eq!(are_assigned(setting, None, true), setting);
        }
    }
}
