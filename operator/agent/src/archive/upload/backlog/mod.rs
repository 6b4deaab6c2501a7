//! The WAL that this volume owes the object store, apart from what the archiver of a running primary takes. A standby never archives, so
//! a primary that goes leaves such WAL behind, and its successor may hold the only copy of it. An instance may even be unable to start
//! because this very WAL fills its volume.
//!
//! One loop looks after all of it, and [`pgherd_core::backup::owed`] decides on each segment.

mod full_volume;
mod segments;

use std::{ops::Range, sync::Arc, time::Duration};

use pgherd_core::{
    backup::branches::ALL_WAL,
    cluster::register::Register,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use tokio::time::{Instant, sleep, timeout};

use self::segments::BacklogIteration;
use super::{last_wal, retained_wal, writer::Author};
use crate::{
    archive::divergent::look_after_tails,
    base::{causes::describe_chain, file_work},
    postgres::upstream::UpstreamState,
    state::agent::Agent,
    volume::{local_state::LocalState, wal_dir::read_segment_bytes},
};

const EVERY: Duration = Duration::from_secs(2);
const AFTER_FAILURE: Duration = Duration::from_secs(8);
/// An instance gets this time to stream again, before it uploads by what it last heard of the primary.
const STRANDED_AFTER: Duration = Duration::from_secs(15);

/// Never ends. It changes files on the volume, so it needs the volume's lock.
pub async fn keep_settling(agent: Arc<Agent>) {
    let (mut served_at, mut complete) = (Instant::now(), None);
    loop {
        let of_tails = Box::pin(look_after_tails(&agent)).await;
        let outcome = Box::pin(settle(&agent, &mut served_at, &mut complete)).await.and(of_tails);
        let outcome = outcome.and(Box::pin(last_wal::upload_all(&agent)).await.map_err(|refusal| refusal.text));
        if let Err(error) = &outcome {
            warn_of(error);
        }
        sleep(if outcome.is_ok() { EVERY } else { AFTER_FAILURE }).await;
    }
}

/// `complete` is the timeline for which this primary has uploaded all that it holds from before its promotion.
async fn settle(agent: &Agent, served_at: &mut Instant, complete: &mut Option<TimelineId>) -> Result<(), String> {
    let status = agent.board.status();
    let serves = status.is_primary || status.receiver.is_some_and(|receiver| receiver.streaming);
    if serves {
        *served_at = Instant::now();
    } else {
        full_volume::make_room(agent).await?;
    }
    let kept_bytes = read_segment_bytes(&agent.layout.kept_wal()).ok().flatten();
    if agent.config().store.is_none() {
        let Some(bytes) = kept_bytes else { return Ok(()) };
        return BacklogIteration::new(agent, TimelineHistory::root(TimelineId(1)), Lsn::ZERO, bytes).run(agent).await;
    }
    match (status.history.zip(agent.server.sample()), kept_bytes) {
        (Some((history, sample)), _) if status.is_primary && *complete != Some(history.timeline) => {
            let (timeline, begun) = (history.timeline, find_begin(&history));
            BacklogIteration::new(agent, history, begun, sample.segment_bytes)
                .doubting(Lsn::ZERO..begun)
                .run(agent)
                .await?;
            *complete = Some(timeline);
            Ok(())
        }
        (Some((history, sample)), Some(bytes)) if serves => {
            BacklogIteration::new(agent, history, sample.replayed, bytes).run(agent).await
        }
        (_, Some(bytes)) if served_at.elapsed() >= STRANDED_AFTER => bring_kept(agent, bytes).await,
        _ => Ok(()),
    }
}

fn find_begin(history: &TimelineHistory) -> Lsn {
    history.ancestors.last().map_or(Lsn::ZERO, |entry| entry.switch_lsn)
}

/// Uploads the WAL that an instance has kept from an earlier data directory, although its new one does not stream.
async fn bring_kept(agent: &Agent, segment_bytes: u64) -> Result<(), String> {
    // A former primary finds out during its rejoin which of these segments belong to the history.
    let has_rejoined =
        LocalState::read(&agent.layout.pgdata).is_ok_and(|local| !local.is_some_and(|it| it.was_primary));
    let Some(primary) = agent.lease.known().and_then(|it| find_primary(agent, &it)).filter(|_| has_rejoined) else {
        return Ok(());
    };
    let mut iteration = BacklogIteration::new(agent, primary.history.clone(), ALL_WAL, segment_bytes);
    let shared_to = find_begin(&primary.history);
    iteration.author =
        Author::behind(primary.origin.as_deref(), &primary.history, shared_to, agent.layout.kept_wal(), segment_bytes);
    iteration.run(agent).await
}

/// What another instance has said of itself as the primary of the register's term.
fn find_primary(agent: &Agent, register: &Register) -> Option<UpstreamState> {
    let is_other = register.holder.as_ref().is_some_and(|holder| holder.pod != agent.identity.pod);
    agent.server.last_upstream().filter(|primary| is_other && register.timeline == Some(primary.history.timeline))
}

/// Keeps the segments that a standby has received, before it is promoted. The archive may lack them, their primary may be lost, and the
/// first checkpoint would remove all but `wal_keep_size` of them. The server must get a new configuration afterwards, which stops the
/// recycling of files. A failure does not hold up the promotion.
pub async fn keep_received(agent: &Agent) {
    let (Some(history), Some(sample)) = (agent.board.status().history, agent.server.last_sample()) else { return };
    let iteration =
        BacklogIteration::new(agent, history, sample.replayed, sample.segment_bytes).doubting(Lsn::ZERO..ALL_WAL);
    let layout = agent.layout.clone();
    let keep = move || retained_wal::keep_quickly(&layout, &iteration.name_uploads(&layout)?);
    if let Ok(Err(error)) = file_work::run(keep).await {
        tracing::warn!(error = %describe_chain(&error), "failed to keep the received WAL for the archive");
    }
}

/// Uploads what a primary that has stopped owes the archive before `upto`. With `has_received`, that includes what it holds from before
/// its promotion. What has arrived within the time limit stays.
///
/// # Errors
/// Why some of it is not in the archive.
pub async fn archive_remaining_wal(
    agent: &Agent,
    (history, upto): (TimelineHistory, Lsn),
    segment_bytes: u64,
    has_received: bool,
    time_limit: Duration,
) -> Result<(), String> {
    let received = Lsn::ZERO..if has_received { find_begin(&history) } else { Lsn::ZERO };
    let mut iteration = BacklogIteration::new(agent, history, upto, segment_bytes).doubting(received);
    iteration.situation.has_stopped = true;
    run_within(agent, &iteration, time_limit).await
}

/// Uploads what the archive has lost of `history` within these positions, as far as the primary still has it.
pub(in crate::archive) async fn bring_again(
    agent: &Agent,
    history: TimelineHistory,
    lost: Range<Lsn>,
    bytes: u64,
    time_limit: Duration,
) {
    let iteration = BacklogIteration::new(agent, history, lost.end, bytes).doubting(lost);
    run_within(agent, &iteration, time_limit).await.unwrap_or_else(|error| warn_of(&error));
}

async fn run_within(agent: &Agent, iteration: &BacklogIteration, time_limit: Duration) -> Result<(), String> {
    timeout(time_limit, Box::pin(iteration.run(agent)))
        .await
        .map_err(|_| "the object store did not take the WAL in time")?
}

pub fn warn_of(error: &str) {
    tracing::warn!(error, "failed to upload WAL that the object store lacks");
}
