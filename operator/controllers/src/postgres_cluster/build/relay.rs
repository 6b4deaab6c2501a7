//! The relay: a DaemonSet, and what it needs. All of it belongs to the DaemonSet, so that it goes with it.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::{DaemonSet, DaemonSetSpec, DaemonSetUpdateStrategy, RollingUpdateDaemonSet},
        core::v1::{
            Container, PodSpec, PodTemplateSpec, Probe, ResourceRequirements, Service, ServicePort, ServiceSpec,
            Toleration,
        },
        rbac::v1::{PolicyRule, Role},
    },
    apimachinery::pkg::{
        api::resource::Quantity,
        apis::meta::v1::{LabelSelector, OwnerReference},
        util::intstr::IntOrString,
    },
};
use kube::{Resource, api::ObjectMeta};
use pgherd_core::{
    agent_api::{POSTGRES_PORT, PROBE_PORT},
    relay::POOLED_PORT,
};
use pgherd_crds::{
    names::{self, MANAGER, keys},
    v1alpha1::postgres_cluster::Relay,
};

use super::{
    rbac::WorkloadRights,
    services::{POSTGRES_PORT_NAME, postgres_port},
    stateful_set::{
        build_base_pod_spec,
        containers::port,
        probes::{PROBE_PORT_NAME, build_liveness, build_readiness},
    },
};
use crate::{
    pod::{
        extras::inherit,
        files::{Collision, Files},
        security::build_container_security,
    },
    postgres_cluster::validate::ValidatedCluster,
};

const APP: &str = "pgherd-relay";
const POOLED_PORT_NAME: &str = "pooler";

/// The DaemonSet and what it needs.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "each field is named after its kind")]
pub struct RelayResources {
    pub daemon_set: DaemonSet,
    pub rights: WorkloadRights,
    pub services: Vec<Service>,
}

impl RelayResources {
    /// The same, belonging to the DaemonSet that is there.
    #[must_use]
    pub fn owned_by(mut self, owner: &OwnerReference) -> Self {
        for metadata in self.rights.list_metadata().into_iter().chain(self.services.iter_mut().map(Resource::meta_mut))
        {
            metadata.owner_references = Some(vec![owner.clone()]);
        }
        self
    }

    /// The DaemonSet with a selector that no node matches. Unlike a Deployment, a DaemonSet can't be paused.
    #[must_use]
    pub fn without_pods(&self) -> DaemonSet {
        let mut set = self.daemon_set.clone();
        if let Some(pod) = set.spec.as_mut().and_then(|spec| spec.template.spec.as_mut()) {
            pod.node_selector = Some([(keys::RELAY_OF.to_owned(), String::new())].into());
        }
        set
    }
}

/// The names of the relay's Services, each with the name of the pods' port that it leads to.
#[must_use]
pub fn list_relay_services(cluster: &ValidatedCluster) -> Vec<(String, &'static str)> {
    let direct = cluster.relay.iter().map(|_| (names::relay(&cluster.name), POSTGRES_PORT_NAME));
    let pooled = cluster.relay.iter().filter(|_| cluster.has_primary_pooler());
    direct.chain(pooled.map(|_| (names::pooler_relay(&cluster.name), POOLED_PORT_NAME))).collect()
}

