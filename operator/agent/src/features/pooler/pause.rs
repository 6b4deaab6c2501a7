//! Lets PgBouncer's clients wait for the next primary. In a switchover, they are served until the old primary is about to stop.

use std::path::PathBuf;

use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{console::run_on_console, primary::Instance};
use crate::base::causes::describe_chain;

/// A pause that has begun, or that waits for the primary's notice.
pub(super) struct Pause {
    /// It is cancelled when the clients are served no longer.
    serving: CancellationToken,
    task: AbortOnDropHandle<()>,
}

impl Pause {
    /// Begins when the `leaving` primary is about to stop, or at once if there is none. PgBouncer waits for whole sessions if it
    /// `pools_sessions`, and the primary must not wait for those.
    pub(super) fn plan(folder: PathBuf, leaving: Option<Instance>, pools_sessions: bool) -> Self {
        let serving = CancellationToken::new();
        let token = serving.clone();
        let task = tokio::spawn(async move {
            let notice = async { leaving?.await_stop().await };
            let mut holds_stop = token.run_until_cancelled(notice).await;
            token.cancel();
            if pools_sessions {
                holds_stop = None;
            }
            tracing::info!("clients wait for the next primary");
            if let Err(error) = run_on_console(&folder, "PAUSE").await {
                tracing::warn!(error = %describe_chain(&error), "failed to have clients wait");
            }
            drop(holds_stop);
        });
        Self { serving, task: AbortOnDropHandle::new(task) }
    }

    /// The primary has gone without a notice.
    pub(super) fn begin_now(&self) {
        self.serving.cancel();
    }

    /// True if PgBouncer has to be resumed.
    pub(super) fn end(self) -> bool {
        let Self { serving, task } = self;
        drop(task);
        serving.is_cancelled()
    }
}
