//! The StatefulSet `<cluster>`. Its pod template holds nothing that changes from day to day: a changed template leaves the
//! running pods behind (`OnDelete`).

pub mod affinity;
pub mod claims;
pub mod containers;
pub mod probes;
pub mod volumes;

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::{
            StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec, StatefulSetUpdateStrategy,
        },
        core::v1::{LocalObjectReference, PodSpec, PodTemplateSpec, TopologySpreadConstraint},
    },
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use kube::api::ObjectMeta;
use pgherd_core::agent_api::GRACE_PERIOD_SECONDS;
use pgherd_crds::names::{self, keys};

use super::{BuildError, BuildInput, config_map::build_instance_config, labels, metadata, selector, selector_labels};
use crate::{
    pod::{
        extensions,
        extras::inherit,
        files::Collision,
        security::{build_container_security, build_server_pod_security},
        server::build_install_container,
    },
    postgres_cluster::validate::ValidatedCluster,
};

/// The annotation by which kubectl chooses a container.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The StatefulSet.
pub fn build_stateful_set(input: &BuildInput<'_>) -> Result<StatefulSet, BuildError> {
    let cluster = input.cluster;
    let mut of_pods = ObjectMeta { labels: Some(labels(&cluster.name)), ..ObjectMeta::default() };
    inherit(&mut of_pods, &cluster.pods);
    let images = format!("{},{}", input.pgherd_image, cluster.image);
    of_pods.annotations.get_or_insert_default().insert(keys::IMAGES.to_owned(), images);
    // A policy may inject another container before it, which a plain `kubectl exec` would choose.
    let default_container = of_pods.annotations.get_or_insert_default().entry(DEFAULT_CONTAINER.to_owned());
    default_container.or_insert_with(|| containers::CONTAINER.to_owned());
    if let Some(restarted_at) = input.restarted_at {
        of_pods.annotations.get_or_insert_default().insert(keys::RESTART.to_owned(), restarted_at.to_owned());
    }
    let mut of_set = metadata(cluster, cluster.name.clone());
    let revision = build_instance_config(cluster, input.replicas).revision;
    of_set.annotations.get_or_insert_default().insert(keys::CONFIG.to_owned(), revision);
    Ok(StatefulSet {
        metadata: of_set,
        spec: Some(StatefulSetSpec {
            replicas: i32::try_from(input.replicas).ok(),
            service_name: Some(names::pods_service(&cluster.name)),
            // All at once: a replica waits for its primary by itself, and ordinal 0 is nothing special.
            pod_management_policy: Some("Parallel".to_owned()),
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("OnDelete".to_owned()),
                rolling_update: None,
            }),
            persistent_volume_claim_retention_policy: Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some("Retain".to_owned()),
                when_scaled: Some("Retain".to_owned()),
            }),
            selector: selector(&cluster.name),
            template: PodTemplateSpec {
                metadata: Some(of_pods),
                spec: Some(volumes::keep_recovery_volumes(build_pod_spec(input)?, input.live_pod)),
            },
            volume_claim_templates: Some(claims::build_claim_templates(cluster)),
            ..StatefulSetSpec::default()
        }),
        ..StatefulSet::default()
    })
}

/// A constraint without a selector would count no pods, and so spread nothing.
fn count_own_pods(constraint: TopologySpreadConstraint, labels: &BTreeMap<String, String>) -> TopologySpreadConstraint {
    let own = || LabelSelector { match_labels: Some(labels.clone()), ..LabelSelector::default() };
    let label_selector = constraint.label_selector.or_else(|| Some(own()));
    TopologySpreadConstraint { label_selector, ..constraint }
}

fn build_pod_spec(input: &BuildInput<'_>) -> Result<PodSpec, Collision> {
    let cluster = input.cluster;
    let (volumes, mounts) = volumes::list_files(cluster).finish()?;
    let install = build_install_container(input.pgherd_image, cluster.resources.clone(), build_container_security());
    let mut pod = PodSpec {
        service_account_name: Some(
            cluster.pods.account.clone().unwrap_or_else(|| names::instance_account(&cluster.name)),
        ),
        init_containers: Some(vec![install]),
        containers: vec![containers::build_postgres_container(cluster, mounts)],
        volumes: Some(volumes),
        affinity: Some(affinity::build_instance_affinity(cluster)),
        ..build_base_pod_spec(cluster, &selector_labels(&cluster.name))
    };
    extensions::add_containers(&mut pod, &cluster.extensions.images);
    Ok(pod)
}

/// What pods of instances and of poolers have in common. They are spread among the pods with these labels.
#[must_use]
pub fn build_base_pod_spec(cluster: &ValidatedCluster, labels: &BTreeMap<String, String>) -> PodSpec {
    let scheduling = &cluster.scheduling;
    let pull_secrets = |name: &String| LocalObjectReference { name: name.clone() };
    PodSpec {
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        // A smart stop: checkpoint, the last WAL to the archive and to the replicas.
        termination_grace_period_seconds: Some(GRACE_PERIOD_SECONDS.into()),
        security_context: Some(build_server_pod_security(cluster.pods.run_as)),
        node_selector: scheduling.node_selector.clone(),
        tolerations: scheduling.tolerations.clone(),
        topology_spread_constraints: scheduling
            .topology_spread_constraints
            .clone()
            .map(|constraints| constraints.into_iter().map(|constraint| count_own_pods(constraint, labels)).collect()),
        priority_class_name: scheduling.priority_class_name.clone(),
        image_pull_secrets: (!scheduling.image_pull_secrets.is_empty())
            .then(|| scheduling.image_pull_secrets.iter().map(pull_secrets).collect()),
        ..PodSpec::default()
    }
}
