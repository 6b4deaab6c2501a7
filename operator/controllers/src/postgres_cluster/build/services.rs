//! The Services: `-rw` leads to the primary, `-ro` to replicas, `-r` to any instance that is ready, `-pods` gives
//! every pod a name whether it is ready or not.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Service, ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};
use kube::{ResourceExt, api::ObjectMeta};
use pgherd_core::agent_api::AGENT_PORT;
pub use pgherd_core::agent_api::POSTGRES_PORT;
use pgherd_crds::{
    names::{MANAGER, ROLE_PRIMARY, ROLE_REPLICA, keys, pods_service, r_service, ro_service, rw_service},
    v1alpha1::postgres_cluster::{ServiceTemplate, ServiceType, TrafficPolicy},
};

use super::{
    inherited::{inherited, inherited_metadata},
    metadata, selector_labels,
};
use crate::{
    kubernetes::pins::{Pins, find_pin, set_pin},
    postgres_cluster::validate::ValidatedCluster,
};

/// Its name in pods and Services.
pub const POSTGRES_PORT_NAME: &str = "postgres";
pub const AGENT_PORT_NAME: &str = "agent";

/// All four.
#[must_use]
pub fn build_services(cluster: &ValidatedCluster) -> Vec<Service> {
    vec![
        build_client_service(cluster, rw_service(&cluster.name), Some(ROLE_PRIMARY), cluster.services.rw.as_ref()),
        build_client_service(cluster, ro_service(&cluster.name), Some(ROLE_REPLICA), cluster.services.ro.as_ref()),
        build_client_service(cluster, r_service(&cluster.name), None, cluster.services.r.as_ref()),
        build_pods_service(cluster),
    ]
}

fn build_client_service(
    cluster: &ValidatedCluster,
    name: String,
    role: Option<&str>,
    template: Option<&ServiceTemplate>,
) -> Service {
    // Some platforms refuse two Services with the same selector. So `-r` differs from `-pods` by a label that every instance has.
    let (key, value) = role.map_or((keys::MANAGED_BY, MANAGER), |role| (keys::ROLE, role));
    let mut selector = selector_labels(&cluster.name);
    selector.insert(key.to_owned(), value.to_owned());
    let template = template.cloned().unwrap_or_default();
    let type_ = match template.type_.unwrap_or_default() {
        ServiceType::ClusterIp => "ClusterIP",
        ServiceType::NodePort => "NodePort",
        ServiceType::LoadBalancer => "LoadBalancer",
    };
    let traffic = template.external_traffic_policy.map(|policy| match policy {
        TrafficPolicy::Cluster => "Cluster".to_owned(),
        TrafficPolicy::Local => "Local".to_owned(),
    });
    let spec = ServiceSpec {
        type_: Some(type_.to_owned()),
        load_balancer_class: template.load_balancer_class,
        load_balancer_source_ranges: template.load_balancer_source_ranges,
        external_traffic_policy: traffic,
        ..service_spec(selector, vec![postgres_port()])
    };
    // What is said of this Service comes before what all objects inherit.
    let own = ObjectMeta { annotations: template.annotations, ..metadata(cluster, name) };
    Service { metadata: inherited(own, cluster), spec: Some(spec), ..Service::default() }
}

/// Where the live Service leads to another cluster it goes on doing so, and that cluster decides. Returns whether it does.
pub fn keep_leading(service: &mut Service, live: Option<&Service>) -> bool {
    let Some(target) = live.and_then(|live| live.labels().get(keys::LEADS_TO)) else { return false };
    service.labels_mut().insert(keys::LEADS_TO.to_owned(), target.clone());
    if let Some(selector) = service.spec.as_mut().and_then(|spec| spec.selector.as_mut()) {
        selector.insert(keys::CLUSTER.to_owned(), target.clone());
    }
    set_pin(service, live.and_then(find_pin));
    true
}

/// A Service that selects a pod by its name goes on doing so.
pub fn keep_pin(service: &mut Service, cluster: &str, pins: &Pins) {
    if service.name_any() == rw_service(cluster) {
        set_pin(service, pins.primary.as_ref());
    } else if service.name_any() == ro_service(cluster) {
        set_pin(service, pins.replica.as_ref());
    }
}

