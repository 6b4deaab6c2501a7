//! The PodMonitor, by which a Prometheus Operator finds the instances. Its definition is not pgherd's: without it there is none, and the
//! cluster does as well.

use std::borrow::Cow;

use k8s_openapi::NamespaceResourceScope;
use kube::{
    Resource,
    api::{DeleteParams, ObjectMeta, Preconditions},
};
use pgherd_core::agent_api::PoolerTarget;
use pgherd_crds::{
    Reason,
    names::{self, keys},
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    clock::Now,
    context::Context,
    pod::extras::inherit_labels,
    postgres_cluster::{
        build::{labels, pooler::pooler_app, selector_labels},
        deletion::is_of_cluster,
        problem::ApplyProblem,
        validate::ValidatedCluster,
    },
    telemetry::error_chain,
};

/// One that is as it should be is applied again this often: somebody may have deleted or changed it.
const REPEAT_MS: u64 = 600_000;

/// What is known of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PodMonitorMemory {
    /// Nothing: one may have been made before this process started.
    #[default]
    Unknown,
    /// There is none of ours.
    Absent,
    /// It was applied at this time.
    Applied(u64),
}

/// Only its metadata is ever read.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodMonitor {
    api_version: Cow<'static, str>,
    kind: Cow<'static, str>,
    metadata: ObjectMeta,
    spec: Value,
}

impl Resource for PodMonitor {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        "PodMonitor".into()
    }

    fn group((): &()) -> Cow<'_, str> {
        "monitoring.coreos.com".into()
    }

    fn version((): &()) -> Cow<'_, str> {
        "v1".into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        "podmonitors".into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// The PodMonitor: the port `metrics` of each instance and pooler, with the labels `namespace`, `pod` and `cluster`, as the operator's own metrics have.
#[must_use]
pub fn build_pod_monitor(cluster: &ValidatedCluster) -> PodMonitor {
    let cluster_label = keys::CLUSTER.replace(['.', '/', '-'], "_");
    let mut selected = selector_labels(&cluster.name);
    let poolers = [PoolerTarget::Primary, PoolerTarget::Replicas].map(|target| pooler_app(target).to_owned());
    let apps: Vec<String> = selected.remove(keys::NAME).into_iter().chain(poolers).collect();
    let spec = json!({
        "selector": {"matchLabels": selected, "matchExpressions": [{"key": keys::NAME, "operator": "In", "values": apps}]},
        "podMetricsEndpoints": [{
            "port": "metrics",
            "path": "/metrics",
            "relabelings": [
                {"sourceLabels": [format!("__meta_kubernetes_pod_label_{cluster_label}")], "targetLabel": "cluster"},
            ],
        }],
    });
    let mut metadata = ObjectMeta {
        name: Some(cluster.name.clone()),
        namespace: Some(cluster.namespace.clone()),
        labels: Some(labels(&cluster.name)),
        owner_references: Some(vec![cluster.owner.clone()]),
        ..ObjectMeta::default()
    };
    inherit_labels(&mut metadata, &cluster.pods);
    PodMonitor { api_version: PodMonitor::api_version(&()), kind: PodMonitor::kind(&()), metadata, spec }
}

