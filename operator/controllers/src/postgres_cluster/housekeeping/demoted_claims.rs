//! Keeps the annotation `pgherd.dev/handover` on the volume claims of a demoted cluster (I19). Such a cluster has no pods, so nothing
//! could write to the volumes themselves when the plugin reports who has used the token.

use async_trait::async_trait;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use pgherd_crds::{Reason, demotion::DemotionNote, names::keys};
use serde_json::json;

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    postgres_cluster::{
        apply::Applied,
        decide::{demoted_restart::DemotedRestart, demotion::find_token},
        observe::{Observed, holds_data},
        problem::ApplyProblem,
        validate::{ValidatedCluster, former_demotion::has_returned},
    },
    telemetry::error_chain,
};

/// What becomes of the annotation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NoteChange {
    Leave,
    Write(DemotionNote),
    Remove,
}

/// `known` are the notes on the PostgresCluster and on its claims.
pub(crate) fn decide_note(cluster: &ValidatedCluster, observed: &Observed, known: &[DemotionNote]) -> NoteChange {
    let write = |token, used_by| NoteChange::Write(DemotionNote { token, given_to: None, used_by });
    if let Some(token) = find_token(cluster, observed) {
        let used_by = known.iter().filter(|note| note.token == token).find_map(|note| note.used_by.clone());
        return write(token, used_by);
    }
    match DemotedRestart::of(cluster, observed) {
        Some(restart) if restart.has_begun && restart.is_accepted() => NoteChange::Remove,
        Some(restart) => write(restart.former.token.to_string(), restart.used_by.cloned()),
        None if has_returned(&cluster.status) => NoteChange::Remove,
        None => NoteChange::Leave,
    }
}

#[derive(Debug, Default)]
pub(super) struct NoteDemotion;

#[async_trait]
impl HousekeepingTask for NoteDemotion {
    /// Runs before the status is written, so that the claims have a token before anybody can use it. A refusal is only a warning, because
    /// clients wait for that token.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        let HousekeepingInput { context, object, cluster, observed, .. } = input;
        let claims = context.stores.claims.of_cluster(&cluster.namespace, &cluster.name);
        let annotations = claims.iter().map(|claim| claim.annotations()).chain([object.annotations()]);
        let known: Vec<DemotionNote> = annotations.filter_map(|all| all.get(keys::HANDOVER)?.parse().ok()).collect();
        let wanted = match decide_note(cluster, observed, &known) {
            NoteChange::Leave => return,
            NoteChange::Write(note) => Some(note.to_string()),
            NoteChange::Remove => None,
        };
        let patch = json!({"metadata": {"annotations": {keys::HANDOVER: wanted}}});
        for claim in &claims {
            if !holds_data(claim) || claim.annotations().get(keys::HANDOVER) == wanted.as_ref() {
                continue;
            }
            let name = claim.name_any();
            applied.writes += 1;
            let patched = context.client.merge::<PersistentVolumeClaim>(&cluster.namespace, &name, patch.clone()).await;
            if let Err(error) = patched {
                let message = format!(
                    "the note of the demotion on the PersistentVolumeClaim {name} can't be changed: {}",
                    error_chain(&error)
                );
                applied.warnings.push(ApplyProblem::new(Reason::ApplyFailed, message));
            }
        }
    }
}
