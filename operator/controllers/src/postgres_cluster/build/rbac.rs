//! ServiceAccount, Role and RoleBinding of the instances: their own Lease and nothing else.

use std::collections::BTreeSet;

use k8s_openapi::api::{
    core::v1::ServiceAccount,
    rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject},
};
use kube::{ResourceExt, api::ObjectMeta};
use pgherd_crds::names::instance_account;

use super::metadata;
use crate::postgres_cluster::validate::ValidatedCluster;

/// The account that instances run under. Its token is mounted by the pod, which needs it, and by nobody else. By its annotations a cloud
/// lets the pods into the object store.
#[must_use]
pub fn build_account(cluster: &ValidatedCluster) -> ServiceAccount {
    let annotations = &cluster.pods.account_annotations;
    let annotations = (!annotations.is_empty()).then(|| annotations.clone());
    build_plain_account(ObjectMeta { annotations, ..metadata(cluster, instance_account(&cluster.name)) })
}

fn build_plain_account(metadata: ObjectMeta) -> ServiceAccount {
    ServiceAccount { metadata, automount_service_account_token: Some(false), ..ServiceAccount::default() }
}

/// The account of a pooler or of the relay, with its rights.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "each field is named after its kind")]
pub struct WorkloadRights {
    pub account: ServiceAccount,
    pub role: Role,
    pub role_binding: RoleBinding,
}

impl WorkloadRights {
    /// The account and the binding get the role's metadata.
    pub(super) fn new(cluster: &ValidatedCluster, role: Role) -> Self {
        let role_binding = build_binding(cluster, role.metadata.clone(), &role.name_any());
        Self { account: build_plain_account(role.metadata.clone()), role, role_binding }
    }

    pub(super) fn list_metadata(&mut self) -> [&mut ObjectMeta; 3] {
        [&mut self.account.metadata, &mut self.role.metadata, &mut self.role_binding.metadata]
    }
}

/// The register, by its name. `list` and `watch` work with a field selector on that name.
#[must_use]
pub fn build_role(cluster: &ValidatedCluster) -> Role {
    let rule = PolicyRule {
        api_groups: Some(vec!["coordination.k8s.io".to_owned()]),
        resources: Some(vec!["leases".to_owned()]),
        resource_names: Some(vec![cluster.name.clone()]),
        verbs: ["get", "list", "watch", "update", "patch"].map(str::to_owned).to_vec(),
        ..PolicyRule::default()
    };
    Role { metadata: metadata(cluster, instance_account(&cluster.name)), rules: Some(vec![rule]) }
}

/// For poolers: what the register says, and their own ConfigMap, which lists their peers.
#[must_use]
pub fn build_reader_role(cluster: &ValidatedCluster, metadata: ObjectMeta, config_map: &str) -> Role {
    let verbs = ["get", "list", "watch"].map(str::to_owned).to_vec();
    let rules = build_role(cluster).rules.into_iter().flatten().map(|rule| PolicyRule { verbs: verbs.clone(), ..rule });
    let peers = PolicyRule {
        api_groups: Some(vec![String::new()]),
        resources: Some(vec!["configmaps".to_owned()]),
        resource_names: Some(vec![config_map.to_owned()]),
        verbs: verbs.clone(),
        ..PolicyRule::default()
    };
    Role { metadata, rules: Some(rules.chain([peers]).collect()) }
}

/// Binds the two.
#[must_use]
pub fn build_role_binding(cluster: &ValidatedCluster) -> RoleBinding {
    let name = instance_account(&cluster.name);
    build_binding(cluster, metadata(cluster, name.clone()), &name)
}

/// Also binds these accounts of the user's. A pod keeps its account until it restarts, and a primary that loses its rights is fenced. So
/// the accounts of running pods must stay bound, whatever the spec says by now.
pub fn bind_accounts<'a>(binding: &mut RoleBinding, accounts: impl Iterator<Item = &'a String>) {
    let namespace = &binding.metadata.namespace;
    let subjects = binding.subjects.get_or_insert_default();
    for name in accounts.collect::<BTreeSet<_>>() {
        if subjects.iter().all(|subject| subject.name != *name) {
            let (kind, name, namespace) = ("ServiceAccount".to_owned(), name.clone(), namespace.clone());
            subjects.push(Subject { kind, name, namespace, api_group: None });
        }
    }
}

/// Binds the account and the role of this name.
fn build_binding(cluster: &ValidatedCluster, metadata: ObjectMeta, name: &str) -> RoleBinding {
    let name = name.to_owned();
    RoleBinding {
        metadata,
        role_ref: RoleRef {
            api_group: "rbac.authorization.k8s.io".to_owned(),
            kind: "Role".to_owned(),
            name: name.clone(),
        },
        subjects: Some(vec![Subject {
            kind: "ServiceAccount".to_owned(),
            name,
            namespace: Some(cluster.namespace.clone()),
            ..Subject::default()
        }]),
    }
}
