//! What a spec refers to, looked up in the stores: no requests. The only reads before validation.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use pgherd_crds::{
    PostgresCluster,
    names::{self, keys},
};

use super::{build::config_map::INSTANCE_JSON, observe::holds_data, validate::References};
use crate::{context::Context, pod::files::OWN_STORE};

/// Looks everything up.
#[must_use]
pub fn observe_references(context: &Context, cluster: &PostgresCluster) -> References {
    let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
    let name = cluster.metadata.name.as_deref().unwrap_or_default();
    let recovery = cluster.spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.recovery.as_ref());
    let reference = recovery.and_then(|recovery| recovery.from.backup_ref.as_ref());
    let backup = reference.and_then(|reference| context.stores.backups.get(namespace, &reference.name));
    let backup_cluster =
        backup.as_ref().and_then(|backup| context.stores.clusters.get(namespace, &backup.spec.cluster_ref.name));
    let config = context.stores.config_maps.get(namespace, &names::config_map(name));
    let live_config = config.and_then(|map| serde_json::from_str(map.data.as_ref()?.get(INSTANCE_JSON)?).ok());
    let claims = context.stores.claims.of_cluster(namespace, name);
    let made = cluster.metadata.creation_timestamp.as_ref();
    let is_kept = |claim: &&Arc<PersistentVolumeClaim>| {
        made.is_some_and(|made| claim.metadata.creation_timestamp.as_ref().is_some_and(|claimed| claimed.0 < made.0))
    };
    let mut kept_claims: Vec<String> =
        claims.iter().filter(|claim| is_kept(claim) && holds_data(claim)).map(|claim| claim.name_any()).collect();
    kept_claims.sort();
    let notes =
        claims.iter().filter_map(|claim| Some((claim.name_any(), claim.annotations().get(keys::HANDOVER)?.clone())));
    let recovery_notes = claims.iter().filter_map(|claim| claim.annotations().get(keys::RECOVERY).cloned()).collect();
    let pods = context.stores.pods.of_cluster(namespace, name);
    let instances = pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none() && names::ordinal(name, &pod.name_any()).is_some());
    let mounted_identities = instances.map(|pod| find_identity(pod)).collect();
    let schedules = context.stores.schedules.of_cluster(namespace, name);
    References {
        has_incremental_schedule: schedules.iter().any(|schedule| schedule.spec.incremental.is_some()),
        backup,
        backup_cluster,
        live_config,
        mounted_identities,
        kept_claims,
        recovery_notes,
        demotion_notes: notes.collect(),
    }
}

fn find_identity(pod: &Pod) -> Option<String> {
    let volume = pod.spec.as_ref()?.volumes.as_ref()?.iter().find(|volume| volume.name == OWN_STORE.identity.0)?;
    volume.secret.as_ref()?.secret_name.clone()
}
