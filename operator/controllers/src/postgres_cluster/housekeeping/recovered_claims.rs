//! Notes on the volume claims which recovery their data has come from. A later cluster on these volumes compares that with its own.

use async_trait::async_trait;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use pgherd_crds::{Reason, names::keys};
use serde_json::json;

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    postgres_cluster::{apply::Applied, observe::holds_data, problem::ApplyProblem, validate::describe_recovery},
    telemetry::error_chain,
};

#[derive(Debug, Default)]
pub(super) struct NoteRecovery;

#[async_trait]
impl HousekeepingTask for NoteRecovery {
    /// A refusal is only a warning, because the instances serve all the same.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        let HousekeepingInput { context, object, cluster, .. } = input;
        let serves = cluster.status.system_id.is_some() && cluster.closure.is_none() && !cluster.is_last_valid_spec;
        let Some(note) = describe_recovery(object).filter(|_| serves).map(|note| note.to_string()) else { return };
        for claim in context.stores.claims.of_cluster(&cluster.namespace, &cluster.name) {
            let stays = holds_data(&claim) && claim.metadata.deletion_timestamp.is_none();
            if !stays || claim.annotations().get(keys::RECOVERY) == Some(&note) {
                continue;
            }
            let name = claim.name_any();
            let patch = json!({"metadata": {"uid": claim.uid(), "annotations": {keys::RECOVERY: note}}});
            applied.writes += 1;
            if let Err(error) = context.client.merge::<PersistentVolumeClaim>(&cluster.namespace, &name, patch).await {
                let why = format!("the claim {name} lacks the annotation {}: {}", keys::RECOVERY, error_chain(&error));
                applied.warnings.push(ApplyProblem::new(Reason::ApplyFailed, why));
            }
        }
    }
}