impl PodMonitorMemory {
    /// Has it there, or not there. What stands in the way is for people; a failure that may pass is tried again.
    pub async fn keep(
        &mut self,
        context: &Context,
        cluster: &ValidatedCluster,
        wanted: bool,
        now: Now,
    ) -> Option<ApplyProblem> {
        let is_settled = match *self {
            Self::Unknown => false,
            Self::Absent => !wanted,
            Self::Applied(at) => wanted && now.monotonic_ms.saturating_sub(at) < REPEAT_MS,
        };
        if is_settled {
            return None;
        }
        let (client, namespace, name) = (&context.client, &cluster.namespace, cluster.name.as_str());
        let live = match client.get_metadata::<PodMonitor>(namespace, name).await {
            Ok(live) => live,
            Err(error) if wanted => return Some(explain(&error)),
            // Without the right to look, or without the kind, it made none either.
            Err(error) => {
                if is_refusal(&error, 403) || is_refusal(&error, 404) {
                    *self = Self::Absent;
                }
                return None;
            }
        };
        let is_ours = live.as_ref().map(|live| is_of_cluster(live, &cluster.name, &cluster.uid));
        let outcome = match (wanted, is_ours) {
            (true, Some(false)) => return Some(ApplyProblem::foreign("PodMonitor", name)),
            (false, None | Some(false)) => {
                *self = Self::Absent;
                return None;
            }
            (true, _) => client.apply(&build_pod_monitor(cluster), names::CLUSTER_FIELD_MANAGER).await.map(drop),
            (false, Some(true)) => {
                let uid = live.and_then(|live| live.uid);
                let params = DeleteParams::default().preconditions(Preconditions { uid, ..Preconditions::default() });
                client.delete::<PodMonitor>(namespace, name, &params).await
            }
        };
        match outcome {
            Ok(()) => {
                *self = if wanted { Self::Applied(now.monotonic_ms) } else { Self::Absent };
                None
            }
            Err(error) => Some(explain(&error)),
        }
    }
}

fn is_refusal(error: &kube::Error, code: u16) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == code)
}

fn explain(error: &kube::Error) -> ApplyProblem {
    if is_refusal(error, 404) {
        let message = "spec.monitoring.podMonitor: Kubernetes has no PodMonitors (monitoring.coreos.com/v1). Install the Prometheus \
            Operator, or leave podMonitor out and have Prometheus scrape port 9187 of the instances in another way";
        return ApplyProblem::new(Reason::NoPodMonitors, message);
    }
    ApplyProblem::new(Reason::PodMonitorFailed, format!("spec.monitoring.podMonitor: {}", error_chain(error)))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::{Client, client::Body, core::Status};

    use super::*;
    use crate::postgres_cluster::test_support::{MINIMAL, context, validated};

    #[test]
    fn it_selects_the_instances_and_names_their_cluster() {
        let object = serde_json::to_value(build_pod_monitor(&validated(MINIMAL))).unwrap();
        assert_eq!(object["apiVersion"], "monitoring.coreos.com/v1");
        assert_eq!(object["kind"], "PodMonitor");
        assert_eq!(object["metadata"]["ownerReferences"][0]["controller"], true);
        let spec = &object["spec"];
        assert_eq!(spec["selector"]["matchLabels"], json!({"pgherd.dev/cluster": "shop"}));
        assert_eq!(
            spec["selector"]["matchExpressions"][0]["values"],
            json!(["postgresql", "pgbouncer", "pgbouncer-ro"])
        );
        let endpoint = &spec["podMetricsEndpoints"][0];
        assert_eq!(endpoint["port"], "metrics");
        assert_eq!(
            endpoint["relabelings"][0],
            json!({"sourceLabels": ["__meta_kubernetes_pod_label_pgherd_dev_cluster"], "targetLabel": "cluster"})
        );
    }

    #[test]
    fn a_kubernetes_without_the_kind_is_told_with_what_helps() {
        let refused = |code| kube::Error::Api(Box::new(Status::failure("no", "No").with_code(code)));
        assert_eq!(explain(&refused(404)).reason, Reason::NoPodMonitors);
        assert!(explain(&refused(403)).message.ends_with("podMonitor: no"));
    }

    #[tokio::test]
    async fn a_kubernetes_without_the_kind_is_not_asked_again_unless_one_is_wanted() {
        // For an unknown kind the API server answers with plain text, not with a Status.
        let service = tower::service_fn(async |_: Request<Body>| {
            let body = Body::from(b"404 page not found".to_vec());
            Ok::<_, Infallible>(Response::builder().status(404).body(body).unwrap())
        });
        let (context, cluster) = (context(&Client::new(service, "web")), validated(MINIMAL));
        let (mut memory, now) = (PodMonitorMemory::default(), context.clock.now());
        assert_eq!(memory.keep(&context, &cluster, false, now).await, None);
        assert_eq!(memory, PodMonitorMemory::Absent);
        assert_eq!(memory.keep(&context, &cluster, true, now).await.unwrap().reason, Reason::NoPodMonitors);
    }
}
