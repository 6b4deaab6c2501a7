//! Gives a sealed member the commits that only the archive has (I15, I20). The agent puts the segments into pg_wal itself, and only while it
//! answers a request for a seal. A `restore_command` could go on after the report, and bring WAL that the election has not counted.

use async_trait::async_trait;
use pgherd_backup::wal::{self, PAGE_BYTES, segment_name};
use pgherd_core::{
    agent_api::{ArchiveFinding, SealReport},
    cluster::catch_up::{Goal, decide_catch_up},
    postgres::{content::Content, lsn::Lsn},
};
use tokio::time::{Instant, timeout_at};

use super::data_dir::read_local;
use crate::{
    archive::{
        fetch::{
            before_promotion::{Intake, NewerWal, NewerWalError, Segment},
            stale_data_check::look_beyond,
        },
        store_access::own_location,
        upload::retained_wal,
    },
    base::causes::describe_chain,
    postgres::probe::Sample,
    state::{
        agent::{Agent, ArchiveReader},
        archive::intake::ArchiveRemainder,
        error::StepError,
    },
    steps::standby::histories::place_histories,
    volume::{
        local_state::{LocalState, write_durably},
        validate_room,
    },
};

/// After so many bytes of WAL the replay is awaited, so that the download does not fill the volume.
const BATCH_BYTES: u64 = 256 << 20;
/// A replay that has made progress is given up after so many errors of the store in a row.
const MAX_FAILURES: u32 = 3;

#[derive(Debug, thiserror::Error)]
pub(super) enum CatchUpError {
    #[error(transparent)]
    Archive(#[from] NewerWalError),
    #[error(transparent)]
    Volume(#[from] StepError),
}

/// The cluster's own archive in its object store.
#[derive(Debug)]
pub struct OwnArchive;

#[async_trait]
impl ArchiveReader for OwnArchive {
    async fn look(&self, agent: &Agent, own: &Content, segment_bytes: u64) -> ArchiveFinding {
        look_beyond(agent, own, segment_bytes).await
    }

    /// A failover must go on without the archive, so an error only ends the catching up.
    async fn fetch(
        &self,
        agent: &Agent,
        own: &SealReport,
        sample: &Sample,
        is_asked: bool,
        deadline: Instant,
    ) -> ArchiveRemainder {
        let mut intake = agent.archive.intake.lock().await;
        let rest = match Box::pin(try_batch(agent, &mut intake, own, sample, is_asked, deadline)).await {
            Ok(ArchiveRemainder::More) => return ArchiveRemainder::More,
            Ok(rest) => rest,
            Err(error) => note_failure(&mut intake, &error),
        };
        intake.source = None;
        rest
    }
}

fn note_failure(intake: &mut Intake, error: &CatchUpError) -> ArchiveRemainder {
    tracing::warn!(error = %describe_chain(error), "failed to take newer WAL from the archive");
    intake.timed_out_at = matches!(error, CatchUpError::Archive(NewerWalError::Timeout(_))).then(Instant::now);
    intake.failures = intake.failures.saturating_add(1);
    let may_pass = matches!(error, CatchUpError::Archive(NewerWalError::Timeout(_) | NewerWalError::Wal(_)));
    if may_pass && intake.placed > Lsn::ZERO && intake.failures < MAX_FAILURES {
        ArchiveRemainder::More
    } else {
        ArchiveRemainder::Unknown
    }
}

/// Stops the download and forgets its progress, because the election is over.
pub(super) async fn end(agent: &Agent) {
    let mut intake = agent.archive.intake.lock().await;
    let has_begun = intake.source.take().is_some() || intake.placed > Lsn::ZERO;
    (intake.placed, intake.failures) = (Lsn::ZERO, 0);
    if has_begun {
        agent.board.update(|status| status.health.is_catching_up = false);
    }
}

async fn try_batch(
    agent: &Agent,
    intake: &mut Intake,
    own: &SealReport,
    sample: &Sample,
    is_asked: bool,
    deadline: Instant,
) -> Result<ArchiveRemainder, CatchUpError> {
    let find_goal = || decide_catch_up(&agent.lease.known()?, own, is_asked);
    let location = own_location(agent).filter(|location| location.system_id == sample.system_id);
    let Some((location, goal)) = location.zip(find_goal()) else { return Ok(ArchiveRemainder::Nothing) };
    let from = own.replayed_lsn.max(intake.placed);
    let source = match &mut intake.source {
        Some(source) => source,
        none => {
            none.insert(NewerWal::open(agent, location, &own.history, from, goal.timeline, sample.segment_bytes).await?)
        }
    };
    while intake.placed.bytes_since(from) < BATCH_BYTES
        && let Ok(next) = timeout_at(deadline, source.segments.recv()).await
    {
        // Another member may have been elected meanwhile.
        let Some(segment) = next.transpose()?.filter(|_| find_goal() == Some(goal)) else {
            return Ok(ArchiveRemainder::Nothing);
        };
        validate_continuation(agent, own, &segment)?;
        validate_room(&agent.layout).map_err(StepError::from)?;
        enter_history(agent, goal)?;
        let (timeline, end) = (segment.timeline, Lsn(segment.begin.0 + sample.segment_bytes));
        // PostgreSQL reads the segment of a later timeline only once it has that timeline's history.
        let needed = source.history_files.iter().position(|(of, _)| *of == timeline && *of > own.history.timeline);
        if let Some(first) = needed {
            place_histories(&agent.layout.pgdata, own.history.timeline, &source.history_files[first..])?;
        }
        place(agent, segment).await?;
        (intake.placed, intake.failures) = (end, 0);
    }
    Ok(ArchiveRemainder::More)
}

/// The archive's segment replaces the member's last one, so it must have the member's last bytes.
fn validate_continuation(agent: &Agent, own: &SealReport, segment: &Segment) -> Result<(), NewerWalError> {
    let shared = own.replayed_lsn.bytes_since(segment.begin);
    let offset = shared.saturating_sub(PAGE_BYTES as u64);
    let name = segment_name(own.history.timeline, segment.begin, segment.content.len() as u64);
    let is_same = || {
        let bytes = agent.server.postgres.read_wal(&name, offset, shared - offset)?;
        Some(segment.content.get(usize::try_from(offset).ok()?..)?.starts_with(&bytes))
    };
    if shared == 0 || is_same() == Some(true) { Ok(()) } else { Err(NewerWalError::OtherBranch) }
}

/// Stores the goal's term before any of its WAL. An election relies on all WAL of a member being on the history of the member's term.
///
/// # Errors
/// [`StepError`] if the term is not on disk.
pub fn enter_history(agent: &Agent, goal: Goal) -> Result<(), StepError> {
    let local = read_local(&agent.layout)?;
    if local.term < goal.term {
        retained_wal::keep_of(agent, &local)?;
        LocalState { term: goal.term, was_primary: false, ..local }.write(&agent.layout.pgdata)?;
    }
    Ok(())
}

/// Puts a segment of the archive into pg_wal.
pub(super) async fn place(agent: &Agent, Segment { timeline, begin, content }: Segment) -> Result<(), CatchUpError> {
    let (pg_wal, name) = (agent.layout.pgdata.join("pg_wal"), segment_name(timeline, begin, content.len() as u64));
    wal::place(content, &pg_wal.join(&name)).await.map_err(NewerWalError::from)?;
    tracing::info!(segment = name, "took WAL from the archive");
    // Without this mark, PostgreSQL would archive the segment again after its promotion.
    let path = pg_wal.join(format!("archive_status/{name}.done"));
    Ok(write_durably(&path, b"").map_err(|source| StepError::Files { action: "write", path, source })?)
}
