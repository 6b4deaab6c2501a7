//! Errors of a mirror run. Each says in which of the two stores it happened.

use crate::{prune::PruneError, recovery_plan::ProofError, restore::RestoreError, store::StoreError, wal::OwnerError};

/// Why a run ended early.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    #[error("in the first store (spec.backup.objectStore)")]
    Source(#[source] Box<StepError>),
    #[error("in the mirror (spec.backup.mirror.objectStore)")]
    Target(#[source] Box<StepError>),
    /// The first store has no `owner.json`.
    #[error("nothing has been archived to {0} yet, or it was emptied; the mirror stays as it is")]
    NoArchive(String),
    #[error(
        "the mirror is the first store under another address, so nothing was deleted: set another bucket or prefix in \
         spec.backup.mirror.objectStore"
    )]
    SameStore,
    #[error(
        "the mirror's {0} differs from that of the first store, so the two hold different histories: set another prefix in \
         spec.backup.mirror.objectStore"
    )]
    OtherHistory(String),
}

impl MirrorError {
    pub(super) fn is_mirror_full(&self) -> bool {
        matches!(self, Self::Target(step) if matches!(&**step, StepError::Store(error) if error.is_full()))
    }
}

/// What failed in one of the stores.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Owner(#[from] OwnerError),
    #[error(transparent)]
    Inventory(#[from] ProofError),
    #[error(transparent)]
    Lock(#[from] RestoreError),
    #[error(transparent)]
    Prune(#[from] PruneError),
    #[error("failed to write JSON")]
    Render(#[from] serde_json::Error),
}

pub(super) fn in_source(error: impl Into<StepError>) -> MirrorError {
    MirrorError::Source(Box::new(error.into()))
}

pub(super) fn in_target(error: impl Into<StepError>) -> MirrorError {
    MirrorError::Target(Box::new(error.into()))
}
