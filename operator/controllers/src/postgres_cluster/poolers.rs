//! Asks the poolers' pods for their state, beside the reconciles: a silent pooler must not delay a failover, and a
//! settled cluster has no reconciles.

mod history;
mod silent;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use pgherd_core::agent_api::{PoolerStatus, PoolerTarget};
use pgherd_crds::PostgresCluster;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use self::silent::SilentPods;
use super::{
    observe::pooler::{ObservedPooler, find_pooler_address, list_pooler_pods},
    validate::ValidatedCluster,
};
use crate::{
    context::Context,
    kubernetes::agent_client::{AgentAddress, AgentCallError, AgentClient},
};

const ASK_EVERY: Duration = Duration::from_secs(2);
/// The pause while the silence of a pod is being confirmed.
const ASK_AGAIN: Duration = Duration::from_millis(250);

/// The last answer of each pod, for each Deployment whose pods have been asked.
type Reports = BTreeMap<PoolerTarget, Vec<PoolerStatus>>;

/// A pod, and what it has said.
struct Asked {
    pod: Arc<Pod>,
    address: AgentAddress,
    answer: Result<PoolerStatus, AgentCallError>,
}

impl Asked {
    /// Whether the Service leads to it.
    fn is_ready(&self) -> bool {
        let mut conditions = self.pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
    }
}

/// The task that asks the poolers of one cluster, and what it has heard.
#[derive(Debug, Default)]
pub(crate) struct PoolerWatch {
    reports: Arc<Mutex<Reports>>,
    task: Option<AbortOnDropHandle<()>>,
}

impl PoolerWatch {
    /// Asks for as long as the spec has a pooler. A changed answer causes a reconcile.
    pub(super) fn watch(&mut self, context: &Arc<Context>, cluster: &PostgresCluster) {
        if cluster.spec.pooler.is_none() && cluster.spec.replica_pooler.is_none() {
            self.task = None;
        } else if self.task.as_ref().is_none_or(AbortOnDropHandle::is_finished) {
            let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
            let ask = keep_asking(Arc::clone(context), namespace, name, Arc::clone(&self.reports));
            self.task = Some(AbortOnDropHandle::new(tokio::spawn(ask)));
        }
    }

    /// Adds what the pods have said to what the watches show.
    pub(super) fn fill_in(&self, cluster: &ValidatedCluster, observed: &mut BTreeMap<PoolerTarget, ObservedPooler>) {
        let reports = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        for pooler in &cluster.poolers {
            let Some(seen) = observed.get_mut(&pooler.target) else { continue };
            let asked = reports.get(&pooler.target);
            let statuses = asked.into_iter().flatten();
            let records = Vec::from_iter(statuses.clone().map(|status| &status.parameters));
            seen.parameters = seen.parameters.with_reports(&pooler.parameters, &records);
            let fault = statuses.clone().find_map(|status| status.certificate_fault.clone());
            seen.certificate_fault = fault.filter(|_| pooler.tls_secret.is_some());
            seen.full_pools = asked.map(|_| statuses.flat_map(|status| status.full_pools.clone()).collect());
        }
    }
}

async fn keep_asking(context: Arc<Context>, namespace: String, name: String, published: Arc<Mutex<Reports>>) {
    let (mut reports, mut silent) = (Reports::new(), PoolerTarget::ALL.map(|_| SilentPods::default()));
    while let Some(cluster) = context.stores.clusters.get(&namespace, &name) {
        let known = context.agents.known(&cluster.uid().unwrap_or_default());
        if let Some((_, client)) = known.filter(|_| context.leadership.holds()) {
            let looks = PoolerTarget::ALL.into_iter().zip(&mut silent).map(async |(target, silent)| {
                let asked = ask_all(&client, &name, list_pooler_pods(&context, &namespace, &name, target)).await;
                if cluster.spec.suspend != Some(true) {
                    silent.withdraw_confirmed(&context, &cluster, &client, &asked).await;
                }
                (target, list_reports(asked, reports.get(&target)))
            });
            reports = join_all(Vec::from_iter(looks)).await.into_iter().collect();
            let before =
                std::mem::replace(&mut *published.lock().unwrap_or_else(PoisonError::into_inner), reports.clone());
            if before != reports {
                context.stores.changes.tell(namespace.clone(), name.clone());
            }
            history::tell_full_pools(&context, &cluster, &client, &reports).await;
        }
        sleep(if silent.iter().any(SilentPods::is_confirming) { ASK_AGAIN } else { ASK_EVERY }).await;
    }
}

async fn ask_all(client: &AgentClient, cluster: &str, pods: Vec<Arc<Pod>>) -> Vec<Asked> {
    let ask = |pod: Arc<Pod>| {
        let address = find_pooler_address(cluster, &pod)?;
        Some(async move { Asked { answer: client.pooler_status(&address).await, pod, address } })
    };
    let mut asked = join_all(Vec::from_iter(pods.into_iter().filter_map(ask))).await;
    asked.sort_by(|one, other| one.address.pod.cmp(&other.address.pod));
    asked
}

/// A pod that misses an answer keeps its last one while it is ready, so that the status does not flap.
fn list_reports(asked: Vec<Asked>, before: Option<&Vec<PoolerStatus>>) -> Vec<PoolerStatus> {
    let report = |asked: Asked| {
        let last = before.into_iter().flatten().find(|last| last.pod == asked.address.pod && asked.is_ready());
        asked.answer.ok().or_else(|| last.cloned())
    };
    asked.into_iter().filter_map(report).collect()
}
