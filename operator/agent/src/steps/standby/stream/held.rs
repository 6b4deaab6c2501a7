//! Passes held WAL on to PostgreSQL.

use std::{sync::Arc, time::Duration};

use pgherd_core::{
    cluster::standby::stream::has_room,
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};
use tokio::time::Instant;

use super::StreamError;
use crate::{
    base::{causes::describe_chain, file_work},
    state::{agent::Agent, error::StepError},
    steps::{
        replay_end::await_replay_of,
        standby::{follow::note_progress, record::Followed},
    },
    volume::{
        observe_room,
        streamed_wal::{Destination, Placing},
    },
};

/// One wait for the replay of the last WAL. After it the step is repeated.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(5);

/// Writes the held WAL before `until` into pg_wal, if it is of this history. After a failure, nothing is held.
pub(super) async fn release(agent: &Agent, history: &TimelineHistory, until: Lsn) -> Result<(), StreamError> {
    let shared = &agent.source_stream;
    let placing = Arc::clone(&shared.placing).lock_owned().await;
    let Some(replayed) = agent.server.last_sample().map(|sample| sample.replayed) else { return Ok(()) };
    let mut taken = None;
    shared.held.send_if_modified(|held| {
        taken =
            held.as_mut().filter(|held| held.history == *history && held.from < until.min(held.end())).map(|held| {
                let (from, count) = (held.from, usize::try_from(until.bytes_since(held.from)).unwrap_or(usize::MAX));
                let wal = held.wal.split_to(count.min(held.wal.len()));
                held.from = Lsn(from.0 + wal.len() as u64);
                (from, wal, held.segment_bytes)
            });
        taken.is_some()
    });
    let Some((from, wal, segment_bytes)) = taken else { return Ok(()) };
    let (pg_wal, history) = (agent.layout.pgdata.join("pg_wal"), history.clone());
    let place = move || {
        let _placing = placing;
        if observe_room(&pg_wal).is_some_and(|room| !has_room(from.bytes_since(replayed), room.free, segment_bytes)) {
            return Err(StreamError::NoRoom);
        }
        match (Destination { pg_wal: &pg_wal, history: &history, segment_bytes, replayed }).place(from, &wal)? {
            Placing::Done => Ok(()),
            Placing::Differs => Err(StreamError::OtherHistory),
        }
    };
    let placed = file_work::run(place).await.unwrap_or_else(|error| Err(error.into()));
    if placed.is_err() {
        shared.held.send_replace(None);
    }
    placed
}

/// Passes on all held WAL, because its source will never decide on it. A failure does not hold up a promotion.
pub(in crate::steps::standby) async fn release_all(agent: &Agent, followed: &Followed) {
    if let Err(error) = release(agent, &followed.history, Lsn(u64::MAX)).await {
        tracing::warn!(error = %describe_chain(&error), "failed to keep the last WAL that the source has sent");
    }
}

/// Before a forced promotion: replays the last WAL of the stream, unless the archive has led to another history.
pub(in crate::steps::standby) async fn replay_all(agent: &Agent, followed: &mut Followed) -> Result<(), StepError> {
    release_all(agent, followed).await;
    let end = agent
        .source_stream
        .held
        .borrow()
        .as_ref()
        .filter(|held| held.history == followed.history)
        .map(|held| held.from);
    let Some(end) = end else { return Ok(()) };
    let ended = await_replay_of(agent, end, Instant::now() + REPLAY_TIMEOUT).await;
    let sample = ended.map_err(|missing| StepError::NotYet(format!("the promotion waits: {missing}")))?;
    note_progress(agent, followed, &sample)
}
