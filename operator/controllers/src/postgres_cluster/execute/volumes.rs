//! The only place where the operator deletes a volume claim. Each deletion rests on what was read right before it, never on a cache.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{
    api::{DeleteParams, Preconditions},
    runtime::events::EventType,
};
use pgherd_core::cluster::removal::volumes::UnarchivedWal;

use super::Execution;
use crate::{
    kubernetes::answers::is_gone,
    postgres_cluster::{
        build::stateful_set::claims::wanted_volumes,
        decide::changes::PodRestart,
        guard::{Guard, KeepError},
        observe::{ObservedPod, volumes::VolumeClaim},
    },
    telemetry::error_chain,
};

impl Execution<'_> {
    /// Whether the pod may end now, and these claims go with it; an Event says why not.
    pub(super) async fn may_restart(&mut self, restart: &PodRestart) -> bool {
        let allowed = match restart.claims.iter().any(VolumeClaim::has_volume) {
            true => self.guard().validate_replacement(&restart.pod).await,
            false => self.guard().validate_end(&restart.pod).await,
        };
        allowed.inspect_err(|why| self.tell_kept(&restart.pod, why)).is_ok()
    }

    /// Deletes the claims of a pod that ends: each goes once no pod uses it. After the pod, so that an instance that stays keeps its volume.
    pub(super) async fn replace_volumes(&mut self, restart: &PodRestart) {
        if let Err(why) = self.delete_claims(&restart.pod, &restart.claims).await {
            self.tell_kept(&restart.pod, &why);
        }
    }

    /// Deletes the pod and all of its claims. The StatefulSet makes both anew.
    pub(super) async fn discard_instance(&self, pod: &ObservedPod, wal: UnarchivedWal) -> Result<(), KeepError> {
        let mut claims = Vec::new();
        for (kind, _) in wanted_volumes(self.cluster) {
            let claim = self
                .context
                .client
                .get::<PersistentVolumeClaim>(&self.cluster.namespace, &kind.name_claim(&pod.name))
                .await
                .map_err(Box::new)?;
            claims.extend(claim.as_ref().map(VolumeClaim::of));
        }
        self.guard().validate_removal(&pod.name, wal).await?;
        self.delete_pod(&pod.name).await?;
        self.delete_claims(&pod.name, &claims).await?;
        // A pod without a running container is replaced at once, and its successor would hold the old claims for ever.
        self.delete_pod(&pod.name).await
    }

    async fn delete_pod(&self, name: &str) -> Result<(), KeepError> {
        match self.context.client.delete::<Pod>(&self.cluster.namespace, name, &DeleteParams::default()).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if is_gone(&status) => Ok(()),
            Err(error) => Err(KeepError::Delete(name.to_owned(), Box::new(error))),
        }
    }

    async fn delete_claims(&self, pod: &str, claims: &[VolumeClaim]) -> Result<(), KeepError> {
        for claim @ VolumeClaim { name, uid, unbound_at } in claims {
            if claim.has_volume() {
                // The instance was asked about its WAL before its pod was deleted, and can't answer any more.
                self.guard().validate_removal(pod, UnarchivedWal::Ignored).await?;
            }
            // One that has got a volume since it was seen stays.
            let preconditions = Some(Preconditions { uid: Some(uid.clone()), resource_version: unbound_at.clone() });
            let params = DeleteParams { preconditions, ..DeleteParams::default() };
            let deleted =
                self.context.client.delete::<PersistentVolumeClaim>(&self.cluster.namespace, name, &params).await;
            deleted.map_err(|error| KeepError::Delete(name.clone(), Box::new(error)))?;
        }
        Ok(())
    }

    fn tell_kept(&mut self, pod: &str, why: &KeepError) {
        let note = match why {
            KeepError::Needed { .. } => why.to_string(),
            _ => format!("{pod} keeps its volume for now: {}", error_chain(why)),
        };
        self.tell(EventType::Warning, "VolumesNotChanged", note);
    }

    fn guard(&self) -> Guard<'_> {
        Guard { context: self.context, cluster: self.cluster, observed: self.observed }
    }
}
