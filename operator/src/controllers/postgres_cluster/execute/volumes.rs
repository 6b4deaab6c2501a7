//! The only place where the operator deletes a volume claim. Each deletion rests on what was read right before it, never on a cache.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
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
        observe::{ObservedPod, ask, volumes::Claim},
    },
    kubernetes::register::RegisterError,
    telemetry::error_chain,
};

/// Why a claim stays.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeepError {
    #[error(transparent)]
    Needed(#[from] RemovalError),
    #[error("the primary does not answer: {0}")]
    Silent(String),
    #[error("the primary's claim {0} is being deleted: move the role with the annotation pgherd.dev/switchover=any")]
    Ending(String),
    #[error("failed to read the register")]
    Register(#[from] RegisterError),
    #[error("failed to read a volume claim")]
    Claims(#[from] Box<kube::Error>),
    #[error("failed to delete {0}")]
    Delete(String, #[source] Box<kube::Error>),
}

impl Round<'_> {
    /// Deletes the claims of a pod that ends: each goes once no pod uses it. After the pod, so that an instance that stays keeps its volume.
    pub(super) async fn replace_volumes(&mut self, restart: &PodRestart) {
        if let Err(why) = self.delete_claims(&restart.pod, &restart.claims).await {
            self.tell_kept(&restart.pod, &why);
        }
    }

    /// Deletes the pod and all of its claims. The StatefulSet makes both anew.
    pub(super) async fn discard_instance(&self, pod: &ObservedPod) -> Result<(), KeepError> {
        let mut claims = Vec::new();
        for (volume, _) in wanted_volumes(self.cluster) {
            let claim = self.claims().get_opt(&format!("{volume}-{}", pod.name)).await.map_err(Box::new)?;
            claims.extend(claim.as_ref().map(Claim::of));
        }
        self.validate_removal(&pod.name).await?;
        self.delete_pod(&pod.name).await?;
        self.delete_claims(&pod.name, &claims).await?;
        // A pod without a running container is replaced at once, and its successor would hold the old claims for ever.
        self.delete_pod(&pod.name).await
    }

    async fn delete_pod(&self, name: &str) -> Result<(), KeepError> {
        let api: Api<Pod> = Api::namespaced(self.context.client.clone(), &self.cluster.namespace);
        self.context.metrics.api_writes.inc();
        match api.delete(name, &DeleteParams::default()).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            Err(error) => Err(KeepError::Delete(name.to_owned(), Box::new(error))),
        }
    }

    async fn delete_claims(&self, pod: &str, claims: &[Claim]) -> Result<(), KeepError> {
        for claim @ Claim { name, uid, unbound_at } in claims {
            if claim.has_volume() {
                self.validate_removal(pod).await?;
            }
            // One that has got a volume since it was seen stays.
            let preconditions = Some(Preconditions { uid: Some(uid.clone()), resource_version: unbound_at.clone() });
            self.context.metrics.api_writes.inc();
            let deleted = self.claims().delete(name, &DeleteParams { preconditions, ..DeleteParams::default() }).await;
            deleted.map_err(|error| KeepError::Delete(name.clone(), Box::new(error)))?;
        }
        Ok(())
    }

    /// Whether the claims of this pod may go now; an Event says why not.
    pub(super) async fn may_remove(&mut self, pod: &str) -> bool {
        let Err(why) = self.validate_removal(pod).await else { return true };
        self.tell_kept(pod, &why);
        false
    }

    fn tell_kept(&mut self, pod: &str, why: &KeepError) {
        let note = format!("{pod} keeps its volume for now: {}", error_chain(why));
        self.tell(EventType::Warning, "VolumesNotChanged", note);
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
