//! Hands a step of a planned change to the code that carries it out.

use std::sync::Arc;

use super::{ExecuteError, Execution};
use crate::{
    postgres_cluster::decide::{Memory, changes::PlannedAction},
    telemetry::error_chain,
};

impl Execution<'_> {
    pub(super) async fn carry_out(&mut self, action: &PlannedAction, memory: &mut Memory) -> Result<(), ExecuteError> {
        match action {
            PlannedAction::HandOver(step) => self.hand_over(step, memory).await?,
            PlannedAction::Rebuild(request) => self.rebuild_instance(request).await,
            PlannedAction::Restart(restart) => self.restart_pod(restart).await,
            PlannedAction::RestartInPlace(change) => self.change_restart(change).await?,
            PlannedAction::ReplaceStatefulSet { uid } => self.replace_stateful_set(uid).await,
            PlannedAction::Resize(resize) => self.resize_pod(resize, &mut memory.changes.rollout).await,
            PlannedAction::Check(check) => self.check(check, &mut memory.changes).await,
            PlannedAction::ArchiveNow => self.archive_now(),
            PlannedAction::BackUp { name } => self.back_up(name).await?,
        }
        Ok(())
    }

    /// The reconcile does not wait for the answer: the primary's status shows how far the archive is.
    fn archive_now(&self) {
        let Some(primary) = self.observed.holder_pod().and_then(|pod| pod.address(self.cluster)) else { return };
        let agents = Arc::clone(&self.agents);
        drop(tokio::spawn(async move {
            if let Err(error) = agents.archive_barrier(&primary).await {
                tracing::warn!(error = error_chain(&error), "failed to have the primary archive its WAL");
            }
        }));
    }
}
