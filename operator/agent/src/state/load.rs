//! The part of the history of the load that is in memory. [`crate::observe::load`] fills it and saves it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use pgherd_core::load::history::{Recorder, Saving};
use tokio::sync::{Notify, watch};

#[derive(Debug, Default)]
pub struct LoadState {
    recorder: Mutex<Recorder>,
    /// How the last attempt to save has ended.
    pub saving: watch::Sender<Saving>,
    /// Held while the files are changed.
    pub files: tokio::sync::Mutex<()>,
    /// A sample has found an active session.
    pub busy: Notify,
}

impl LoadState {
    pub fn recorder(&self) -> MutexGuard<'_, Recorder> {
        self.recorder.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
