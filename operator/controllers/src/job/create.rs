//! Makes Jobs. Two reconciles that mean the same run give its Job the same name, and so it is made once.

use k8s_openapi::{api::batch::v1::Job, apimachinery::pkg::apis::meta::v1::OwnerReference};
use kube::{ResourceExt, api::PostParams};
use pgherd_crds::names::keys;

use crate::{
    context::Context,
    kubernetes::owner::is_controlled_by,
    pod::{files::Collision, ids::fit_job},
};

/// Why a Job could not be made or looked at.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    #[error("failed to render the configuration of the Job {name}")]
    RenderConfig {
        name: String,
        #[source]
        source: serde_json::Error,
    },
    #[error("failed to build the pod of a Job")]
    Files(#[from] Collision),
    #[error("failed to create the Job {name}")]
    Create {
        name: String,
        #[source]
        source: kube::Error,
    },
    #[error("failed to list the pods of the Job {name}")]
    ListPods {
        name: String,
        #[source]
        source: kube::Error,
    },
}

impl JobError {
    /// The stage that failed, for metrics.
    #[must_use]
    pub fn stage(&self) -> &'static str {
        match self {
            Self::RenderConfig { .. } | Self::Files(_) => "build",
            Self::Create { .. } => "apply",
            Self::ListPods { .. } => "observe",
        }
    }

    /// The namespace is being deleted: no Job can be made in it any more.
    #[must_use]
    pub fn is_namespace_terminating(&self) -> bool {
        let Self::Create { source: kube::Error::Api(status), .. } = self else { return false };
        status.is_forbidden() && status.message.contains("being terminated")
    }
}

/// Creates the Job; one of this name and this owner that exists already is the same. False if the name is taken by somebody else's.
pub async fn create_job(context: &Context, job: &Job) -> Result<bool, JobError> {
    let name = job.name_any();
    let failed = |source| JobError::Create { name: name.clone(), source };
    let cluster = job.labels().get(keys::CLUSTER).zip(job.namespace());
    let cluster = cluster.and_then(|(name, namespace)| context.stores.clusters.get(&namespace, name));
    let is_assigned = context.settings.assigned_ids && cluster.is_none_or(|cluster| cluster.spec.run_as.is_none());
    match context.client.create(&fit_job(job, is_assigned), &PostParams::default()).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.is_already_exists() => {
            let there = context
                .client
                .get_metadata::<Job>(&job.namespace().unwrap_or_default(), &name)
                .await
                .map_err(failed)?;
            let is_its =
                |owner: &OwnerReference| there.as_ref().is_some_and(|there| is_controlled_by(there, &owner.uid));
            Ok(job.owner_references().iter().any(is_its))
        }
        Err(error) => Err(failed(error)),
    }
}
