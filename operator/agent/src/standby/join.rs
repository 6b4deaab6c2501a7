//! After the promotion, each other follower becomes a replica of the new primary. It keeps its data if that is proven to lie on the primary's
//! history. Otherwise the data is moved aside, and the next step makes a copy.

use pgherd_core::{
    agent_api::{FollowerStage, SourceReport},
    cluster::register::Register,
};

use super::{
    follow::{note_progress, stop_server},
    histories::remove_histories_above,
    own_end::observe_last_wal,
    record::Followed,
    volume::{keep_for_good, remove_incoming, supersede},
};
use crate::{
    agent::Agent,
    error::StepError,
    layout::slot_name,
    local_state::LocalState,
    steps::{
        branch::{Standing, compare_bytes, decide_standing},
        data_dir::{self, Purpose},
        upstream::{locate, meet},
    },
};

/// Joins `pod`, the primary.
pub async fn join(agent: &Agent, register: &Register, pod: &str) -> Result<(), StepError> {
    let (mut followed, layout) = (Followed::of(agent)?, &agent.layout);
    let (session, theirs) = meet(agent, register, &locate(agent, pod)).await?;
    session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
    if let Some(sample) = agent.server.sample() {
        note_progress(agent, &mut followed, &sample)?;
    }
    stop_server(agent).await;
    let control = agent.server.postgres.control().await?;
    let last = observe_last_wal(agent, &control, Some((followed.reached.timeline, followed.reached.lsn)));
    let last = last.filter(|_| followed.stage == FollowerStage::Following);
    let judged = match &last {
        Some(last) => {
            let (postgres, end) = (agent.server.postgres.as_ref(), &last.end);
            let same = compare_bytes(postgres, end, session.as_ref(), &theirs.history, end.known_to).await?;
            // The primary's own timeline has begun only now, so data with that number has it from the source.
            let has_own_number = end.history.timeline >= theirs.history.timeline;
            Some((
                !has_own_number && decide_standing(end, &theirs.history, theirs.lsn, false) == Standing::OnHistory,
                same,
            ))
        }
        None => None,
    };
    agent.wake.notify_one();
    let why = match judged.zip(last) {
        Some(((true, Some(true)), last)) => {
            remove_histories_above(&layout.pgdata, last.end.history.timeline)?;
            followed.complete(agent, &LocalState::new((agent.name_member)()))?;
            let reason = format!("the standby's data lies on the history of {pod}, so it was kept");
            let report = SourceReport { source: "standby".to_owned(), reason, ..SourceReport::default() };
            agent.board.update(|status| status.source = Some(report));
            return Ok(());
        }
        // The source and its archive may be lost, so this may be the last copy of some commits.
        Some(((false, _) | (_, Some(false)), _)) => {
            format!("the standby's data had WAL that {pod} lacks, and stays in {}", keep_for_good(layout)?.display())
        }
        Some(((true, None), _)) | None => {
            supersede(layout)?;
            format!("the standby's data could not be compared with the WAL of {pod}")
        }
    };
    remove_incoming(layout)?;
    data_dir::mark_because(layout, Purpose::Copy, Some(why))
}
