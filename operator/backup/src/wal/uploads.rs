//! Archives the segments that PostgreSQL has marked as ready, before it asks for them one by one.

use std::{
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

use pgherd_core::backup::record::ClusterLocation;

use super::{Destination, PushOutcome, Uploader, WalError, ahead::Ahead};

/// An upload counts only for the place to which it went, and for the run of PostgreSQL in which it began. After a promotion that
/// came to nothing, another file may have the same name.
type Begun = Ahead<(ClusterLocation, u64), Result<PushOutcome, WalError>>;

/// The uploads that were begun ahead.
#[derive(Debug, Default)]
pub struct Uploads(Mutex<Begun>);

impl Uploads {
    /// Whether this file and most of a window are under way. The window is then not filled up yet, because each filling reads a
    /// folder that may be long, and may cost a request.
    #[must_use]
    pub fn is_well_ahead(&self, uploader: &Uploader, run: u64, name: &str) -> bool {
        let begun = self.lock_for(uploader, run);
        begun.has(name) && begun.count() > uploader.width() * 3 / 4 + 1
    }

    /// Begins with the first of the `ready` segments of `pg_wal`, and forgets uploads of other files.
    pub fn fill(&self, uploader: &Uploader, run: u64, pg_wal: &Path, ready: impl Iterator<Item = String>) {
        // The first one is what PostgreSQL asks for now.
        let names: Vec<String> = ready.take(uploader.window.files + 1).collect();
        self.lock_for(uploader, run).go_on_with(&names, uploader.width() + 1, |name| {
            let (uploader, file) = (uploader.clone(), pg_wal.join(&name));
            async move { Box::pin(uploader.push(&Destination::Archive, &file, &name)).await }
        });
    }

    /// Archives one file, or waits for its upload if that was begun.
    ///
    /// # Errors
    /// As [`Uploader::push`].
    pub async fn push(&self, uploader: &Uploader, run: u64, file: &Path, name: &str) -> Result<PushOutcome, WalError> {
        let begun = self.lock_for(uploader, run).take(name);
        if let Some(task) = begun {
            // What had failed before PostgreSQL asked for it may work now.
            let is_old = task.is_finished();
            match task.await? {
                Err(_) if is_old => {}
                outcome => return outcome,
            }
        }
        Box::pin(uploader.push(&Destination::Archive, file, name)).await
    }

    /// Ends all uploads.
    pub fn forget(&self) {
        self.lock().forget();
    }

    fn lock_for(&self, uploader: &Uploader, run: u64) -> MutexGuard<'_, Begun> {
        let mut begun = self.lock();
        begun.turn_to((uploader.location.clone(), run));
        begun
    }

    fn lock(&self) -> MutexGuard<'_, Begun> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
