//! Lost commits that only a rejoining instance has (I21). They go into the archive under their own timeline, so that a copy can be
//! recovered to them like to any other branch.

use std::time::Duration;

use pgherd_backup::{
    lost::{list_notes, search_commits},
    notes::NoteError,
    recovery_plan::Branch,
    store::ObjectStore,
    wal::{self, Destination},
};
use pgherd_core::{
    backup::{
        lost::{Commits, Fate, LostBranch, decide_fate, decide_noted_fate},
        record::ClusterLocation,
    },
    postgres::{lsn::Lsn, timeline::HistoryEntry},
};
use tokio::time::timeout;

use super::{
    lost::{describe, try_note},
    owner::is_named_owner,
    shared::own_location,
    tail::{TailSegment, name_tail},
    upload::{WalFile, open_uploader, upload_all},
};
use crate::{base::causes::describe_chain, postgres::branch::OwnEnd, state::agent::Agent};

/// The instance rejoins once the store has made no progress for this time, whether the archive has the commits or not.
const PATIENCE: Duration = Duration::from_secs(30);
/// The notes in the store are not awaited for longer.
const NOTES_PATIENCE: Duration = Duration::from_secs(10);

/// Whether clients may rely on the WAL that only this instance has.
#[derive(Clone, Debug)]
pub(super) enum TailVerdict {
    /// It has no acknowledged commit, or a user has given it up.
    NeedsNoCare(Fate),
    /// Nothing proves that.
    MayBeLost(LostBranch),
}

/// Asks the register, the WAL itself, and the notes in the store about the tail beyond `fork`.
pub(super) async fn judge_tail(agent: &Agent, own: &OwnEnd, fork: Lsn) -> TailVerdict {
    let (timeline, bytes) = (own.history.timeline, own.segment_bytes.max(1));
    let fate = agent.lease.known().map_or(Fate::Lost, |register| decide_fate(&register, timeline, fork));
    if fate != Fate::Lost {
        return TailVerdict::NeedsNoCare(fate);
    }
    let segments = list_replayed(agent, own, fork);
    let read = |begin: Lsn| {
        let path = segments.iter().find(|segment| segment.begin == begin).map(|segment| segment.file.path.clone());
        async move {
            let Some(path) = path else { return Ok(None) };
            Ok(tokio::fs::read(path).await.ok())
        }
    };
    let commits = Box::pin(search_commits(fork..own.lsn, bytes, read)).await.unwrap_or(Commits::Unknown);
    let fate = match commits.fate() {
        Fate::Lost => decide_noted_fate(&Box::pin(try_list_notes(agent)).await, timeline, fork, own.lsn),
        fate => fate,
    };
    if fate != Fate::Lost {
        return TailVerdict::NeedsNoCare(fate);
    }
    let branch = Branch { timeline, from: fork, to: Lsn(own.lsn.0.next_multiple_of(bytes)) };
    TailVerdict::MayBeLost(describe(branch, fate, commits.last()))
}

/// A cluster that was created again has a new register, and only the notes remember its restores. Notes that can't be read excuse nothing.
async fn try_list_notes(agent: &Agent) -> Vec<LostBranch> {
    let Some(location) = own_location(agent) else { return Vec::new() };
    let list = async {
        let store = ObjectStore::connect(&location.store).await.map_err(NoteError::Store)?.with_short_patience();
        list_notes(&store, &location).await
    };
    let why = match timeout(NOTES_PATIENCE, list).await {
        Ok(Ok(notes)) => return notes,
        Ok(Err(error)) => describe_chain(&error),
        Err(_) => "the object store is too slow".to_owned(),
    };
    tracing::warn!(why, "failed to read the notes about WAL that the cluster has left");
    Vec::new()
}

fn list_replayed(agent: &Agent, own: &OwnEnd, fork: Lsn) -> Vec<TailSegment> {
    let mut segments = name_tail(&agent.layout.pgdata.join("pg_wal"), own, fork);
    segments.retain(|segment| segment.is_replayed);
    segments
}

/// The lost commits beyond `fork`, if there may be any, and whether the archive has got them.
pub(super) async fn keep_commits(agent: &Agent, own: &OwnEnd, fork: Lsn) -> (Option<LostBranch>, bool) {
    let lost = match Box::pin(judge_tail(agent, own, fork)).await {
        TailVerdict::NeedsNoCare(fate) => {
            tracing::info!(?fate, "no client relies on the WAL that only this instance has");
            return (None, false);
        }
        TailVerdict::MayBeLost(lost) => lost,
    };
    let Some(location) = own_location(agent) else { return (Some(lost), false) };
    let files: Vec<WalFile> = list_replayed(agent, own, fork).into_iter().map(|segment| segment.file).collect();
    match archive(agent, &location, own, &files, &lost).await {
        Ok(noted) => (Some(noted), true),
        Err(why) => {
            tracing::warn!(why, "the archive did not get the commits that only this instance had");
            (Some(lost), false)
        }
    }
}

async fn archive(
    agent: &Agent,
    location: &ClusterLocation,
    own: &OwnEnd,
    files: &[WalFile],
    lost: &LostBranch,
) -> Result<LostBranch, String> {
    let too_slow = |_| "the object store is too slow".to_owned();
    let store = ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?;
    let uploader = open_uploader(agent, &store, location)?;
    timeout(PATIENCE, Box::pin(prove_left(agent, &store, location, own, lost))).await.map_err(too_slow)??;
    // The primary has archived and recycled the beginning of a long tail.
    upload_all(&uploader, &Destination::Tail(own.lsn), files, PATIENCE, |_, outcome| outcome.map(drop)).await?;
    timeout(PATIENCE, try_note(&store, location, lost.clone())).await.map_err(too_slow)
}

/// No recovery along the present history may ever read these segments. That is certain only for a timeline which that history has left
/// at this very fork, and only once the archive says so.
async fn prove_left(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    own: &OwnEnd,
    lost: &LostBranch,
) -> Result<(), String> {
    let left = HistoryEntry { timeline: lost.timeline, switch_lsn: lost.from_lsn };
    let shared = [own.history.ancestors.as_slice(), &[left]].concat();
    let present = agent.server.last_upstream().map(|upstream| upstream.history);
    let present = present.filter(|present| present.ancestors.starts_with(&shared));
    let present = present.ok_or("their timeline is not an ancestor of the present one")?;
    if !is_named_owner(agent, store, location, lost.timeline).await.map_err(|error| describe_chain(&error))? {
        return Err("the archive does not name this cluster as its owner".to_owned());
    }
    let history = format!("{}.history", present.timeline);
    if !wal::is_archived(store, location, &history).await.map_err(|error| describe_chain(&error))? {
        return Err(format!("the archive lacks {history}"));
    }
    Ok(())
}
