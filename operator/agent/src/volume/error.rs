//! Why work on a volume failed or was refused.

use std::{
    io,
    path::{Path, PathBuf},
};

use pgherd_core::cluster::removal::RemovalError;

use crate::volume::local_state::LocalStateError;

#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    #[error("failed to {action} {path}")]
    Files {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    LocalState(#[from] LocalStateError),
    /// There is no room for a server to start; it is tried again by itself.
    #[error(
        "the volume is full: {free} bytes free, PostgreSQL needs {needed} to start. Set a larger spec.storage.size. \
         If archiving fails, repair that instead, and the instance makes room by itself"
    )]
    Full { free: u64, needed: u64 },
    /// An upgrade holds the lock of the data directories.
    #[error("the container with the next version still works on the data")]
    Busy,
    /// The guard does not let a folder go.
    #[error(transparent)]
    Refused(#[from] RemovalError),
    /// The proof does not hold for this folder.
    #[error("{0} stays, because it is not proven that its content exists elsewhere")]
    Unproven(PathBuf),
}

impl VolumeError {
    pub(super) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Files { action, path, source }
    }
}