fn pod_labels(cluster: &str) -> BTreeMap<String, String> {
    [(keys::MANAGED_BY, MANAGER), (keys::NAME, APP), (keys::RELAY_OF, cluster)]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

fn metadata(cluster: &ValidatedCluster, name: String) -> ObjectMeta {
    let mut metadata = super::metadata(cluster, name);
    metadata.labels.get_or_insert_default().extend(pod_labels(&cluster.name));
    inherit(&mut metadata, &cluster.pods);
    metadata
}

pub fn build_relay(cluster: &ValidatedCluster, relay: &Relay, image: &str) -> Result<RelayResources, Collision> {
    let name = names::relay(&cluster.name);
    let metadata = || metadata(cluster, name.clone());
    let mut of_pods = ObjectMeta { labels: Some(pod_labels(&cluster.name)), ..ObjectMeta::default() };
    inherit(&mut of_pods, &cluster.pods);
    // The names of EndpointSlices are random, so the rule can't be limited to those of the cluster.
    let read_endpoints = PolicyRule {
        api_groups: Some(vec!["discovery.k8s.io".to_owned()]),
        resources: Some(vec!["endpointslices".to_owned()]),
        verbs: ["list", "watch"].map(str::to_owned).to_vec(),
        ..PolicyRule::default()
    };
    // The successor is ready before a relay is told to end, because the node's clients have no other one.
    let surge = RollingUpdateDaemonSet {
        max_surge: Some(IntOrString::String("10%".to_owned())),
        max_unavailable: Some(IntOrString::Int(0)),
    };
    let spec = DaemonSetSpec {
        selector: LabelSelector { match_labels: Some(pod_labels(&cluster.name)), ..LabelSelector::default() },
        update_strategy: Some(DaemonSetUpdateStrategy {
            type_: Some("RollingUpdate".to_owned()),
            rolling_update: Some(surge),
        }),
        template: PodTemplateSpec { metadata: Some(of_pods), spec: Some(build_pod(cluster, relay, image)?) },
        ..DaemonSetSpec::default()
    };
    let services = list_relay_services(cluster).into_iter().map(|(name, port)| build_service(cluster, name, port));
    Ok(RelayResources {
        daemon_set: DaemonSet { metadata: metadata(), spec: Some(spec), ..DaemonSet::default() },
        rights: WorkloadRights::new(cluster, Role { metadata: metadata(), rules: Some(vec![read_endpoints]) }),
        services: services.collect(),
    })
}

fn build_service(cluster: &ValidatedCluster, name: String, pod_port: &str) -> Service {
    let mut selector = pod_labels(&cluster.name);
    // Some platforms refuse two Services with the same selector.
    selector.retain(|key, _| pod_port == POSTGRES_PORT_NAME || key != keys::MANAGED_BY);
    let port = ServicePort { target_port: Some(IntOrString::String(pod_port.to_owned())), ..postgres_port() };
    let spec = ServiceSpec {
        selector: Some(selector),
        ports: Some(vec![port]),
        // A relay on another node could be lost without its clients, which would then hang.
        internal_traffic_policy: Some("Local".to_owned()),
        ..ServiceSpec::default()
    };
    Service { metadata: metadata(cluster, name), spec: Some(spec), ..Service::default() }
}

/// The pod runs where the clients run, so the rules that place the instances don't apply to it.
fn build_pod(cluster: &ValidatedCluster, relay: &Relay, image: &str) -> Result<PodSpec, Collision> {
    let mut files = Files::default();
    files.add_api_token();
    let (volumes, mounts) = files.finish()?;
    let ports = [(POSTGRES_PORT_NAME, POSTGRES_PORT), (POOLED_PORT_NAME, POOLED_PORT), (PROBE_PORT_NAME, PROBE_PORT)];
    let ports = ports.map(|(name, number)| port(name, number));
    // Without a request, the relay would get the least processor time on a busy node.
    let requests = [("cpu", "25m"), ("memory", "16Mi")].map(|(name, amount)| (name.into(), Quantity(amount.into())));
    let requests = ResourceRequirements { requests: Some(requests.into()), ..ResourceRequirements::default() };
    let container = Container {
        name: "relay".to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        args: Some(vec!["relay".to_owned(), names::rw_service(&cluster.name), names::pooler(&cluster.name)]),
        ports: Some(ports.into()),
        volume_mounts: Some(mounts),
        resources: Some(relay.resources.clone().unwrap_or(requests)),
        liveness_probe: Some(build_liveness()),
        // A slow answer must not cut the node's clients off.
        readiness_probe: Some(Probe { period_seconds: Some(2), failure_threshold: Some(30), ..build_readiness() }),
        security_context: Some(build_container_security()),
        ..Container::default()
    };
    let on_linux = || [("kubernetes.io/os".to_owned(), "linux".to_owned())].into();
    let all_taints = || vec![Toleration { operator: Some("Exists".to_owned()), ..Toleration::default() }];
    Ok(PodSpec {
        service_account_name: Some(names::relay(&cluster.name)),
        containers: vec![container],
        volumes: Some(volumes),
        node_selector: Some(relay.node_selector.clone().unwrap_or_else(on_linux)),
        tolerations: Some(relay.tolerations.clone().unwrap_or_else(all_taints)),
        topology_spread_constraints: None,
        ..build_base_pod_spec(cluster, &BTreeMap::new())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::test_support::validated;

    fn build(more: &str) -> RelayResources {
        let cluster = validated(&format!("{{instances: 1, storage: {{size: 1Gi}}, {more}}}"));
        build_relay(&cluster, cluster.relay.as_ref().unwrap(), "pgherd:1").unwrap()
    }

    #[test]
    fn a_relay_runs_on_every_node_wherever_the_instances_run() {
        let placed = "nodeSelector: {disk: fast}, tolerations: [{key: database, operator: Exists}]";
        let pod = json!(build(&format!("relay: {{}}, {placed}")).daemon_set)["spec"]["template"].take();
        assert_eq!(pod["spec"]["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
        assert_eq!(pod["spec"]["tolerations"], json!([{"operator": "Exists"}]));
        assert_eq!(pod["metadata"]["labels"].get(keys::CLUSTER), None);
    }

    #[test]
    fn a_pooler_gets_a_service_of_its_own_and_replaces_no_relay() {
        let (alone, pooled) = (build("relay: {}, replicaPooler: {}"), build("relay: {}, pooler: {}"));
        assert_eq!((alone.services.len(), &alone.daemon_set), (1, &pooled.daemon_set));
        let services = json!(pooled.services);
        let (direct, to_pooler) = (&services[0]["spec"], &services[1]["spec"]);
        assert_eq!([&direct["internalTrafficPolicy"], &to_pooler["internalTrafficPolicy"]], ["Local"; 2]);
        assert_eq!([&direct["ports"][0]["targetPort"], &to_pooler["ports"][0]["targetPort"]], ["postgres", "pooler"]);
        assert_ne!(direct["selector"], to_pooler["selector"]);
    }
}
