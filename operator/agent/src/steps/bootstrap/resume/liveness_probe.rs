//! Waits for the answer to a newcomer's liveness probe.

use std::time::Duration;

use pgherd_backup::{
    catalog::ClusterFolder,
    store::{PutOutcome, StoreError},
    wal::Owner,
};
use pgherd_core::backup::resume::ResumeBlocker;
use tokio::time::sleep;

use crate::base::causes::describe_chain;

/// The owner counts as lost when it has not answered for so many of its intervals.
const SILENT_INTERVALS: u32 = 5;
const POLLS_PER_INTERVAL: u32 = 3;

/// It counts polls instead of seconds. While the store is down, the owner can't answer, so that time must not count.
pub(super) struct LivenessProbe<'a> {
    folder: &'a ClusterFolder,
    uid: &'a str,
    interval: Duration,
    /// An earlier attempt has taken over already, so there is nobody to wait for.
    is_owner: bool,
    /// The polls in a row that have found the liveness probe without an answer.
    silent_polls: u32,
}

impl<'a> LivenessProbe<'a> {
    pub(super) fn new(folder: &'a ClusterFolder, uid: &'a str, interval: Duration, owner: &Owner) -> Self {
        Self { folder, uid, interval, is_owner: owner.uid.as_deref() == Some(uid), silent_polls: 0 }
    }

    /// Returns only if the owner refuses.
    pub(super) async fn await_refusal(&mut self) -> ResumeBlocker {
        while !self.is_owner {
            if let Err(refusal) = self.poll().await {
                return refusal;
            }
        }
        std::future::pending().await
    }

    /// Returns when the owner counts as lost. Before each poll, `show` gets the time that is left if all polls succeed.
    pub(super) async fn await_silence(&mut self, show: impl Fn(Duration)) -> Result<(), ResumeBlocker> {
        let needed = SILENT_INTERVALS * POLLS_PER_INTERVAL;
        while !self.is_owner && self.silent_polls < needed {
            show(self.interval / POLLS_PER_INTERVAL * (needed - self.silent_polls));
            self.poll().await?;
        }
        Ok(())
    }

    async fn poll(&mut self) -> Result<(), ResumeBlocker> {
        sleep(self.interval / POLLS_PER_INTERVAL).await;
        // The count stays at zero if this poll is given up while the store hangs.
        let before = std::mem::take(&mut self.silent_polls);
        match self.observe().await {
            Ok((_, true)) => return Err(ResumeBlocker::InUse),
            Ok((PutOutcome::Exists, false)) => self.silent_polls = before + 1,
            Ok((PutOutcome::Created, false)) => {
                tracing::warn!("the liveness probe was deleted, so the wait for an answer begins again")
            }
            Err(error) => {
                tracing::warn!(error = describe_chain(&error), "the wait for the former cluster begins again")
            }
        }
        Ok(())
    }

    /// Whether the liveness probe was still there, and whether it has been refused.
    async fn observe(&self) -> Result<(PutOutcome, bool), StoreError> {
        Ok((self.folder.send_liveness_probe(self.uid).await?, self.folder.is_refused(self.uid).await?))
    }
}
