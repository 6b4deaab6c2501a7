//! Asks the archive whether it has WAL that a data directory lacks, or has got another owner. It writes nothing. A store that is slow
//! is not waited for, and `restorability/lost_branches.rs` makes up for that check later.

use pgherd_backup::{
    store::ObjectStore,
    wal::{OwnerError, find_archive_end, validate_owner},
};
use pgherd_core::{agent_api::ArchiveFinding, backup::record::ClusterLocation, postgres::content::Content};
use tokio::time::{Instant, timeout};

use super::timeline_numbers::TIMEOUT;
use crate::{
    archive::store_access::own_location,
    base::causes::describe_chain,
    postgres::lockout::wal::observe_unfinished_end,
    state::{agent::Agent, status::observe_origin},
};

/// How the archive relates to this content.
pub async fn look_beyond(agent: &Agent, own: &Content, segment_bytes: u64) -> ArchiveFinding {
    let Some(location) = own_location(agent) else { return ArchiveFinding::NotAsked };
    let origin = observe_origin(&agent.layout, own.history.timeline);
    let why = match timeout(TIMEOUT, Box::pin(find_end(&location, origin.as_deref(), segment_bytes))).await {
        Ok(Ok(Some(end))) if lacks_wal_of(agent, own, &end, segment_bytes).await => {
            return ArchiveFinding::Further(end);
        }
        Ok(Ok(_)) => return ArchiveFinding::Level,
        Ok(Err(OwnerError::Displaced { by, .. })) => return ArchiveFinding::Displaced(by),
        // The place has never been this cluster's, so it knows nothing of this data.
        Ok(Err(error)) if error.is_refusal() => return ArchiveFinding::NotAsked,
        Ok(Err(error)) => describe_chain(&error),
        Err(_) => {
            agent.archive.intake.lock().await.timed_out_at = Some(Instant::now());
            "the object store did not answer in time".to_owned()
        }
    };
    tracing::warn!(why, "failed to find out whether the archive has newer WAL");
    ArchiveFinding::Unreachable
}

/// The archive ends with a segment, and `own` with a record. After a crash, the rest of that segment may be the beginning of one record.
/// A data directory that has that beginning too lacks nothing.
async fn lacks_wal_of(agent: &Agent, own: &Content, archive: &Content, segment_bytes: u64) -> bool {
    if own.covers(archive) {
        return false;
    }
    match observe_unfinished_end(&agent.layout.pgdata, own.lsn, segment_bytes).await {
        Ok(lsn) => !Content { lsn, ..own.clone() }.covers(archive),
        Err(error) => {
            tracing::warn!(error = %error, "failed to read the end of this instance's WAL");
            true
        }
    }
}

async fn find_end(
    location: &ClusterLocation,
    origin: Option<&str>,
    segment_bytes: u64,
) -> Result<Option<Content>, OwnerError> {
    let store = ObjectStore::connect(&location.store).await?.with_short_timeouts();
    let (owner, end) = tokio::join!(
        validate_owner(&store, location, origin),
        find_archive_end(&store, location, origin, segment_bytes)
    );
    owner?;
    Ok(end?)
}
