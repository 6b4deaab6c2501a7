//! What tells a cluster that was made from another one's data from its source, and from whatever else is made of it: all of them have one system
//! identifier. See [`pgherd_backup::wal::claim_archive`] for what follows from it.

use std::{fs, path::Path};

use pgherd_backup::{
    catalog::{CatalogError, list_readable},
    store::ObjectStore,
    wal::{OwnerError, find_origin, new_origin, read_owner, refuse_used, render_origin, render_restore},
};
use pgherd_core::{
    agent_api::Bootstrap,
    backup::record::{BackupRecord, ClusterLocation},
    cluster::{promotions::find_taken_timeline, register::Register},
    postgres::timeline::TimelineId,
};

use crate::{
    archive::upload::{owner::refuse, preconditions::REMEDY},
    base::causes::describe_chain,
    state::{agent::Agent, error::StepError},
    volume::{inherited::read_text, local_state::write_durably},
};

/// Refuses a copy that would archive where another cluster with its data does, or did. Where that can't be found out now, it is before the
/// first segment is written. `source` is the backup that the copy would begin with.
///
/// # Errors
/// [`StepError::Bootstrap`], with what helps.
pub async fn refuse_used_archive(
    agent: &Agent,
    system_id: &str,
    source: Option<&BackupRecord>,
) -> Result<(), StepError> {
    let config = agent.config();
    let Some(store) = config.store.clone() else { return Ok(()) };
    let location = ClusterLocation { store, cluster: config.cluster.clone(), system_id: system_id.to_owned() };
    let found =
        async { refuse_used(&ObjectStore::connect(&location.store).await?.with_short_timeouts(), &location).await };
    match found.await {
        Err(error) if error.is_refusal() => {
            let why = advise(&error, &location, source).await;
            Err(StepError::Bootstrap { what: "this cluster cannot archive its WAL there", why })
        }
        Err(error) if may_pass(&error) && is_source_store(&config.bootstrap, &location.store.endpoint) => {
            let why = describe_chain(&error);
            Err(StepError::NotYet(format!("waiting to see whether this cluster's own archive has newer data: {why}")))
        }
        Err(error) => {
            tracing::warn!(error = %describe_chain(&error), "failed to find out whether another cluster uses the archive");
            Ok(())
        }
        Ok(()) => Ok(()),
    }
}

fn may_pass(error: &OwnerError) -> bool {
    matches!(error, OwnerError::Store(error) | OwnerError::Catalog(CatalogError::Store(error)) if error.may_pass())
}

/// The recovery needs that store anyway. Another store may be gone for good, and must not hold up a recovery from its mirror.
fn is_source_store(bootstrap: &Bootstrap, endpoint: &str) -> bool {
    matches!(bootstrap, Bootstrap::Recovery { from, .. } if from.cluster.store.endpoint == endpoint)
}

/// After a second disaster, the manifest still names the source of the first recovery, and the newest data lies where the cluster archived.
/// Whoever only changed the prefix would silently lose that data.
async fn advise(error: &OwnerError, location: &ClusterLocation, source: Option<&BackupRecord>) -> String {
    let listed =
        async { list_readable(&ObjectStore::connect(&location.store).await?.with_short_timeouts(), location).await };
    let holds = match listed.await.map(|mut found| found.backups.pop()) {
        Ok(Some(newest)) if source.is_some_and(|source| source.order() >= newest.order()) => return refuse(error).text,
        Ok(Some(newest)) => {
            format!("It holds later data of this cluster: its newest backup ended at {}", newest.stopped_at)
        }
        Ok(None) => return format!("{error}. It holds no backup that could be recovered instead: {REMEDY}"),
        Err(unread) => {
            format!("It may hold later data of this cluster: its backups can't be listed ({})", describe_chain(&unread))
        }
    };
    format!(
        "{error}. {holds}. To get that data back, point spec.bootstrap.recovery.from there (cluster: {}, and an objectStore with bucket: {} \
         and prefix: {:?}). Only then, or to do without that data, {REMEDY}",
        location.cluster, location.store.bucket, location.store.prefix
    )
}

/// After a restore in place. A restore to before a takeover brings back a former origin, with which the cluster could not archive.
pub(super) async fn keep_origin(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<(), StepError> {
    let failed = |why| StepError::Bootstrap { what: "the restored data could not archive its WAL", why };
    let owner = read_owner(store, location).await.map_err(|error| failed(describe_chain(&error)))?;
    let Some(owner) = owner.filter(|owner| !owner.former.is_empty()) else { return Ok(()) };
    let config = agent.config();
    let is_own = owner.origin == config.origin || owner.uid.as_ref() == Some(&config.uid);
    let origin = owner.origin.filter(|_| is_own);
    let origin = origin.ok_or_else(|| failed(format!("{} has taken over the archive", owner.cluster)))?;
    name_origin(&agent.layout.pgdata, agent.server.postgres.control().await?.timeline, &origin)
}

/// Gives the timeline that a recovery began an origin of its own, and returns it.
pub fn give_origin(pgdata: &Path, timeline: TimelineId) -> Result<String, StepError> {
    let origin = new_origin();
    name_origin(pgdata, timeline, &origin).map(|()| origin)
}

/// Notes in the history of restored data which timeline the user has given up, so that a standby does not report its commits as lost.
pub(super) async fn name_restore(agent: &Agent, register: &Register) -> Result<(), StepError> {
    let Some(left) = find_taken_timeline(register) else { return Ok(()) };
    add_line(&agent.layout.pgdata, agent.server.postgres.control().await?.timeline, &render_restore(left))
}

fn name_origin(pgdata: &Path, timeline: TimelineId, origin: &str) -> Result<(), StepError> {
    let text = read_text(&pgdata.join("pg_wal").join(format!("{timeline}.history")));
    if find_origin(&text) == Some(origin) { Ok(()) } else { add_line(pgdata, timeline, &render_origin(origin)) }
}

/// To be called while no server runs, and before anybody can have the file.
fn add_line(pgdata: &Path, timeline: TimelineId, line: &str) -> Result<(), StepError> {
    let path = pgdata.join("pg_wal").join(format!("{timeline}.history"));
    let written = fs::read(&path).and_then(|text| write_durably(&path, &[&text, line.as_bytes()].concat()));
    written.map_err(|source| StepError::Files { action: "add a line to", path, source })
}
