//! Errors of the BackupSchedule controller. What a user can do something about is a condition, not an error.

use crate::{control_loop::ReconcileFailure, maintenance::MaintenanceError};

/// A step that failed; the reconciliation is repeated.
#[derive(Debug, thiserror::Error)]
pub enum ScheduleControllerError {
    /// The BackupSchedule lacks what the API server always gives.
    #[error("the BackupSchedule has no {0}")]
    Incomplete(&'static str),
    /// The Backup of a run could not be created.
    #[error("failed to create the Backup {name}")]
    CreateBackup {
        name: String,
        #[source]
        source: kube::Error,
    },
    #[error(transparent)]
    Maintenance(#[from] MaintenanceError),
    /// The status could not be patched.
    #[error("failed to patch the status of the BackupSchedule")]
    PatchStatus(#[source] kube::Error),
}

impl ReconcileFailure for ScheduleControllerError {
    fn stage(&self) -> &'static str {
        match self {
            Self::Incomplete(_) => "observe",
            Self::CreateBackup { .. } => "apply",
            Self::Maintenance(error) => error.stage(),
            Self::PatchStatus(_) => "status",
        }
    }

    fn is_conflict(&self) -> bool {
        matches!(self, Self::PatchStatus(kube::Error::Api(status)) if status.is_conflict())
    }
}
