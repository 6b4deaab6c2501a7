//! WAL on an instance that neither leads nor streams. Such an instance may be unable to start because this very WAL fills its volume, so
//! it uploads without a server. A full instance then deletes the segments that the archive has and that its recovery does not need.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use pgherd_backup::{
    store::ObjectStore,
    wal::{self, Destination},
};
use pgherd_core::{
    backup::{
        branches::{ALL_WAL, Reach, StoppedPrimary, decide_reach},
        record::ClusterLocation,
    },
    cluster::register::Register,
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    diverged::Book,
    kept,
    owner::{claim_without_server, validate_named_owner},
    shared::own_location,
    unarchived::{is_on, locate, observe_segments, settle, sort_out_kept},
    upload::{WalFile, open_uploader, upload_all},
};
use crate::{
    base::causes::describe_chain,
    postgres::{
        control::{ControlData, needed_wal::observe_oldest_needed},
        process::ProcessState,
        upstream::UpstreamState,
    },
    state::agent::Agent,
    volume::{
        local_state::LocalState,
        removal::{ArchivedSegment, remove_segments},
        validate_room,
        wal_dir::{observe_history, observe_segment_bytes_in, parse_segment_name},
    },
};

const EVERY: Duration = Duration::from_secs(2);
const AFTER_FAILURE: Duration = Duration::from_secs(8);
/// An instance that is not full gets this time to stream again. It then uploads its WAL in the ordinary way.
const STRANDED_AFTER: Duration = Duration::from_secs(15);
/// A round ends once the store has answered nothing for this time.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// A full instance uploads so many segments before it deletes any. It starts as soon as it has room, and must not be full again at once.
const BATCH: usize = 64;

/// Never ends.
pub async fn keep_uploading(agent: Arc<Agent>) {
    let mut served_at = Instant::now();
    loop {
        sleep(EVERY).await;
        let status = agent.board.status();
        if status.is_primary || status.receiver.is_some_and(|it| it.streaming) || agent.config().store.is_none() {
            served_at = Instant::now();
            continue;
        }
        let mut outcome = Box::pin(make_room(&agent)).await;
        if outcome.is_ok() && served_at.elapsed() >= STRANDED_AFTER {
            outcome = Box::pin(bring_kept(&agent)).await;
        }
        if let Err(error) = outcome {
            tracing::warn!(error, "failed to archive the WAL of an instance that does not run");
            sleep(AFTER_FAILURE).await;
        }
    }
}

/// Uploads the WAL that an instance has kept from an earlier data directory, although its new one does not stream yet.
async fn bring_kept(agent: &Agent) -> Result<(), String> {
    // A former primary finds out during its rejoin which of these segments belong to the history.
    let has_rejoined =
        LocalState::read(&agent.layout.pgdata).is_ok_and(|local| !local.is_some_and(|it| it.was_primary));
    let primary = agent.lease.known().and_then(|register| find_primary(agent, &register)).filter(|_| has_rejoined);
    let (Some(primary), Some(bytes)) = (primary, observe_segment_bytes_in(&agent.layout.kept_wal())) else {
        return Ok(());
    };
    let names = sort_out_kept(agent, &primary.history, ALL_WAL, bytes);
    if names.is_empty() {
        return Ok(());
    }
    let (store, location) = connect(agent).await?;
    within_timeout(validate_named_owner(&store, &location, primary.origin.as_deref())).await?;
    upload(agent, &store, &location, &names, &mut Vec::new()).await
}

/// If a former primary can't start because its volume is full, this uploads its oldest segments and deletes them.
async fn make_room(agent: &Agent) -> Result<(), String> {
    if !is_stopped(agent).await || validate_room(&agent.layout).is_ok() {
        return Ok(());
    }
    let _no_rewind = Book::open(agent).await.map_err(|error| describe_chain(&error))?;
    let generation = agent.server.postgres.generation();
    let local = LocalState::read(&agent.layout.pgdata).map_err(|error| describe_chain(&error))?;
    let (Some(local), Some(register)) = (local.filter(|local| local.was_primary), agent.lease.known()) else {
        return Ok(());
    };
    let control = agent.server.postgres.control().await.map_err(|error| describe_chain(&error))?;
    if register.system_id.as_ref() != Some(&control.system_id) || !is_stopped(agent).await {
        return Ok(());
    }
    let history = observe_history(&agent.layout.pgdata, control.timeline);
    let needed = observe_oldest_needed(&agent.layout.pgdata, &agent.config()).await;
    let needed = needed.map_err(|error| describe_chain(&error))?;
    let (store, location) = connect(agent).await?;
    let own = StoppedPrimary { member: &local.member, term: local.term, history: &history };
    let upto = within_timeout(observe_reach(agent, &store, &location, &register, &own)).await?;
    let names = list_oldest(agent, &history, &control, upto, needed);
    // No recovery finds the segments of a timeline without its history.
    upload(agent, &store, &location, &name_history(agent, &history, upto), &mut Vec::new()).await?;
    let mut archived = Vec::new();
    let uploaded = upload(agent, &store, &location, &names, &mut archived).await;
    archived.retain(|segment| ends_before(segment.name(), needed, control.segment_bytes));
    let _between_steps = agent.acting.lock().await;
    if !archived.is_empty() && agent.server.postgres.generation() == generation && is_stopped(agent).await {
        tracing::warn!(segments = archived.len(), "the volume is full, so WAL that the archive has is deleted");
        remove_segments(&agent.layout.pgdata.join("pg_wal"), &archived).map_err(|error| describe_chain(&error))?;
    }
    uploaded
}

