//! The objects that a cluster consists of, made whole from [`ValidatedCluster`]. Pure: no client, no clock, one file a
//! kind.

pub mod config_map;
pub mod inherited;
mod live;
pub mod network_policy;
pub mod pdb;
pub mod pooler;
pub mod pooler_peers;
pub mod rbac;
pub mod relay;
pub mod secrets;
pub mod services;
pub mod stateful_set;

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PodSpec, Service, ServiceAccount},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
        rbac::v1::{Role, RoleBinding},
    },
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use kube::api::ObjectMeta;
use pgherd_crds::{
    names::{MANAGER, keys},
    v1alpha1::postgres_cluster::PoolMode,
};

pub use self::live::Live;
use self::{
    live::fit_to_live,
    network_policy::relay::build_relay_policy,
    pooler::{PoolerResources, build_pooler},
    relay::{RelayResources, build_relay},
};
use super::validate::{ValidatedCluster, ValidatedPooler};
use crate::pod::{extras::inherit_labels, files::Collision};

/// Value of the label `app.kubernetes.io/name` on everything of a cluster.
pub const APP_NAME: &str = "postgresql";

/// What the objects depend on besides the cluster.
#[derive(Clone, Debug)]
pub struct BuildInput<'a> {
    pub cluster: &'a ValidatedCluster,
    /// The StatefulSet's replicas, by the plan.
    pub replicas: u32,
    /// The primary's pod must not be evicted: the role moves first, by the plan.
    pub protect_primary: bool,
    /// When all instances were last asked to restart.
    pub restarted_at: Option<&'a str>,
    /// The image with the `pgherd` binary.
    pub pgherd_image: &'a str,
    /// The image with PgBouncer, where `spec.pooler` names none.
    pub pooler_image: &'a str,
    /// Where the operator's pods run.
    pub operator_namespace: &'a str,
    /// The pods of the live StatefulSet.
    pub live_pod: Option<&'a PodSpec>,
    pub live: Live<'a>,
}

/// Everything that is applied, in the order in which it is applied.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "each field is named after its kind")]
pub struct Resources {
    pub account: ServiceAccount,
    pub role: Role,
    pub role_binding: RoleBinding,
    pub config_map: ConfigMap,
    pub services: Vec<Service>,
    pub budgets: Vec<PodDisruptionBudget>,
    pub network_policy: Option<NetworkPolicy>,
    pub relay_policy: Option<NetworkPolicy>,
    pub poolers: Vec<PoolerResources>,
    pub relay: Option<RelayResources>,
    pub stateful_set: StatefulSet,
}

/// A builder that failed.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// `instance.json` or `pooler.json` could not be rendered.
    #[error("failed to render a configuration")]
    RenderConfig(#[source] serde_json::Error),
    /// The volumes of a pod don't fit together.
    #[error(transparent)]
    Files(#[from] Collision),
}

/// Builds everything.
pub fn build_resources(input: &BuildInput<'_>) -> Result<Resources, BuildError> {
    let cluster = input.cluster;
    let build_pooler = |pooler: &ValidatedPooler| {
        let mode = if input.live.held_poolers.contains(&pooler.target) { PoolMode::Session } else { pooler.mode };
        build_pooler(cluster, &ValidatedPooler { mode, ..pooler.clone() }, input.pgherd_image, input.pooler_image)
    };
    let ingress = input.live.exemption.as_ref().map(|exemption| exemption.ingress).unwrap_or_default();
    let neighbours = &input.live.neighbours;
    let network_policy = network_policy::build_network_policy(cluster, input.operator_namespace, neighbours, ingress);
    let mut resources = Resources {
        account: rbac::build_account(cluster),
        role: rbac::build_role(cluster),
        role_binding: rbac::build_role_binding(cluster),
        config_map: config_map::build_config_map(cluster, input.replicas)?,
        services: services::build_services(cluster),
        budgets: pdb::build_budgets(cluster, input.protect_primary, input.live.awaits_drain),
        relay_policy: network_policy.as_ref().and_then(|own| build_relay_policy(cluster, own, neighbours)),
        network_policy,
        relay: cluster.relay.as_ref().map(|relay| build_relay(cluster, relay, input.pgherd_image)).transpose()?,
        poolers: cluster.poolers.iter().map(build_pooler).collect::<Result<_, _>>()?,
        stateful_set: stateful_set::build_stateful_set(input)?,
    };
    fit_to_live(&mut resources, input);
    Ok(resources)
}

/// Labels of everything. Labels of the PostgresCluster are not inherited: a GitOps tool would prune what carries its own.
#[must_use]
pub fn labels(cluster: &str) -> BTreeMap<String, String> {
    [(keys::MANAGED_BY, MANAGER), (keys::NAME, APP_NAME), (keys::CLUSTER, cluster)]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

/// Selects the instances of a cluster, and of none but this kind: Jobs carry another name.
#[must_use]
pub fn selector_labels(cluster: &str) -> BTreeMap<String, String> {
    [(keys::NAME, APP_NAME), (keys::CLUSTER, cluster)].map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// The same as text, for the scale subresource. An autoscaler must not count poolers and Jobs.
#[must_use]
pub fn render_selector(cluster: &str) -> String {
    format!("{}={cluster},{}={APP_NAME}", keys::CLUSTER, keys::NAME)
}

fn selector(cluster: &str) -> LabelSelector {
    LabelSelector { match_labels: Some(selector_labels(cluster)), ..LabelSelector::default() }
}

/// Metadata of an owned object.
fn metadata(cluster: &ValidatedCluster, name: String) -> ObjectMeta {
    let mut metadata = ObjectMeta {
        name: Some(name),
        namespace: Some(cluster.namespace.clone()),
        labels: Some(labels(&cluster.name)),
        owner_references: Some(vec![cluster.owner.clone()]),
        ..ObjectMeta::default()
    };
    inherit_labels(&mut metadata, &cluster.pods);
    metadata
}

#[cfg(test)]
mod tests;
