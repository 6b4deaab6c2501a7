//! Checks with `owner.json` that the archive belongs to this cluster, before the first upload and the first download. Another copy of the
//! same data has the same system identifier, and uses the same file names for other WAL.

use std::{fs, path::Path};

use pgherd_backup::{
    store::ObjectStore,
    wal::{Claimant, OwnWal, OwnerError, claim_archive, find_first_timeline, find_origin, validate_owner},
};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::timeline::{TimelineHistory, TimelineId},
};
use tokio::time::Instant;

use super::{
    history_conflict::{self, refuse_rival},
    preconditions::{REMEDY, VALID, refuse_unmasked, sample_primary},
};
use crate::{
    archive::store_access::observe_archived,
    base::causes::describe_chain,
    state::{
        agent::Agent,
        archive::{OwnerFinding, Refusal},
    },
    volume::folders::may_exist,
};

/// Makes the archive this cluster's own, or says whose it is. It also makes sure that this instance's WAL continues the archive.
///
/// # Errors
/// [`Refusal`]: then nothing may be written there.
pub async fn claim_own(agent: &Agent, store: &ObjectStore, location: &ClusterLocation) -> Result<(), Refusal> {
    claim_place(agent, store, location).await?;
    refuse_rival(agent, store, location).await
}

async fn claim_place(agent: &Agent, store: &ObjectStore, location: &ClusterLocation) -> Result<(), Refusal> {
    // A copy gets its own origin last. Until then it would take the place in the name of its source, and be refused there ever after.
    if may_exist(&agent.layout.building_marker()) {
        return Err(Refusal::passing("the data directory is still being made"));
    }
    refuse_unmasked(agent).map_err(Refusal::passing)?;
    Box::pin(prove(agent, store, location, true)).await
}

/// Claims the place whatever the store said before, because `owner.json` may be gone. It does not look at the WAL.
pub(super) async fn claim_again(agent: &Agent, store: &ObjectStore, location: &ClusterLocation) -> Result<(), Refusal> {
    if let Some(known) = agent.archive.owner.lock().await.as_mut() {
        known.until = Some(Instant::now());
    }
    claim_place(agent, store, location).await
}

/// [`claim_own`] for the data directory of a former primary, on which no server runs that could tell its `history`.
pub(super) async fn claim_without_server(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    history: &TimelineHistory,
) -> Result<(), Refusal> {
    claim_with_history(agent, store, location, history, &agent.layout.pgdata.join("pg_wal")).await?;
    let found = history_conflict::find_rival_of(agent, store, location, history.clone(), true).await?;
    found.map_or(Ok(()), |found| Err(history_conflict::describe(&found)))
}

/// Claims the archive for the origin that the history file in the folder `wal` names. It does not look at the WAL.
pub(super) async fn claim_with_history(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    history: &TimelineHistory,
    wal: &Path,
) -> Result<(), Refusal> {
    let text = read_history_in(wal, history.timeline);
    let text = text.ok_or_else(|| Refusal::passing("the history of its timeline can't be read"))?;
    let cluster = name_cluster(agent);
    let claimant = Claimant { origin: find_origin(&text), history, cluster: &cluster, was_owner: false, wal: None };
    claim_archive(store, location, &claimant).await.map_err(|error| refuse(&error))
}

/// Makes sure that the primary, whose history names this origin, has claimed the archive. It writes and remembers nothing.
pub(super) async fn validate_named_owner(
    store: &ObjectStore,
    location: &ClusterLocation,
    origin: Option<&str>,
) -> Result<(), Refusal> {
    match validate_owner(store, location, origin).await.map_err(|error| refuse(&error))? {
        true => Ok(()),
        false => Err(Refusal::passing("the archive does not name this cluster as its owner")),
    }
}

fn name_cluster(agent: &Agent) -> String {
    format!("{}/{}", agent.identity.namespace, agent.config().cluster)
}

/// Makes sure that the archive is not another cluster's; writes nothing.
///
/// # Errors
/// [`Refusal`]: then nothing of it may be used.
pub async fn validate_own(agent: &Agent, store: &ObjectStore, location: &ClusterLocation) -> Result<(), Refusal> {
    Box::pin(prove(agent, store, location, false)).await
}

