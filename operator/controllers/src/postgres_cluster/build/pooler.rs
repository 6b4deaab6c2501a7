//! PgBouncer: a Deployment, and what it needs. All of it belongs to the Deployment, so that it goes with it.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment},
        core::v1::{ConfigMap, Container, PodSpec, PodTemplateSpec, Probe, Service, TCPSocketAction},
        policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    },
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, OwnerReference},
        util::intstr::IntOrString,
    },
};
use kube::{Resource, api::ObjectMeta};
use pgherd_core::{
    agent_api::{METRICS_PORT, POSTGRES_PORT, PoolerConfig, PoolerTarget, paths},
    pooling::keepalives::Keepalives,
};
use pgherd_crds::{
    names::{self, MANAGER, keys},
    v1alpha1::postgres_cluster::PoolMode,
};

use super::{
    BuildError,
    rbac::{self, WorkloadRights},
    services::{POSTGRES_PORT_NAME, build_pooler_service},
    stateful_set::{affinity::build_pooler_affinity, build_base_pod_spec, containers::port},
};
use crate::{
    pod::{
        extras::{field_variable, inherit},
        files::{Collision, Files, SecretFiles, folder_of},
        probes::{TIMEOUT_SECONDS, build_program_probe},
        security::build_container_security,
        server::{build_install_container, program},
    },
    postgres_cluster::validate::{ValidatedCluster, ValidatedPooler},
};

/// PgBouncer reads these settings only when it starts. So a change of one of them replaces the pods.
const READ_AT_START: [&str; 5] = ["disable_pqexec", "pkt_buf", "resolv_conf", "so_reuseport", "track_extra_parameters"];
const CONTAINER: &str = "pgbouncer";
/// The init container whose termination message is the version of PgBouncer.
pub const VERSION_CONTAINER: &str = "version";

/// The name of the Deployment, and of all that belongs to it.
#[must_use]
pub fn pooler_name(cluster: &str, target: PoolerTarget) -> String {
    match target {
        PoolerTarget::Primary => names::pooler(cluster),
        PoolerTarget::Replicas => names::replica_pooler(cluster),
    }
}

/// The Secret with a copy of the last certificate of `tlsSecretRef` that could be used.
#[must_use]
pub fn kept_certificate_name(cluster: &str, target: PoolerTarget) -> String {
    format!("{}-kept-tls", pooler_name(cluster, target))
}

/// The value of the label `app.kubernetes.io/name` on the pods.
#[must_use]
pub fn pooler_app(target: PoolerTarget) -> &'static str {
    match target {
        PoolerTarget::Primary => "pgbouncer",
        PoolerTarget::Replicas => "pgbouncer-ro",
    }
}

