//! Finds out which server takes the writes, and whether the other server's address still leads to another server.

use pgherd_sessions::sql::{Session, SqlError};

use super::side::Side;
use crate::{MigrationError, follow::follower_writes::is_watched};

/// Which server takes the writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    Source,
    Here,
    /// The writes have moved here, and somebody has opened the source, which does not follow. pgherd leaves both as they are.
    HereBesideSource,
}

/// After a cutover that `was_forced`, the source may never have been closed.
pub(crate) async fn find_leader(theirs: &Side, ours: &Side, was_forced: bool) -> Result<Leader, MigrationError> {
    let (we_follow, they_follow) = (ours.follows().await?, theirs.follows().await?);
    let unless_following = if we_follow { Leader::Source } else { Leader::Here };
    let was_left = match theirs.sessions().next() {
        Some(session) => !we_follow && !they_follow && (was_forced || is_watched(session).await?),
        None => false,
    };
    match (theirs.is_open().await?, ours.is_open().await?) {
        (Some(true), Some(false)) => Ok(Leader::Source),
        (Some(false), Some(true)) => Ok(Leader::Here),
        // Cut off while they changed places: whoever follows does not have everything yet.
        (Some(false), Some(false)) => Ok(unless_following),
        // A spec can say how many connections a database takes, also where none may come yet.
        (Some(true), Some(true)) if we_follow != they_follow => {
            let follower = if we_follow { ours } else { theirs };
            follower.close().await?;
            Ok(unless_following)
        }
        (_, Some(true)) if was_left => Ok(Leader::HereBesideSource),
        _ => Err(MigrationError::Refused(
            "some of the databases take writes here and some on the other server: change spec.migration.databases only while writes is Source".to_owned(),
        )),
    }
}

/// What answers at the other server's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answering {
    AnotherPrimary,
    /// The roles were copied, so the login works here too after the user has pointed the old address at this cluster.
    ThisServer,
    Replica,
}

/// The sessions are with that address, and with this server.
pub(crate) async fn identify([theirs, ours]: [&Session; 2]) -> Result<Answering, SqlError> {
    // Two servers don't start in the same microsecond.
    let query = "SELECT pg_is_in_recovery(), extract(epoch FROM pg_postmaster_start_time())::text";
    let (there, here) = (theirs.one(query, &[]).await?, ours.one(query, &[]).await?);
    Ok(match (there.get(0), there.get::<_, &str>(1) == here.get::<_, &str>(1)) {
        (true, _) => Answering::Replica,
        (false, true) => Answering::ThisServer,
        (false, false) => Answering::AnotherPrimary,
    })
}
