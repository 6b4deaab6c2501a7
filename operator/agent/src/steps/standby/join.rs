//! After the promotion, each other follower becomes a replica of the new primary. It keeps its data if that is proven to lie on the primary's
//! history. Otherwise the data is moved aside, and the next step makes a copy.

use pgherd_core::{agent_api::FollowerStage, cluster::register::Register, postgres::timeline::TimelineId};

use super::{
    follow::{note_progress, stop_server},
    histories::remove_histories_above,
    own_end::{LastWal, observe_last_wal},
    record::Followed,
    show_kept,
};
use crate::{
    base::layout::slot_name,
    postgres::branch::{Standing, compare_bytes, decide_standing},
    state::{agent::Agent, error::StepError},
    steps::upstream::{locate, meet},
    volume::{
        followed::{keep_for_good, remove_incoming, supersede},
        local_state::LocalState,
        marker::{Purpose, mark_because},
    },
};

/// How the follower's last WAL compares with the primary's.
enum Comparison {
    /// The primary has the same WAL. The follower's data ends on this timeline.
    Same(TimelineId),
    /// The follower has WAL that the primary lacks.
    Different,
    /// The WAL could not be compared.
    Unknown,
}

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
    let comparison = match last.filter(|_| followed.stage == FollowerStage::Following) {
        None => Comparison::Unknown,
        Some(LastWal { end, .. }) => {
            let postgres = agent.server.postgres.as_ref();
            let same = compare_bytes(postgres, &end, session.as_ref(), &theirs.history, end.known_to).await?;
            // The primary's own timeline has begun only now, so data with that number has it from the source.
            let is_on_history = end.history.timeline < theirs.history.timeline
                && decide_standing(&end, &theirs.history, theirs.lsn, false) == Standing::OnHistory;
            match (is_on_history, same) {
                (true, Some(true)) => Comparison::Same(end.history.timeline),
                (true, None) => Comparison::Unknown,
                (false, _) | (true, Some(false)) => Comparison::Different,
            }
        }
    };
    agent.wake.notify_one();
    let why = match comparison {
        Comparison::Same(timeline) => {
            remove_histories_above(&layout.pgdata, timeline)?;
            followed.complete(agent, &LocalState::new((agent.name_member)())).await?;
            // Unlike a fresh copy, this data lacks only the primary's newest WAL, and commits may wait for it.
            agent.server.note_upstream_met();
            show_kept(agent, format!("the standby's data lies on the history of {pod}, so it was kept"));
            return Ok(());
        }
        // The source and its archive may be lost, so this may be the last copy of some commits.
        Comparison::Different => {
            format!("the standby's data had WAL that {pod} lacks, and stays in {}", keep_for_good(layout)?.display())
        }
        Comparison::Unknown => {
            supersede(layout)?;
            format!("the standby's data could not be compared with the WAL of {pod}")
        }
    };
    remove_incoming(layout)?;
    Ok(mark_because(layout, Purpose::Copy, Some(why))?)
}
