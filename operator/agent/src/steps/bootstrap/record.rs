//! `pgherd.recovery.json` on the volume: how a copy was recovered. The operator may ask only after this agent has ended, and it never
//! deletes a copy with `keepFor` without this report. The file is outside the data directory, so no backup or replica inherits it.

use pgherd_core::{agent_api::SourceReport, cluster::register::MemberId, postgres::timeline::TimelineId};
use serde::{Deserialize, Serialize};

use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, error::StepError},
    volume::{
        local_state::LocalState,
        stored::{Stored, write_record},
    },
};

const FILE_NAME: &str = "pgherd.recovery.json";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    /// A later PostgresCluster on this volume has recovered nothing.
    cluster_uid: String,
    /// A later data directory on this volume was made in another way.
    member: MemberId,
    report: SourceReport,
    /// The timeline that began where the recovery ended.
    timeline: TimelineId,
}

/// Must be called before the data directory is marked as complete.
pub(super) fn record_recovery(
    agent: &Agent,
    member: &MemberId,
    report: &SourceReport,
    timeline: TimelineId,
) -> Result<(), StepError> {
    let record =
        Record { cluster_uid: agent.config().uid.clone(), member: member.clone(), report: report.clone(), timeline };
    Ok(write_record(&agent.layout.volume.join(FILE_NAME), &record)?)
}

/// Shows the report that an earlier agent has left. The database can serve without it.
pub(crate) fn show_recovery(agent: &Agent) {
    match read_record(agent) {
        Ok(record) => agent.board.update(|status| {
            (status.source, status.first_timeline) = record.map(|it| (it.report, it.timeline)).unzip()
        }),
        Err(error) => tracing::warn!(error = %describe_chain(&error), "failed to read how this copy was recovered"),
    }
}

fn read_record(agent: &Agent) -> Result<Option<Record>, StepError> {
    let path = agent.layout.volume.join(FILE_NAME);
    let Some(record) = Stored::<Record>::read(&path).into_result()? else { return Ok(None) };
    let is_same_data = LocalState::read(&agent.layout.pgdata)?.is_some_and(|local| local.member == record.member);
    Ok((is_same_data && record.cluster_uid == agent.config().uid).then_some(record))
}
