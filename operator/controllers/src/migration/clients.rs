//! Clients of a PostgresCluster whose databases have moved come by its Services still: these lead to the other cluster then, as a label says. The cluster's own
//! controller leaves that as it is.

use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use pgherd_crds::{
    PostgresCluster,
    names::{self, keys},
    v1alpha1::postgres_cluster::{MigrationPhase, MigrationStatus},
};
use serde_json::json;

use super::MigrationRoundError;
use crate::context::Context;

/// Leads them to where writes go.
pub(super) async fn lead(
    context: &Context,
    cluster: &PostgresCluster,
    status: &MigrationStatus,
) -> Result<(), MigrationRoundError> {
    let Some(source) = &status.cluster else { return Ok(()) };
    let (own, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let comes_here = matches!(status.phase, MigrationPhase::Leading | MigrationPhase::Completed);
    let target = if comes_here { &own } else { source };
    // That of the primary first: its clients wait.
    for name in [names::rw_service(source), names::ro_service(source), names::r_service(source)] {
        let Some(live) = context.stores.services.get(&namespace, &name) else { continue };
        let leads_to = live.spec.as_ref().and_then(|spec| spec.selector.as_ref()?.get(keys::CLUSTER));
        if leads_to == Some(target) {
            continue;
        }
        let label = comes_here.then_some(&own);
        let patch = json!({
            "metadata": {"labels": {keys::LEADS_TO: label}},
            "spec": {"selector": {keys::CLUSTER: target}},
        });
        let patched = context.client.merge::<Service>(&namespace, &name, patch).await;
        patched.map_err(|source| MigrationRoundError::Request {
            verb: "lead the Service",
            name: name.clone(),
            source: Box::new(source),
        })?;
        tracing::info!(service = name, cluster = target, "a Service leads to another cluster");
    }
    Ok(())
}
