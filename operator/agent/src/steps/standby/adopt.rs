//! A new standby finds a member of an earlier cluster on its volume, as when a former source returns. That data follows the new source if it
//! is proven to lie on the archive's history. Otherwise a copy takes its place, and it stays on the volume until a person deletes it.

use jiff::Timestamp;
use pgherd_backup::{
    recovery_plan::look_at_source,
    store::ObjectStore,
    wal::{self, Event, RecordReader},
};
use pgherd_core::{
    agent_api::{FollowerStage, Phase, Reached},
    backup::record::ClusterLocation,
    cluster::standby::following::ArchiveOutline,
};

use super::{
    copy::{copy_anew, plan},
    describe_other_database,
    finding::name_archived,
    follow::stop_server,
    locate_source,
    own_end::{LastWal, observe_last_wal},
    promoted::refuse_promoted,
    record::Followed,
    show_kept, source_server,
};
use crate::{
    base::causes::describe_chain,
    observe::differences::SourceFiles,
    state::{agent::Agent, error::StepError},
    volume::{
        followed::{finish_move, remove_slots},
        marker::{Purpose, mark},
    },
};

/// What failed, in every error of this step.
const WHAT: &str = "the data on its volume can't be compared with the source yet";

/// The way on if the archive never gets what the comparison needs.
const OR_COPY: &str = "To make a new copy instead, delete this pod and its PersistentVolumeClaims";

/// Makes followed data of the member on the volume, which is of the database `system_id`.
pub async fn adopt(agent: &Agent, system_id: &str) -> Result<(), StepError> {
    stop_server(agent).await;
    if finish_move(&agent.layout)? {
        return Ok(());
    }
    if agent.config().source_server().is_some() {
        return Err(source_server::refuse_member(agent));
    }
    Box::pin(refuse_promoted(agent, system_id)).await?;
    agent.board.set_phase(Phase::Restoring, "comparing the data on its volume with the source's archive");
    let (store, plan) = plan(agent, &locate_source(agent, None)?, None).await?;
    let (store, source) = (store.with_short_timeouts(), plan.location.cluster);
    if source.system_id != system_id {
        let why = describe_other_database(system_id, &source.system_id);
        return Err(StepError::Plan { what: "this instance can't follow the source", why });
    }
    let outline = Box::pin(look_at_source(&store, &source, None)).await.map_err(|error| not_yet(&error))?.outline;
    let control = agent.server.postgres.control().await?;
    // After a crash, pages can be newer than the position in pg_control.
    let is_clean = control.shut_down_as_primary || (control.shut_down && control.lsn > control.checkpoint);
    let difference = match observe_last_wal(agent, &control, None).filter(|_| is_clean) {
        None => "was not shut down cleanly".to_owned(),
        Some(last) => match find_difference(&store, &source, &outline, &last).await? {
            None => return keep(agent, system_id, &last),
            Some(difference) => difference,
        },
    };
    let why = format!("the earlier data on its volume {difference}, and stays there in a folder pgdata.former-TIME");
    agent.board.set_phase(Phase::Restoring, &why);
    Box::pin(copy_anew(agent, system_id, &why, None)).await
}

fn not_yet(error: &(dyn std::error::Error + 'static)) -> StepError {
    StepError::Plan { what: WHAT, why: describe_chain(error) }
}

/// None if the archive has the same history and the same bytes.
async fn find_difference(
    store: &ObjectStore,
    source: &ClusterLocation,
    outline: &ArchiveOutline,
    last: &LastWal,
) -> Result<Option<String>, StepError> {
    let end = &last.end;
    if outline.lacks_history_since(end.history.timeline) {
        let why =
            format!("the source has not archived the history of timeline {}. {OR_COPY}", outline.history.timeline.0);
        return Err(StepError::Plan { what: WHAT, why });
    }
    if let Some(fork) = outline.find_fork(&end.history, end.lsn) {
        return Ok(Some(format!("has WAL after {fork} that the source lacks")));
    }
    if outline.history.timeline < end.history.timeline {
        return Ok(Some(format!("is on timeline {}, which the source lacks", end.history.timeline.0)));
    }
    let number = outline.segment_of(last.start);
    let name = name_archived(outline, number);
    match Box::pin(wal::read(store, source, &name)).await.map_err(|error| not_yet(&error))? {
        Some(segment) => {
            Ok((!segment.starts_with(&last.bytes)).then(|| format!("has other WAL in {name} than the source")))
        }
        None if outline.end() > number => Ok(Some(format!("ends in {name}, which the source's archive does not have"))),
        None => {
            let why = format!("it ends in the WAL segment {name}, and the source has not archived so far. {OR_COPY}");
            Err(StepError::Plan { what: WHAT, why })
        }
    }
}

/// The marker comes last: until then the data is the member that it was.
fn keep(agent: &Agent, system_id: &str, last: &LastWal) -> Result<(), StepError> {
    let (pgdata, end) = (&agent.layout.pgdata, &last.end);
    // Nobody will ever read from these slots again, and they would keep all WAL.
    remove_slots(pgdata)?;
    SourceFiles::keep(pgdata)?;
    let followed = Followed {
        system_id: system_id.to_owned(),
        backup: None,
        stage: FollowerStage::Following,
        history: end.history.clone(),
        reached: Reached { timeline: end.history.timeline, lsn: end.lsn, time: observe_time(agent, last) },
        demotion_token: None,
        shutdown: None,
        discarded_after: None,
    };
    followed.write(pgdata)?;
    mark(&agent.layout, Purpose::Follow)?;
    show_kept(agent, "the earlier data on its volume lies on the source's history, so it was kept".to_owned());
    agent.wake.notify_one();
    Ok(())
}

/// The last time in the data's last segment. Where that has none, nothing is claimed until the next commit arrives.
fn observe_time(agent: &Agent, last: &LastWal) -> Timestamp {
    let (end, mut time) = (&last.end, Timestamp::UNIX_EPOCH);
    let name = wal::segment_name(end.history.timeline, last.start, end.segment_bytes);
    let segment = agent.server.postgres.read_wal(&name, 0, end.segment_bytes).unwrap_or_default();
    RecordReader::default().read(&segment, last.start, |record| {
        let event = Event::parse(record).filter(|_| record.begin < end.lsn);
        time = event.map_or(time, |event| event.time.max(time));
    });
    time
}