/// Whether `owner.json` names this cluster. It writes and remembers nothing, so it suits a place to which the cluster does not archive.
pub(crate) async fn is_named_owner(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    timeline: TimelineId,
) -> Result<bool, OwnerError> {
    // A copy has the origin of its source until it is complete.
    match read_history(agent, timeline).filter(|_| !may_exist(&agent.layout.building_marker())) {
        Some(text) => validate_owner(store, location, find_origin(&text)).await,
        None => Ok(false),
    }
}

async fn prove(agent: &Agent, store: &ObjectStore, location: &ClusterLocation, claims: bool) -> Result<(), Refusal> {
    let Some(history) = agent.board.status().history else {
        // A standby that has yet to say where it is asks for what its own data needs.
        let unknown = || Refusal::passing("the timeline is not known yet");
        return if claims { Err(unknown()) } else { Ok(()) };
    };
    let Some(text) = read_history(agent, history.timeline) else { return Ok(()) };
    // A replica from a backup of before a takeover has a former origin, until it has replayed the takeover.
    let ahead = agent.server.last_upstream().filter(|upstream| !claims && upstream.history.timeline > history.timeline);
    let origin = ahead.map_or_else(|| find_origin(&text).map(str::to_owned), |upstream| upstream.origin);
    // A cluster that can be displaced asks before each upload.
    let is_secure = agent.config().resume.is_none();
    let mut book = agent.archive.owner.lock().await;
    let known = book.as_ref().filter(|known| known.location == *location && known.origin == origin);
    if let Some(known) = known.filter(|known| known.until.map_or(is_secure, |until| Instant::now() < until))
        && !(claims && known.until.is_some() && known.answer.is_ok())
    {
        return known.answer.clone();
    }
    let was_owner = known.is_some_and(|known| known.was_owner);
    let found = if claims {
        let cluster = name_cluster(agent);
        let pg_wal = agent.layout.pgdata.join("pg_wal");
        let sample = sample_primary(agent).await;
        let archived = sample.as_ref().map(|sample| observe_archived(&agent.layout.pgdata, sample)).transpose();
        let wal = sample.zip(archived.map_err(|error| Refusal::of(&error))?).map(|(sample, archived)| OwnWal {
            first: find_first_timeline(&text, history.timeline),
            archived,
            segment_bytes: sample.segment_bytes,
            pg_wal: &pg_wal,
        });
        let claimant = Claimant { origin: origin.as_deref(), history: &history, cluster: &cluster, was_owner, wal };
        claim_archive(store, location, &claimant).await.map(|()| true)
    } else {
        validate_owner(store, location, origin.as_deref()).await
    };
    let stays = matches!(found, Ok(true));
    let answer = found.map(|_| ()).map_err(|error| refuse(&error));
    // What the store could not tell is asked again at once.
    if answer.as_ref().map_or_else(|refusal| refusal.lasting, |()| true) {
        let until = (!stays || !is_secure).then(|| Instant::now() + VALID);
        let was_owner = stays || (was_owner && answer.is_ok());
        *book = Some(OwnerFinding { location: location.clone(), origin, answer: answer.clone(), until, was_owner });
    }
    answer
}

/// Turns the error into a refusal that says what helps.
#[must_use]
pub fn refuse(error: &OwnerError) -> Refusal {
    if error.is_refusal() {
        Refusal::lasting(format!("{}: {REMEDY}", describe_chain(error)))
    } else {
        Refusal::of(error)
    }
}

/// The text of a timeline's history, which names its origin; None where the file is not here.
fn read_history(agent: &Agent, timeline: TimelineId) -> Option<String> {
    read_history_in(&agent.layout.pgdata.join("pg_wal"), timeline)
}

fn read_history_in(wal: &Path, timeline: TimelineId) -> Option<String> {
    if timeline <= TimelineId(1) {
        return Some(String::new());
    }
    let path = wal.join(format!("{timeline}.history"));
    let text = fs::read(&path).inspect_err(|error| {
        tracing::warn!(path = %path.display(), error = %error, "failed to read the timeline's history, which says whose archive this is");
    });
    Some(String::from_utf8_lossy(&text.ok()?).into_owned())
}
