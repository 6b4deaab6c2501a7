//! The log and the threads that each of the agent's programs begins with.

use std::time::Duration;

use tokio::runtime::Runtime;

/// Idle threads take the agent's frequent file operations in turns. With tokio's ten seconds, none would ever end after a burst.
const IDLE_THREAD_TIMEOUT: Duration = Duration::from_secs(1);

/// JSON on stdout, from `info` on where RUST_LOG says nothing else.
pub(crate) fn start_log() {
    let format = tracing_subscriber::fmt().json().with_writer(std::io::stdout);
    let filter =
        tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "info,kube=warn,hyper=warn".into());
    let _ = format.with_env_filter(filter).try_init();
}

pub(crate) fn build_runtime() -> std::io::Result<Runtime> {
    // Without the optimiser, futures need deeper stacks. Only the part in use takes memory.
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_stack_size(8 << 20)
        .thread_keep_alive(IDLE_THREAD_TIMEOUT)
        .enable_all()
        .build()
}
