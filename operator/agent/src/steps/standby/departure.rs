//! A primary that gets another object store says so in the archive that it leaves. Its standbys could not tell that archive from the one
//! of an idle source. It tries only once, because the former store may be gone for good, and the pod soon loses its keys.

use std::{sync::Arc, time::Duration};

use pgherd_backup::{
    notes::{Departure, note_departure, note_return},
    store::{ObjectStore, StoreError},
    wal::OwnerError,
};
use pgherd_core::{
    backup::record::{ClusterLocation, StoreConfig},
    postgres::timeline::TimelineId,
};
use tokio::time::timeout;

use crate::{
    archive::upload::owner::is_named_owner,
    base::causes::describe_chain,
    postgres::sql::SqlError,
    state::{agent::Agent, status::observe_history},
};

/// The time that both stores together may take.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
enum DepartureError {
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error("the timeline is not known")]
    NoTimeline,
    #[error(transparent)]
    Owner(#[from] OwnerError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("an object store does not answer")]
    Timeout,
}

/// Runs for as long as the configuration can change.
pub async fn keep_noting(agent: Arc<Agent>) {
    let mut configs = agent.config_changes();
    let mut store = configs.borrow_and_update().store.clone();
    while configs.changed().await.is_ok() {
        let former = std::mem::replace(&mut store, configs.borrow_and_update().store.clone());
        let stays = former.as_ref().zip(store.as_ref()).is_some_and(|(former, next)| former.is_same_place(next));
        if stays || former == store || agent.lease.led_term().is_none() {
            continue;
        }
        let noted = timeout(TIMEOUT, Box::pin(note_move(&agent, former, store.clone()))).await;
        if let Err(error) = noted.unwrap_or(Err(DepartureError::Timeout)) {
            tracing::warn!(error = %describe_chain(&error), "failed to tell standbys that the object store has changed");
        }
    }
}

/// The return is noted last, because both addresses may lead to the same store.
async fn note_move(agent: &Agent, from: Option<StoreConfig>, to: Option<StoreConfig>) -> Result<(), DepartureError> {
    let sample = agent.server.sample_now().await?;
    let history = observe_history(&agent.layout, &sample).ok_or(DepartureError::NoTimeline)?;
    let note = async |store: Option<StoreConfig>, departure: Option<Departure>| {
        let Some(store) = store else { return Ok(()) };
        let location =
            ClusterLocation { store, cluster: agent.config().cluster.clone(), system_id: sample.system_id.clone() };
        note_in(agent, &location, history.timeline, departure).await
    };
    let left = note(from, Some(Departure { timeline: history.timeline, lsn: sample.received })).await;
    left.and(note(to, None).await)
}

/// Notes a departure, or else a return. The archive of another cluster is left alone.
async fn note_in(
    agent: &Agent,
    location: &ClusterLocation,
    timeline: TimelineId,
    departure: Option<Departure>,
) -> Result<(), DepartureError> {
    let store = ObjectStore::connect(&location.store).await?.with_short_timeouts();
    if !is_named_owner(agent, &store, location, timeline).await? {
        return Ok(());
    }
    let noted = match departure {
        Some(departure) => note_departure(&store, location, &departure).await,
        None => note_return(&store, location).await,
    };
    Ok(noted?)
}
