//! Security contexts that meet the Pod Security Standard "restricted".

use k8s_openapi::api::core::v1::{Capabilities, PodSecurityContext, SeccompProfile, SecurityContext};
use pgherd_crds::v1alpha1::postgres_cluster::RunAs;

/// The user and group of instances and poolers. The init container writes a passwd entry for whatever user it runs as.
const SERVER_ID: i64 = 10_001;
/// The user and group of Jobs. pgherd's image has no users, so any ID would do.
const JOB_ID: i64 = 65_532;

/// For the pods of instances and poolers. A volume that already belongs to the group is not changed file by file at each start.
#[must_use]
pub fn build_server_pod_security(run_as: Option<RunAs>) -> PodSecurityContext {
    PodSecurityContext {
        fs_group_change_policy: Some("OnRootMismatch".to_owned()),
        ..build_pod_security(run_as, SERVER_ID)
    }
}

/// The security context for the pods of Jobs.
#[must_use]
pub fn build_job_pod_security(run_as: Option<RunAs>) -> PodSecurityContext {
    build_pod_security(run_as, JOB_ID)
}

fn build_pod_security(run_as: Option<RunAs>, default_id: i64) -> PodSecurityContext {
    let user = run_as.map_or(default_id, |ids| ids.user.into());
    let group = run_as.and_then(|ids| ids.group).map_or(user, i64::from);
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: Some(user),
        run_as_group: Some(group),
        fs_group: Some(group),
        seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
        ..PodSecurityContext::default()
    }
}

/// For the containers of instances and poolers: no capabilities, and a read-only root file system.
#[must_use]
pub fn build_container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
        ..SecurityContext::default()
    }
}

/// For the containers of Jobs, which also repeat the pod's `runAsNonRoot`.
#[must_use]
pub fn build_job_container_security() -> SecurityContext {
    SecurityContext { run_as_non_root: Some(true), ..build_container_security() }
}
