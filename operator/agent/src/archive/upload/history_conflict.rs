//! Keeps two histories from sharing a timeline in the archive (I11). Before its first upload, an instance compares the end of the archive
//! with its own WAL. The refusal follows from the content of both, so it outlasts restarts without being stored.

use pgherd_backup::{
    store::ObjectStore,
    wal::{self, Rival, VolumeWal, find_first_timeline},
};
use pgherd_core::{
    backup::record::ClusterLocation,
    cluster::restore::is_restoring,
    postgres::timeline::{TimelineHistory, TimelineId},
};
use tokio::time::Instant;

use super::{
    preconditions::{REMEDY, VALID, build_uploader, sample_primary},
    retained_wal::observe_ready,
};
use crate::{
    state::{
        agent::Agent,
        archive::{Refusal, RivalFinding},
        status::observe_history,
    },
    volume::{inherited::read_text, local_state::LocalState, wal_dir::observe_segment_bytes},
};

/// Makes sure that this instance's WAL continues what the archive has.
///
/// # Errors
/// [`Refusal`]: then no WAL and no history may be written there.
pub(super) async fn refuse_rival(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<(), Refusal> {
    Box::pin(find_rival(agent, store, location)).await?.map_or(Ok(()), |rival| Err(describe(&rival)))
}

/// Says what is wrong, and what helps.
pub(in crate::archive) fn describe(Rival { branch, .. }: &Rival) -> Refusal {
    Refusal::lasting(format!(
        "the archive has another history on timeline {} after {}. This database has gone back in time, or a copy of it archives there. \
         If the cluster shows CommitsLost, restore these commits into a copy first. To archive again, {REMEDY}",
        branch.timeline.0, branch.from
    ))
}

/// The other history, if there is one. The store is asked once for each timeline, and again from time to time if it has a rival.
///
/// # Errors
/// [`Refusal`] if that is not known.
pub(in crate::archive) async fn find_rival(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<Option<Rival>, Refusal> {
    let (history, is_writer) = observe_writing(agent).await?;
    find_rival_of(agent, store, location, history, is_writer).await
}

/// The same for a data directory with this history. `is_writer` says that it has written the newest timeline itself.
pub(super) async fn find_rival_of(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    history: TimelineHistory,
    is_writer: bool,
) -> Result<Option<Rival>, Refusal> {
    let (of, mut book) = ((location.clone(), history.timeline, is_writer), agent.archive.rival.lock().await);
    if let Some(known) =
        book.as_ref().filter(|known| known.of == of && (known.rival.is_none() || known.at.elapsed() < VALID))
    {
        return Ok(known.rival);
    }
    let segment_bytes =
        observe_segment_bytes(&agent.layout.pgdata).ok_or_else(|| Refusal::passing("pg_wal has no segment"))?;
    let (pg_wal, kept) = (agent.layout.pgdata.join("pg_wal"), agent.layout.kept_wal());
    let own =
        VolumeWal { first: find_first_own(agent, history.timeline), history, is_writer, pg_wal, kept, segment_bytes };
    let rival = compare(agent, store, location, &own).await?;
    *book = Some(RivalFinding { of, rival, at: Instant::now() });
    Ok(rival)
}

/// The other history that the archive has beside this WAL, if there is one. It only reads.
pub(super) async fn compare(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    own: &VolumeWal,
) -> Result<Option<Rival>, Refusal> {
    wal::find_rival(&build_uploader(agent, store, location)?, own).await.map_err(|error| Refusal::of(&error))
}

/// The data's history, and whether this instance has written its newest timeline.
async fn observe_writing(agent: &Agent) -> Result<(TimelineHistory, bool), Refusal> {
    // Right after a promotion, the status still has the former timeline.
    if let Some(history) = sample_primary(agent).await.and_then(|sample| observe_history(&agent.layout, &sample)) {
        return Ok((history, true));
    }
    let history = agent.board.status().history.ok_or_else(|| Refusal::passing("the timeline is not known yet"))?;
    let local = LocalState::read(&agent.layout.pgdata).map_err(|error| Refusal::of(&error))?;
    let timeline = history.timeline.to_string();
    let mut ready = observe_ready(&agent.layout.pgdata.join("pg_wal")).map_err(|error| Refusal::of(&error))?;
    let has_ready = ready.any(|name| name.starts_with(&timeline));
    Ok((history, has_ready && local.is_some_and(|local| local.was_primary)))
}

/// A copy and a restore in place have taken their earlier timelines from an archive.
pub(super) fn find_first_own(agent: &Agent, timeline: TimelineId) -> TimelineId {
    let register = agent.lease.known().unwrap_or_default();
    if is_restoring(&register) {
        return timeline;
    }
    let text = read_text(&agent.layout.pgdata.join("pg_wal").join(format!("{timeline}.history")));
    let restored = register.completed_restore().map_or(0, |restore| restore.left_timeline.0.saturating_add(1));
    find_first_timeline(&text, timeline).max(TimelineId(restored))
}
