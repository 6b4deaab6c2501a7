//! Lets PgBouncer's clients wait for the next server. In a switchover, they are served until the old primary is about to stop.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{console::run_on_console, primary::Instance};
use crate::base::causes::describe_chain;

/// How the clients came to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// They are still served, so PgBouncer need not be resumed.
    NotYet,
    /// The primary has said that it is about to stop.
    Announced,
    Sudden,
}

/// A pause that has begun, or that waits for the primary's notice.
pub(super) struct Pause {
    /// It is cancelled when the clients are served no longer.
    serving: CancellationToken,
    is_announced: Arc<AtomicBool>,
    task: AbortOnDropHandle<()>,
}

impl Pause {
    /// Begins when the `leaving` primary is about to stop, or at once if there is none. PgBouncer waits for whole sessions if it
    /// `pools_sessions`, and the primary must not wait for those.
    pub(super) fn plan(folder: PathBuf, leaving: Option<Instance>, pools_sessions: bool) -> Self {
        let serving = CancellationToken::new();
        let is_announced = Arc::new(AtomicBool::new(false));
        let (token, has_notice) = (serving.clone(), Arc::clone(&is_announced));
        let task = tokio::spawn(async move {
            let notice = async { leaving?.await_stop().await };
            let mut holds_stop = token.run_until_cancelled(notice).await;
            has_notice.store(matches!(holds_stop, Some(Some(_))), Ordering::SeqCst);
            token.cancel();
            if pools_sessions {
                holds_stop = None;
            }
            tracing::info!("clients wait for the next server");
            if let Err(error) = run_on_console(&folder, "PAUSE").await {
                tracing::warn!(error = %describe_chain(&error), "failed to have clients wait");
            }
            drop(holds_stop);
        });
        Self { serving, is_announced, task: AbortOnDropHandle::new(task) }
    }

    /// The primary has gone without a notice.
    pub(super) fn begin_now(&self) {
        self.serving.cancel();
    }

    pub(super) fn end(self) -> Stop {
        let Self { serving, is_announced, task } = self;
        drop(task);
        match (serving.is_cancelled(), is_announced.load(Ordering::SeqCst)) {
            (false, _) => Stop::NotYet,
            (true, true) => Stop::Announced,
            (true, false) => Stop::Sudden,
        }
    }
}
