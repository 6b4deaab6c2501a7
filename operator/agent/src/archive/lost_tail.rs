//! Lost commits that only a rejoining instance has (I21). They go into the archive under their own timeline, so that a copy can be
//! recovered to them like to any other branch.

use std::{fs, ops::Range, time::Duration};

use jiff::Timestamp;
use pgherd_backup::{
    recovery_plan::Branch,
    store::ObjectStore,
    wal::{self, Destination},
};
use pgherd_core::{
    backup::{
        lost::{Fate, LostBranch, decide_fate},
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
use crate::{
    base::{causes::describe_chain, file_work},
    postgres::branch::OwnEnd,
    state::agent::Agent,
};

/// The instance rejoins once the store has made no progress for this time, whether the archive has the commits or not.
const PATIENCE: Duration = Duration::from_secs(30);

/// The lost commits beyond `fork`, if there are any, and whether the archive has got them.
pub(super) async fn keep_commits(agent: &Agent, own: &OwnEnd, fork: Lsn) -> (Option<LostBranch>, bool) {
    let (timeline, bytes) = (own.history.timeline, own.segment_bytes.max(1));
    if agent.lease.known().is_some_and(|register| decide_fate(&register, timeline) != Fate::Lost) {
        return (None, false);
    }
    let mut segments = name_tail(&agent.layout.pgdata.join("pg_wal"), own, fork);
    segments.retain(|segment| segment.is_replayed);
    let (searched, range) = (segments.clone(), fork..own.lsn);
    let last_commit = match file_work::run(move || find_last_commit(&searched, &range)).await {
        Ok(Ok(None)) => return (None, false),
        Ok(Ok(time)) => time,
        // WAL that can't be read may have commits.
        _ => None,
    };
    let branch = Branch { timeline, from: fork, to: Lsn(own.lsn.0.next_multiple_of(bytes)) };
    let lost = describe(branch, Fate::Lost, last_commit);
    let Some(location) = own_location(agent) else { return (Some(lost), false) };
    let files: Vec<WalFile> = segments.into_iter().map(|segment| segment.file).collect();
    match archive(agent, &location, own, &files, &lost).await {
        Ok(noted) => (Some(noted), true),
        Err(why) => {
            tracing::warn!(why, "the archive did not get the commits that only this instance had");
            (Some(lost), false)
        }
    }
}

fn find_last_commit(segments: &[TailSegment], range: &Range<Lsn>) -> std::io::Result<Option<Timestamp>> {
    for segment in segments.iter().rev() {
        if let Some(time) = wal::last_commit(&fs::read(&segment.file.path)?, segment.begin, range) {
            return Ok(Some(time));
        }
    }
    Ok(None)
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
    upload_all(&uploader, &Destination::Gaps, files, PATIENCE, |_, outcome| outcome.map(drop)).await?;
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
