//! Work on files, away from the threads that everything else runs on: a disk may take its time.

use std::{fs, io, path::Path};

use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::{JoinError, spawn_blocking},
};

/// Runs it on a thread of its own. Where the runtime has one thread alone, as in a test, it is done at once: threads end in an order of their
/// own, and a run would not repeat itself.
///
/// # Errors
/// [`JoinError`] when the work panicked or the runtime ends.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return Ok(work());
    }
    spawn_blocking(work).await
}

/// Removes a file that an earlier process may have left.
///
/// # Errors
/// If it is there and stays.
pub fn remove_stale(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