/// Labels of the pods, and what selects them.
pub(super) fn pooler_labels(cluster: &str, target: PoolerTarget) -> BTreeMap<String, String> {
    [(keys::MANAGED_BY, MANAGER), (keys::NAME, pooler_app(target)), (keys::CLUSTER, cluster)]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

/// What the Deployment needs.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "each field is named after its kind")]
pub struct PoolerResources {
    pub target: PoolerTarget,
    pub deployment: Deployment,
    pub rights: WorkloadRights,
    pub config_map: ConfigMap,
    pub service: Service,
    pub budget: PodDisruptionBudget,
}

impl PoolerResources {
    /// The same, belonging to the Deployment that is there.
    #[must_use]
    pub fn owned_by(mut self, owner: &OwnerReference) -> Self {
        let others = [self.config_map.meta_mut(), self.service.meta_mut(), self.budget.meta_mut()];
        for metadata in self.rights.list_metadata().into_iter().chain(others) {
            metadata.owner_references = Some(vec![owner.clone()]);
        }
        self
    }
}

/// Builds all of it.
pub fn build_pooler(
    cluster: &ValidatedCluster,
    pooler: &ValidatedPooler,
    pgherd_image: &str,
    pooler_image: &str,
) -> Result<PoolerResources, BuildError> {
    let (name, labels) = (pooler_name(&cluster.name, pooler.target), pooler_labels(&cluster.name, pooler.target));
    let selector = LabelSelector { match_labels: Some(labels.clone()), ..LabelSelector::default() };
    let metadata = || {
        let mut metadata = super::metadata(cluster, name.clone());
        metadata.labels = Some(labels.clone());
        inherit(&mut metadata, &cluster.pods);
        metadata
    };
    let annotations = render_read_at_start(pooler).map(|text| [(keys::CONFIG.to_owned(), text)].into());
    let mut of_pods = ObjectMeta { labels: Some(labels.clone()), annotations, ..ObjectMeta::default() };
    inherit(&mut of_pods, &cluster.pods);
    let replicas = i32::try_from(pooler.instances).ok();
    let instances = pooler.instances;
    Ok(PoolerResources {
        target: pooler.target,
        deployment: Deployment {
            metadata: metadata(),
            spec: Some(DeploymentSpec {
                replicas,
                selector: selector.clone(),
                // One after the other: what its clients hold open ends with a pod.
                strategy: Some(DeploymentStrategy {
                    type_: Some("RollingUpdate".to_owned()),
                    rolling_update: Some(RollingUpdateDeployment {
                        max_surge: Some(IntOrString::Int(1)),
                        max_unavailable: Some(IntOrString::Int(0)),
                    }),
                }),
                template: PodTemplateSpec {
                    metadata: Some(of_pods),
                    spec: Some(build_pod(cluster, pooler, pgherd_image, pooler_image)?),
                },
                ..DeploymentSpec::default()
            }),
            ..Deployment::default()
        },
        rights: WorkloadRights::new(cluster, rbac::build_reader_role(cluster, metadata(), &name)),
        config_map: ConfigMap {
            metadata: metadata(),
            data: Some([(PoolerConfig::KEY.to_owned(), render_config(cluster, pooler)?)].into()),
            ..ConfigMap::default()
        },
        service: build_pooler_service(cluster, name.clone(), labels.clone()),
        budget: PodDisruptionBudget {
            metadata: metadata(),
            spec: Some(PodDisruptionBudgetSpec {
                min_available: Some(IntOrString::Int(i32::try_from(instances.saturating_sub(1)).unwrap_or(i32::MAX))),
                selector: Some(selector),
                unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
                ..PodDisruptionBudgetSpec::default()
            }),
            ..PodDisruptionBudget::default()
        },
    })
}

fn render_read_at_start(pooler: &ValidatedPooler) -> Option<String> {
    let parameters = pooler.parameters.iter().filter(|(name, _)| READ_AT_START.contains(&name.as_str()));
    parameters.map(|(name, value)| format!("{name}={value}")).reduce(|all, next| format!("{all}; {next}"))
}

/// Poolers read it again when it changes.
fn render_config(cluster: &ValidatedCluster, pooler: &ValidatedPooler) -> Result<String, BuildError> {
    let pool_mode = match pooler.mode {
        PoolMode::Session => "session",
        PoolMode::Transaction => "transaction",
    };
    let config = PoolerConfig {
        cluster: cluster.name.clone(),
        namespace: cluster.namespace.clone(),
        target: pooler.target,
        pool_mode: pool_mode.to_owned(),
        parameters: pooler.parameters.clone(),
        skips_reset: pooler.skips_reset,
        major_version: cluster.served_version(),
        plain_clients: cluster.plain_clients,
        serves_metrics: cluster.monitoring.is_some(),
        instances: Some(pooler.instances),
        servers: cluster.instances,
        keepalives: Keepalives::of_postgres(&cluster.parameters),
    };
    serde_json::to_string_pretty(&config).map_err(BuildError::RenderConfig)
}

fn list_files(cluster: &ValidatedCluster, pooler: &ValidatedPooler) -> Files {
    let mut files = Files::default();
    files.add_program();
    files.add_api_token();
    files.add_config_map("config", &pooler_name(&cluster.name, pooler.target), folder_of(paths::POOLER_CONFIG));
    let keys = ["ca.crt", "tls.crt", "tls.key", paths::SERVER_CA, "pooler.crt", "pooler.key"];
    files.add_secret("tls", SecretFiles::required(&names::tls_secret(&cluster.name), &keys), paths::TLS);
    if let Some(secret) = &pooler.tls_secret {
        // A pod starts with the copy if the user's Secret is broken or missing.
        let (kept, keys) = (kept_certificate_name(&cluster.name, pooler.target), ["tls.crt", "tls.key"]);
        files.add_secret("own-tls", SecretFiles::optional(secret, &keys), paths::POOLER_TLS);
        files.add_secret("kept-tls", SecretFiles::optional(&kept, &keys), paths::POOLER_KEPT_TLS);
    }
    files
}

fn build_pod(
    cluster: &ValidatedCluster,
    pooler: &ValidatedPooler,
    pgherd_image: &str,
    pooler_image: &str,
) -> Result<PodSpec, Collision> {
    let (volumes, mounts) = list_files(cluster, pooler).finish()?;
    let resources = pooler.resources.clone();
    let container = Container {
        name: CONTAINER.to_owned(),
        image: Some(pooler.image.clone().unwrap_or_else(|| pooler_image.to_owned())),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![program(), "pooler".to_owned()]),
        env: Some(vec![field_variable("POD_NAME", "metadata.name")]),
        // The second port is always declared, so that `spec.monitoring` restarts no pooler.
        ports: Some(vec![port(POSTGRES_PORT_NAME, POSTGRES_PORT), port("metrics", METRICS_PORT)]),
        volume_mounts: Some(mounts),
        resources: resources.clone(),
        liveness_probe: Some(build_program_probe(program())),
        readiness_probe: Some(build_readiness()),
        security_context: Some(build_container_security()),
        ..Container::default()
    };
    let version = Container {
        name: VERSION_CONTAINER.to_owned(),
        command: Some(vec![program(), "pooler-version".to_owned()]),
        env: None,
        ports: None,
        liveness_probe: None,
        readiness_probe: None,
        ..container.clone()
    };
    let labels = pooler_labels(&cluster.name, pooler.target);
    Ok(PodSpec {
        service_account_name: Some(pooler_name(&cluster.name, pooler.target)),
        init_containers: Some(vec![
            build_install_container(pgherd_image, resources, build_container_security()),
            version,
        ]),
        containers: vec![container],
        volumes: Some(volumes),
        affinity: Some(build_pooler_affinity(cluster, &labels)),
        ..build_base_pod_spec(cluster, &labels)
    })
}

fn build_readiness() -> Probe {
    let port = IntOrString::String(POSTGRES_PORT_NAME.to_owned());
    Probe {
        tcp_socket: Some(TCPSocketAction { port, host: None }),
        period_seconds: Some(2),
        timeout_seconds: Some(TIMEOUT_SECONDS),
        ..Probe::default()
    }
}