/// Kubernetes refuses another class for a load balancer, and with it every other change of the Service. So the live class stays.
/// Returns what to do if the spec names another one.
pub fn keep_balancer_class(service: &mut Service, live: Option<&Service>) -> Option<String> {
    let name = service.name_any();
    let (wanted, live) = (service.spec.as_mut()?, live?.spec.as_ref()?);
    if wanted.type_ != live.type_ || wanted.load_balancer_class == live.load_balancer_class {
        return None;
    }
    let asked = std::mem::replace(&mut wanted.load_balancer_class, live.load_balancer_class.clone())?;
    let field = format!("spec.services.{}", name.rsplit('-').next()?);
    Some(format!(
        "{field}.loadBalancerClass is {asked:?}, but Kubernetes can't change the class of an existing load balancer: remove {field}, \
         wait until the Service {name} has the type ClusterIP, and add it again. The external address changes"
    ))
}

/// It leads to the poolers.
pub(super) fn build_pooler_service(
    cluster: &ValidatedCluster,
    name: String,
    labels: BTreeMap<String, String>,
) -> Service {
    Service {
        metadata: inherited_metadata(cluster, name),
        spec: Some(service_spec(labels, vec![postgres_port()])),
        ..Service::default()
    }
}

/// Agents and replicas find each other by it while pods are not ready yet.
fn build_pods_service(cluster: &ValidatedCluster) -> Service {
    let agent = port(AGENT_PORT_NAME, AGENT_PORT);
    let spec = ServiceSpec {
        cluster_ip: Some("None".to_owned()),
        publish_not_ready_addresses: Some(true),
        ..service_spec(selector_labels(&cluster.name), vec![postgres_port(), agent])
    };
    let metadata = inherited_metadata(cluster, pods_service(&cluster.name));
    Service { metadata, spec: Some(spec), ..Service::default() }
}

fn service_spec(selector: BTreeMap<String, String>, ports: Vec<ServicePort>) -> ServiceSpec {
    ServiceSpec { selector: Some(selector), ports: Some(ports), ..ServiceSpec::default() }
}

pub(super) fn postgres_port() -> ServicePort {
    port(POSTGRES_PORT_NAME, POSTGRES_PORT)
}

fn port(name: &str, number: u16) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: i32::from(number),
        protocol: Some("TCP".to_owned()),
        target_port: Some(IntOrString::String(name.to_owned())),
        ..ServicePort::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::test_support::validated;

    fn build(template: &str) -> Service {
        let spec = format!("{{instances: 1, storage: {{size: 1Gi}}, services: {{rw: {{{template}}}}}}}");
        build_services(&validated(&spec)).remove(0)
    }

    #[test]
    fn no_two_services_have_the_same_selector_and_each_selects_only_by_labels_that_older_pods_have() {
        let services = build_services(&validated("{instances: 1, storage: {size: 1Gi}}"));
        let selectors: Vec<_> = services.into_iter().map(|service| service.spec.unwrap().selector.unwrap()).collect();
        let of_pods = crate::postgres_cluster::build::labels("shop");
        for (index, selector) in selectors.iter().enumerate() {
            assert!(!selectors[..index].contains(selector), "{selector:?}");
            assert!(selector.iter().all(|(key, value)| key == keys::ROLE || of_pods.get(key) == Some(value)));
        }
    }

    #[test]
    fn a_load_balancer_keeps_its_class_and_takes_other_changes() {
        let ranges = "type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8]";
        let asked = build(&format!("{ranges}, loadBalancerClass: nlb"));
        let mut sent = asked.clone();
        for live in [None, Some(&build("")), Some(&asked)] {
            assert_eq!(keep_balancer_class(&mut sent, live), None);
            assert_eq!(sent, asked);
        }
        let advice = keep_balancer_class(&mut sent, Some(&build("type: LoadBalancer"))).unwrap();
        assert!(advice.contains("remove spec.services.rw, wait until the Service shop-rw"), "{advice}");
        assert_eq!(sent, build(ranges));
        assert_eq!(keep_balancer_class(&mut sent, Some(&asked)), None, "a cloud's webhook may have set the class");
        assert_eq!(sent, asked);
    }
}
