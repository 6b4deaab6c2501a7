//! What the steps do with the record of followed data: they read it, show it, and end it when the data becomes a member.

use pgherd_core::agent_api::VolumeContent;

pub(super) use crate::volume::followed::Followed;
use crate::{
    base::file_work::remove_stale,
    observe::differences::KEPT_SOURCE_FILES,
    state::{agent::Agent, error::StepError},
    steps::data_dir,
    volume::{
        followed::{FILE_NAME, remove_incoming},
        local_state::LocalState,
    },
};

impl Followed {
    /// For a step that was decided on followed data.
    pub(super) fn of(agent: &Agent) -> Result<Self, StepError> {
        Self::read(&agent.layout.pgdata)?.ok_or_else(|| StepError::NotYet("the standby's data is gone".to_owned()))
    }

    /// Makes the data a member. No server may run.
    pub(super) async fn complete(&self, agent: &Agent, local: &LocalState) -> Result<(), StepError> {
        // With the source's timeline in the status, the new primary would claim its archive in the name of the source.
        agent.board.update(|status| status.history = None);
        data_dir::complete(agent, local, &self.system_id).await?;
        agent.archive.hold_backup(None);
        for path in [FILE_NAME, KEPT_SOURCE_FILES].map(|name| agent.layout.pgdata.join(name)) {
            remove_stale(&path).map_err(|source| StepError::Files { action: "remove", path, source })?;
        }
        Ok(remove_incoming(&agent.layout)?)
    }

    /// Shows it in the status. Followed data is no member.
    pub fn show(&self, agent: &Agent) {
        agent.board.update(|status| {
            (status.member, status.has_no_data) = (None, false);
            status.content = Some(VolumeContent::Data);
            (status.term, status.sealed_term) = Default::default();
            status.system_id = Some(self.system_id.clone());
            let follower = status.follower.get_or_insert_default();
            (follower.stage, follower.reached) = (self.stage, Some(self.reached));
        });
    }
}
