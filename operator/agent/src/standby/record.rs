//! `pgherd.followed.json` in PGDATA: what followed data knows of itself. It counts only under the building marker
//! of [`Purpose::Follow`](crate::steps::data_dir::Purpose::Follow).

use std::{fs, io, path::Path};

use pgherd_core::{
    agent_api::{FollowerStage, Reached, VolumeContent},
    postgres::{handover_token::HandoverToken, timeline::TimelineHistory},
};
use serde::{Deserialize, Serialize};

use super::volume::remove_incoming;
use crate::{
    agent::Agent,
    error::StepError,
    file_work::remove_stale,
    local_state::{LocalState, write_durably},
    postgres::differences::KEPT_SOURCE_FILES,
    steps::data_dir,
};

const FILE_NAME: &str = "pgherd.followed.json";

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Followed {
    pub system_id: String,
    /// The id of the backup that it was made from; None if the volume had the data before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// `Following` or `Promoting`.
    pub stage: FollowerStage,
    /// The history along which WAL is fetched.
    pub history: TimelineHistory,
    /// The furthest that it has replayed. pg_wal has all that PostgreSQL needs to get there again.
    pub reached: Reached,
    /// The token that was found to be the end of the source's archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<HandoverToken>,
}

impl Followed {
    /// None if the data directory has no such file.
    pub fn read(pgdata: &Path) -> Result<Option<Self>, StepError> {
        let path = pgdata.join(FILE_NAME);
        match fs::read(&path).and_then(|text| Ok(serde_json::from_slice(&text)?)) {
            Ok(followed) => Ok(Some(followed)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(StepError::Files { action: "read", path, source }),
        }
    }

    /// For a step that was decided on followed data.
    pub(super) fn of(agent: &Agent) -> Result<Self, StepError> {
        Self::read(&agent.layout.pgdata)?.ok_or_else(|| StepError::NotYet("the standby's data is gone".to_owned()))
    }

    pub(super) fn write(&self, pgdata: &Path) -> Result<(), StepError> {
        let path = pgdata.join(FILE_NAME);
        let written =
            serde_json::to_vec_pretty(self).map_err(io::Error::from).and_then(|text| write_durably(&path, &text));
        written.map_err(|source| StepError::Files { action: "write", path, source })
    }

    /// Makes the data a member. No server may run.
    pub(super) fn complete(&self, agent: &Agent, local: &LocalState) -> Result<(), StepError> {
        // With the source's timeline in the status, the new primary would claim its archive in the name of the source.
        agent.board.update(|status| status.history = None);
        data_dir::complete(agent, local, &self.system_id)?;
        agent.archive.hold_backup(None);
        for path in [FILE_NAME, KEPT_SOURCE_FILES].map(|name| agent.layout.pgdata.join(name)) {
            remove_stale(&path).map_err(|source| StepError::Files { action: "remove", path, source })?;
        }
        remove_incoming(&agent.layout)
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
