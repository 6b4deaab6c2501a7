//! Errors of the Backup controller. What a user can do something about is a condition, not an error.

use crate::{control_loop::ReconcileFailure, job::create::JobError};

/// A step that failed; the reconciliation is repeated.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The Backup lacks what the API server always gives: a namespace or a UID.
    #[error("the Backup has no {0}")]
    Incomplete(&'static str),
    /// Other Backups of the cluster could not be listed.
    #[error("failed to list Backups")]
    ListBackups(#[source] kube::Error),
    /// The Jobs of the Backup could not be listed.
    #[error("failed to list Jobs")]
    ListJobs(#[source] kube::Error),
    /// A Secret's metadata or the operator's identity could not be read.
    #[error("failed to read the Secret {name}")]
    ReadSecret {
        name: String,
        #[source]
        source: kube::Error,
    },
    #[error(transparent)]
    Job(#[from] JobError),
    /// The Job of an attempt that has stalled could not be deleted.
    #[error("failed to delete the Job of a stalled attempt")]
    DeleteJob(#[source] kube::Error),
    /// The status could not be patched; a conflict means that the Backup has changed since it was read.
    #[error("failed to patch the status of the Backup")]
    PatchStatus(#[source] kube::Error),
}

impl ReconcileFailure for BackupError {
    fn stage(&self) -> &'static str {
        match self {
            Self::Incomplete(_) | Self::ListBackups(_) | Self::ListJobs(_) | Self::ReadSecret { .. } => "observe",
            Self::Job(error) => error.stage(),
            Self::DeleteJob(_) => "apply",
            Self::PatchStatus(_) => "status",
        }
    }

    fn is_conflict(&self) -> bool {
        matches!(self, Self::PatchStatus(kube::Error::Api(status)) if status.is_conflict())
    }
}