async fn is_stopped(agent: &Agent) -> bool {
    agent.server.postgres.state().await != ProcessState::Running && !agent.layout.building_marker().exists()
}

/// What another instance has said of itself as the primary of the register's term.
fn find_primary(agent: &Agent, register: &Register) -> Option<UpstreamState> {
    let is_other = register.holder.as_ref().is_some_and(|holder| holder.pod != agent.identity.pod);
    agent.server.last_upstream().filter(|primary| is_other && register.timeline == Some(primary.history.timeline))
}

async fn connect(agent: &Agent) -> Result<(ObjectStore, ClusterLocation), String> {
    let location = own_location(agent).ok_or("no object store is configured")?;
    let store = ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?;
    Ok((store, location))
}

async fn within_timeout<T>(request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    timeout(STALL_TIMEOUT, Box::pin(request)).await.map_err(|_| "the object store does not answer")?
}

/// Makes sure that the archive is this cluster's, and returns the position up to which it may get this WAL.
async fn observe_reach(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    register: &Register,
    own: &StoppedPrimary<'_>,
) -> Result<Lsn, String> {
    let primary = find_primary(agent, register);
    match &primary {
        Some(primary) => validate_named_owner(store, location, primary.origin.as_deref()).await?,
        None => claim_without_server(agent, store, location, own.history).await?,
    }
    let served = primary.as_ref().map(|primary| &primary.history);
    match (decide_reach(register, agent.lease.known_mark(), own, served), served) {
        (Reach::Branch { fork }, Some(served)) => {
            let is_left = wal::is_archived(store, location, &format!("{}.history", served.timeline)).await;
            Ok(if is_left.map_err(|error| describe_chain(&error))? { ALL_WAL } else { fork })
        }
        (Reach::UpTo(position) | Reach::Branch { fork: position }, _) => Ok(position),
    }
}

/// The history file of the newest timeline, if WAL of that timeline is uploaded.
fn name_history(agent: &Agent, history: &TimelineHistory, upto: Lsn) -> Vec<String> {
    let name = format!("{}.history", history.timeline);
    let is_reached = history.ancestors.last().is_some_and(|entry| entry.switch_lsn < upto);
    Vec::from_iter((is_reached && agent.layout.pgdata.join("pg_wal").join(&name).exists()).then_some(name))
}

/// The next segments to upload: those that wait for the archive, and those that can be deleted. The mark `.done` does not prove that
/// the archive has a segment, because a standby sets it too.
fn list_oldest(agent: &Agent, history: &TimelineHistory, control: &ControlData, upto: Lsn, needed: Lsn) -> Vec<String> {
    let (pgdata, bytes) = (&agent.layout.pgdata, control.segment_bytes);
    let pg_wal = pgdata.join("pg_wal");
    let ready = kept::observe_ready(&pg_wal).filter(|name| pg_wal.join(name).exists());
    let waiting = ready.chain(kept::observe(&agent.layout)).filter(|name| is_on(history, upto, name, bytes));
    let names: BTreeSet<String> = waiting.chain(observe_segments(pgdata, history, upto.min(needed), bytes)).collect();
    names.into_iter().take(BATCH).collect()
}

fn ends_before(name: &str, position: Lsn, segment_bytes: u64) -> bool {
    parse_segment_name(name, segment_bytes).is_some_and(|(_, number)| number < position.0 / segment_bytes.max(1))
}

/// Adds each file that the archive is proven to have to `archived`, also if a later one fails.
async fn upload(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    names: &[String],
    archived: &mut Vec<ArchivedSegment>,
) -> Result<(), String> {
    let files: Vec<WalFile> = names.iter().map(|name| locate(agent, name)).collect();
    let uploader = open_uploader(agent, store, location)?;
    upload_all(&uploader, &Destination::Archive, &files, STALL_TIMEOUT, |file, outcome| {
        archived.extend(outcome.as_ref().ok().map(|outcome| ArchivedSegment::new(&file.name, *outcome)));
        settle(agent, file, outcome)
    })
    .await
}
