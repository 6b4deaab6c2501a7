//! Clients of a PostgresCluster whose databases have moved come by its Services still: these lead to the other cluster then, as a label says. The cluster's own
//! controller leaves that as it is.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use pgherd_crds::{
    PostgresCluster,
    names::{self, keys},
    v1alpha1::postgres_cluster::{MigrationPhase, MigrationStatus},
};
use serde_json::json;

use super::{MigrationReconcileError, find_roles};
use crate::{connection_secret::asks_for_pooler, context::Context};

/// A sentence on the roles of the cluster `source` whose Secrets lead to its poolers. Those stay with the source.
pub(super) fn name_pooled_roles(context: &Context, cluster: &PostgresCluster, source: Option<&str>) -> Option<String> {
    let source = context.stores.clusters.get(&cluster.namespace()?, source?)?;
    source.spec.pooler.as_ref().or(source.spec.replica_pooler.as_ref())?;
    let namespaces = source.spec.role_namespaces.iter().flatten();
    let mut objects = find_roles(context, &source);
    objects.extend(namespaces.flat_map(|namespace| context.stores.postgres_roles.of_namespace(namespace)).filter(
        |role| {
            role.tenant().is_some()
                && (Some(role.cluster_namespace()), &role.spec.cluster_ref.name)
                    == (source.metadata.namespace.as_deref(), &source.name_any())
        },
    ));
    let of_objects =
        objects.iter().map(|it| (it.spec.name.clone().unwrap_or_else(|| it.name_any()), &it.spec.definition));
    let of_spec = source.spec.roles.iter().flatten().map(|role| (role.name.clone(), &role.definition));
    let pooled = of_spec.chain(of_objects).filter(|(_, definition)| asks_for_pooler(definition.secret.as_ref()));
    let names = Vec::from_iter(BTreeSet::from_iter(pooled.map(|(name, _)| name))).join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "roles whose Secrets lead to a pooler of {}, which does not follow the move (set their secret.via to Primary, and restart \
             their applications): {names}",
            source.name_any()
        )
    })
}

/// Leads them to where writes go.
pub(super) async fn lead(
    context: &Context,
    cluster: &PostgresCluster,
    status: &MigrationStatus,
) -> Result<(), MigrationReconcileError> {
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
        patched.map_err(|source| MigrationReconcileError::Request {
            verb: "lead the Service",
            name: name.clone(),
            source: Box::new(source),
        })?;
        tracing::info!(service = name, cluster = target, "a Service leads to another cluster");
    }
    Ok(())
}
