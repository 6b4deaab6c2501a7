//! Asks the guard (I7) right before the operator ends a pod or deletes a volume claim. It reads the claims, the register and the agents
//! anew, never from a cache: a claim that was deleted a moment ago goes with its pod. It changes nothing.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pgherd_core::cluster::{
    removal::{
        RemovalError,
        volumes::{UnarchivedWal, VolumeRemoval, decide_volume_removal},
    },
    view::{ClusterView, PodView},
};
use pgherd_crds::Reason;
use pgherd_protocol::lease::RegisterError;

use super::{
    decide::changes::claims::{count_running, list_ending, name_way_out, wal_rule},
    observe::{Observed, ask, volumes::DeletedClaim},
    validate::ValidatedCluster,
};
use crate::{context::Context, kubernetes::register::RegisterClient, pod::claims::VolumeKind};

/// Why a pod or a claim stays.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeepError {
    #[error("{pod} keeps its volume for now: {why}{}", name_way_out(.pod, .why))]
    Needed { pod: String, why: RemovalError },
    #[error("the primary does not answer: {0}")]
    Silent(String),
    #[error("failed to read the register")]
    Register(#[from] RegisterError),
    #[error("failed to read a volume claim")]
    Claims(#[from] Box<kube::Error>),
    #[error("failed to delete {0}")]
    Delete(String, #[source] Box<kube::Error>),
}

impl KeepError {
    /// The word for the status, where the end of a pod was refused.
    pub(super) fn reason(&self) -> Reason {
        match self {
            Self::Needed { .. } | Self::Silent(_) => Reason::ClaimDeleted,
            Self::Register(_) | Self::Claims(_) | Self::Delete(..) => Reason::ApplyFailed,
        }
    }
}

/// The guard of one reconcile.
#[derive(Clone, Copy)]
pub(super) struct Guard<'a> {
    pub(super) context: &'a Context,
    pub(super) cluster: &'a ValidatedCluster,
    pub(super) observed: &'a Observed,
}

impl Guard<'_> {
    /// Whether this pod may end. It may if its claims stay, or if its volumes may go.
    pub(super) async fn validate_end(&self, pod: &str) -> Result<(), KeepError> {
        match self.has_deleted_claim(pod).await? {
            true => self.validate_removal(pod, wal_rule(self.cluster)).await,
            false => Ok(()),
        }
    }

    /// Whether the StatefulSet may get so many replicas. It reads nothing unless that would end a pod.
    pub(super) async fn validate_replicas(&self, replicas: u32) -> Result<(), KeepError> {
        let running = count_running(self.observed);
        for pod in list_ending(self.observed, replicas).filter(|pod| pod.ordinal < running) {
            self.validate_end(&pod.name).await?;
        }
        Ok(())
    }

    /// Whether a rollout may replace the volumes of this instance.
    pub(super) async fn validate_replacement(&self, pod: &str) -> Result<(), KeepError> {
        self.validate(pod, wal_rule(self.cluster), self.has_deleted_claim(pod).await?).await
    }

    /// Whether the volumes of this instance may go, whichever database they hold.
    pub(super) async fn validate_removal(&self, pod: &str, wal: UnarchivedWal) -> Result<(), KeepError> {
        self.validate(pod, wal, true).await
    }

    async fn validate(&self, pod: &str, wal: UnarchivedWal, is_requested: bool) -> Result<(), KeepError> {
        let needed = |why| KeepError::Needed { pod: pod.to_owned(), why };
        let holder = self.observed.holder_pod().ok_or_else(|| needed(RemovalError::NoPrimary))?;
        let (_, agents) =
            self.context.agents.known(&self.cluster.uid).ok_or_else(|| needed(RemovalError::NoPrimary))?;
        let primary_is_deleted = self.has_deleted_claim(&holder.name).await?;
        let needs_answer = wal != UnarchivedWal::Ignored || !is_requested;
        let own = self.observed.pod(pod).filter(|own| needs_answer && own.name != holder.name);
        let own_status = match own {
            Some(own) => ask(&agents, own.address(self.cluster), &own.uid).await.ok(),
            None => None,
        };
        let status = ask(&agents, holder.address(self.cluster), &holder.uid).await.map_err(KeepError::Silent)?;
        let registers = RegisterClient::new(self.context.client.clone(), &self.cluster.namespace);
        let stored = registers.read(&self.cluster.name).await?.ok_or_else(|| needed(RemovalError::NoPrimary))?;
        let of_holder = (holder.name.as_str(), PodView { uid: &holder.uid, status: Some(&status) });
        let of_own = own.map(|own| (pod, PodView { uid: &own.uid, status: own_status.as_deref() }));
        let view =
            ClusterView { register: &stored.view.register, pods: of_own.into_iter().chain([of_holder]).collect() };
        decide_volume_removal(&VolumeRemoval { view: &view, pod, primary_is_deleted, wal, is_requested })
            .map_err(needed)
    }

    async fn has_deleted_claim(&self, pod: &str) -> Result<bool, KeepError> {
        for kind in VolumeKind::ALL {
            let claim: Option<PersistentVolumeClaim> =
                self.context.client.get(&self.cluster.namespace, &kind.name_claim(pod)).await.map_err(Box::new)?;
            if claim.as_ref().and_then(DeletedClaim::of).is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
