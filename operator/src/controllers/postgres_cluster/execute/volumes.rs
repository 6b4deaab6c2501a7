//! The only place where the operator deletes a volume claim. Each deletion rests on what was read right before it, never on a cache.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{
    Api,
    api::{DeleteParams, Preconditions},
    runtime::events::EventType,
};
use pgherd_core::cluster::{
    removal::{RemovalError, decide_removal},
    view::{ClusterView, PodView},
};

use super::Round;
use crate::{
    controllers::postgres_cluster::{
        build::stateful_set::claims::wanted_volumes,
        decide::changes::PodRestart,
        observe::{ask, volumes::Claim},
    },
    kubernetes::register::RegisterError,
    telemetry::error_chain,
};

/// Why a claim stays.
#[derive(Debug, thiserror::Error)]
enum KeepError {
    #[error(transparent)]
    Needed(#[from] RemovalError),
    #[error("the primary does not answer: {0}")]
    Silent(String),
    #[error("the primary's claim {0} is being deleted: move the role with the annotation pgherd.dev/switchover=any")]
    Ending(String),
    #[error("failed to read the register")]
    Register(#[from] RegisterError),
    #[error("failed to read the primary's claims")]
    Claims(#[from] Box<kube::Error>),
}

impl Round<'_> {
    /// Deletes the claims of a pod that ends: each goes once no pod uses it. After the pod, so that an instance that stays keeps its volume.
    pub(super) async fn replace_volumes(&mut self, restart: &PodRestart) {
        for claim @ Claim { name, uid, unbound_at } in &restart.claims {
            if claim.has_volume() && !self.may_remove(&restart.pod).await {
                return;
            }
            // One that has got a volume since it was seen stays.
            let preconditions = Some(Preconditions { uid: Some(uid.clone()), resource_version: unbound_at.clone() });
            self.context.metrics.api_writes.inc();
            if let Err(error) =
                self.claims().delete(name, &DeleteParams { preconditions, ..DeleteParams::default() }).await
            {
                let note = format!("the volume {name} can't be replaced: {}", error_chain(&error));
                self.tell(EventType::Warning, "VolumesNotChanged", note);
                return;
            }
        }
    }

    /// Whether the claims of this pod may go now; an Event says why not.
    pub(super) async fn may_remove(&mut self, pod: &str) -> bool {
        let Err(why) = self.validate_removal(pod).await else { return true };
        let note = format!("{pod} keeps its volume for now: {}", error_chain(&why));
        self.tell(EventType::Warning, "VolumesNotChanged", note);
        false
    }

    async fn validate_removal(&self, pod: &str) -> Result<(), KeepError> {
        let holder = self.observed.holder_pod().ok_or(RemovalError::NoPrimary)?;
        // A claim that is being deleted goes with its pod, so it is no copy to rely on.
        for (volume, _) in wanted_volumes(self.cluster) {
            let name = format!("{volume}-{}", holder.name);
            let claim = self.claims().get_opt(&name).await.map_err(Box::new)?;
            if claim.is_some_and(|claim| claim.metadata.deletion_timestamp.is_some()) {
                return Err(KeepError::Ending(name));
            }
        }
        let status = ask(&self.agents, holder.address(self.cluster), &holder.uid).await.map_err(KeepError::Silent)?;
        let stored = self.registers().read(&self.cluster.name).await?.ok_or(RemovalError::NoPrimary)?;
        let pods = [(holder.name.as_str(), PodView { uid: &holder.uid, status: Some(&status) })].into();
        let view = ClusterView { register: &stored.view.register, pods };
        Ok(decide_removal(view.register, view.primary().map(|primary| primary.pod.as_str()), pod)?)
    }

    fn claims(&self) -> Api<PersistentVolumeClaim> {
        Api::namespaced(self.context.client.clone(), &self.cluster.namespace)
    }
}
