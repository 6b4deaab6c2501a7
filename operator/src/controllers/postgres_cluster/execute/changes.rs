//! Hands a step of a planned change to the code that carries it out.

use super::{ExecuteError, Round};
use crate::controllers::postgres_cluster::decide::{Memory, changes::PlannedAction};

impl Round<'_> {
    pub(super) async fn carry_out(&mut self, action: &PlannedAction, memory: &mut Memory) -> Result<(), ExecuteError> {
        match action {
            PlannedAction::HandOver(step) => self.hand_over(step, memory).await?,
            PlannedAction::Rebuild(request) => self.rebuild_instance(request).await,
            PlannedAction::Restart(restart) => self.restart_pod(restart).await,
            PlannedAction::ReplaceStatefulSet { uid } => self.replace_stateful_set(uid).await,
            PlannedAction::Resize(resize) => self.resize_pod(resize, &mut memory.changes.rollout).await,
            PlannedAction::Check(check) => self.check(check, &mut memory.changes).await,
            PlannedAction::BackUp { name } => self.back_up(name).await?,
        }
        Ok(())
    }
}
