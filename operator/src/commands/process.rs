//! What the process of a command is like: it has few threads, so that few stacks and allocator arenas add to its memory, and it ends when
//! it is told to.

use std::{io, time::Duration};

use pgherd_controllers::telemetry::error_chain;
use tokio::{
    runtime::{Builder, Runtime},
    signal::unix::{SignalKind, signal},
};
use tokio_util::sync::CancellationToken;

/// Threads that wait for the network and copy; compression runs on threads of its own.
const WORKER_THREADS: usize = 2;
/// Compression, decompression and file access at the same time.
const BLOCKING_THREADS: usize = 8;

/// The runtime of a backup, a restore or a verification that has the process to itself.
///
/// # Errors
/// When no thread can be made.
pub fn build_runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .max_blocking_threads(BLOCKING_THREADS)
        // What is not optimised needs more than two MiB; what is not used costs nothing.
        .thread_stack_size(8 << 20)
        .thread_keep_alive(Duration::from_secs(60))
        .enable_all()
        .build()
}

/// SIGTERM and SIGINT end the work. Uploads of a backup are aborted, and nothing of it stays visible.
pub(crate) fn cancel_on_signal(cancel: &CancellationToken) {
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        match signal(kind) {
            Ok(mut signals) => {
                let cancel = cancel.clone();
                tokio::spawn(async move {
                    if signals.recv().await.is_some() {
                        tracing::warn!("told to stop; cancelling the work");
                        cancel.cancel();
                    }
                });
            }
            Err(error) => tracing::warn!(error = error_chain(&error), "cannot listen for signals"),
        }
    }
}
