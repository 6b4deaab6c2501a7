//! Lost commits that only a rejoining instance has (I21). They go into the archive under their own timeline, so that a copy can be
//! recovered to them like to any other branch.

use std::{path::Path, time::Duration};

use pgherd_backup::{
    lost::{list_notes, search_commits},
    notes::NoteError,
    recovery_plan::Branch,
    store::ObjectStore,
    wal::{self, Destination, find_origin},
};
use pgherd_core::{
    backup::{
        branches::{can_archive_branch, list_timelines_beyond},
        lost::{BranchVerdict, Commits, LostBranch, classify_branch, classify_noted_branch},
        record::ClusterLocation,
    },
    postgres::{content::PAGE_BYTES, lsn::Lsn, timeline::TimelineHistory},
};
use tokio::time::{Instant, sleep, timeout};

use super::segments::{TailSegment, name_tail};
use crate::{
    archive::{
        restorability::lost_branches::{describe, try_note},
        store_access::{connect_own, own_location},
        upload::writer::{ArchiveWriter, Author, STALL_TIMEOUT, WalFile},
    },
    base::causes::describe_chain,
    state::{agent::Agent, archive::tails::Tail},
    volume::{folders::may_exist, inherited::read_text},
};

/// The notes in the store are not awaited for longer.
const NOTES_TIMEOUT: Duration = Duration::from_secs(10);
/// The archive is asked this often for the history of the primary's timeline.
const HISTORY_POLL: Duration = Duration::from_millis(500);

/// Asks the register, the WAL in the folder `wal`, and the notes in the store whether clients may rely on commits of the tail.
pub(super) async fn find_lost(agent: &Agent, wal: &Path, tail: &Tail) -> Option<LostBranch> {
    let (timeline, bytes) = (tail.history.timeline, tail.segment_bytes.max(1));
    if agent
        .lease
        .known()
        .is_some_and(|register| classify_branch(&register, timeline, tail.fork) != BranchVerdict::Lost)
    {
        return None;
    }
    let segments = list_replayed(wal, tail);
    let read = |begin: Lsn| {
        let path = segments.iter().find(|segment| segment.begin == begin).map(|segment| segment.file.path.clone());
        async move {
            let Some(path) = path else { return Ok(None) };
            let Ok(mut segment) = tokio::fs::read(path).await else { return Ok(None) };
            // The last page of a truncated file has commits too.
            segment.resize(segment.len().next_multiple_of(PAGE_BYTES as usize), 0);
            Ok(Some(segment))
        }
    };
    let commits = match Box::pin(search_commits(tail.fork..tail.end, bytes, read)).await {
        Ok(Commits::ProvenAbsent) if !tail.is_end_known => Commits::Unknown,
        found => found.unwrap_or(Commits::Unknown),
    };
    let classification = match commits.classification() {
        BranchVerdict::Lost => {
            classify_noted_branch(&Box::pin(try_list_notes(agent)).await, timeline, tail.fork, tail.end)
        }
        classification => classification,
    };
    let branch = Branch { timeline, from: tail.fork, to: Lsn(tail.end.0.next_multiple_of(bytes)) };
    (classification == BranchVerdict::Lost).then(|| describe(branch, classification, commits.last()))
}

/// A cluster that was created again has a new register, and only the notes remember its restores. Notes that can't be read excuse nothing.
async fn try_list_notes(agent: &Agent) -> Vec<LostBranch> {
    let Some(location) = own_location(agent) else { return Vec::new() };
    let list = async {
        let store = ObjectStore::connect(&location.store).await.map_err(NoteError::Store)?.with_short_timeouts();
        list_notes(&store, &location).await
    };
    let why = match timeout(NOTES_TIMEOUT, list).await {
        Ok(Ok(notes)) => return notes,
        Ok(Err(error)) => describe_chain(&error),
        Err(_) => "the object store is too slow".to_owned(),
    };
    tracing::warn!(why, "failed to read the notes about WAL that the cluster has left");
    Vec::new()
}

fn list_replayed(wal: &Path, tail: &Tail) -> Vec<TailSegment> {
    let mut segments = name_tail(wal, &tail.own_end(), tail.fork);
    segments.retain(|segment| segment.is_replayed);
    segments
}

/// The history files of the tail's timelines. The first timeline has none.
pub(super) fn name_own_histories(wal: &Path, tail: &Tail) -> Vec<WalFile> {
    let names = list_timelines_beyond(&tail.history, tail.fork).map(|timeline| format!("{timeline}.history"));
    names.map(|name| WalFile { path: wal.join(&name), name }).filter(|file| may_exist(&file.path)).collect()
}

/// Brings all of the tail into the archive, and returns the note about it that counts. No recovery along the served history may ever read
/// these segments. That is certain only for timelines which that history has left or skipped, and only once the archive says so. None for
/// any other timeline.
pub(in crate::archive) async fn archive(
    agent: &Agent,
    wal: &Path,
    tail: &Tail,
    lost: &LostBranch,
    history_timeout: Duration,
) -> Result<Option<LostBranch>, String> {
    let too_slow = |_| "the object store is too slow".to_owned();
    let served = find_served_history(agent).ok_or("the history of the primary is not known")?;
    if !can_archive_branch(&tail.history, tail.fork, &served) {
        return Ok(None);
    }
    let (store, location) = connect_own(agent).await?;
    let history = await_history(&store, &location, &served, history_timeout);
    timeout(STALL_TIMEOUT, history).await.map_err(too_slow)??;
    let own = read_text(&wal.join(format!("{}.history", tail.history.timeline)));
    let author = Author::behind(find_origin(&own), &served, tail.fork, wal.to_owned(), tail.segment_bytes);
    let writer = ArchiveWriter::open(agent, &store, &location, &author).await.map_err(|refusal| refusal.text)?;
    writer.upload_all(&Destination::Archive, &name_own_histories(wal, tail), |_, outcome| outcome.map(drop)).await?;
    // The primary has archived and recycled the beginning of a long tail.
    let segments: Vec<WalFile> = list_replayed(wal, tail).into_iter().map(|segment| segment.file).collect();
    writer.upload_all(&Destination::Tail(tail.end), &segments, |_, outcome| outcome.map(drop)).await?;
    timeout(STALL_TIMEOUT, try_note(&store, &location, lost.clone())).await.map(Some).map_err(too_slow)
}

async fn await_history(
    store: &ObjectStore,
    location: &ClusterLocation,
    served: &TimelineHistory,
    time_limit: Duration,
) -> Result<(), String> {
    let (history, deadline) = (format!("{}.history", served.timeline), Instant::now() + time_limit);
    while !wal::is_archived(store, location, &history).await.map_err(|error| describe_chain(&error))? {
        if Instant::now() >= deadline {
            return Err(format!("the archive lacks {history}"));
        }
        sleep(HISTORY_POLL).await;
    }
    Ok(())
}

/// The instance may have become the primary itself while it kept the tail.
fn find_served_history(agent: &Agent) -> Option<TimelineHistory> {
    let status = agent.board.status();
    let own = status.history.filter(|_| status.is_primary);
    own.or_else(|| agent.server.last_upstream().map(|upstream| upstream.history))
}
