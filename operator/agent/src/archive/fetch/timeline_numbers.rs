//! Numbers of timelines that are taken, although this instance does not know them: those of a primary that it has never followed.
//! PostgreSQL takes the first number whose history it does not find. Two histories under one number could never both be archived.
//!
//! The register knows the timelines of earlier terms. The archive also knows those from before the register. With a quorum it has no others,
//! because nothing is archived before W voters follow (see [`crate::archive`]), and one of them is in every election. So the archive is asked
//! only where no quorum of running members has elected the primary, or where a displaced cluster may have left a timeline.
//!
//! Such a number is held by a history file without content. It must not be the newest one when a standby starts: that would look for WAL of
//! this timeline alone, and find none.

use std::{fs, path::Path, time::Duration};

pub use pgherd_backup::wal::PLACEHOLDER;
use pgherd_backup::{store::ObjectStore, wal};
use pgherd_core::{
    cluster::{promotions::find_taken_timeline, register::Register},
    postgres::timeline::TimelineId,
};
use tokio::time::timeout;

use crate::{
    archive::store_access::own_location,
    base::causes::describe_chain,
    state::{agent::Agent, error::StepError},
    volume::{
        folders::{list_for_cleanup, may_exist},
        local_state::write_durably,
    },
};

/// Nobody can write while the archive is asked: longer than this it is not waited for.
pub(in crate::archive) const TIMEOUT: Duration = Duration::from_secs(2);

/// Keeps PostgreSQL from taking a number above `own` that the register knows.
pub fn hold_known_numbers(pgdata: &Path, register: &Register, own: TimelineId) -> Result<(), StepError> {
    for number in own.0.saturating_add(1)..=find_taken_timeline(register).map_or(0, |taken| taken.0) {
        let path = pgdata.join("pg_wal").join(format!("{}.history", TimelineId(number)));
        if !may_exist(&path) {
            tracing::warn!(
                timeline = number,
                "an earlier primary has used this timeline; the promotion skips its number"
            );
            write_durably(&path, PLACEHOLDER.as_bytes()).map_err(|source| StepError::Files {
                action: "write",
                path,
                source,
            })?;
        }
    }
    Ok(())
}

/// Keeps PostgreSQL from taking a number above `own` whose history is in the archive. What can't be found out in time is left.
pub async fn hold_taken_numbers(agent: &Agent, own: TimelineId) {
    if agent.config().store.is_none() {
        return;
    }
    // One failover waits only once for a store that does not answer.
    if agent.archive.intake.lock().await.timed_out_at.is_some_and(|at| at.elapsed() < TIMEOUT * 2) {
        return tracing::warn!(
            "the timelines in the archive are not listed, because the object store has just failed to answer"
        );
    }
    match timeout(TIMEOUT, find_and_hold(agent, own)).await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => tracing::warn!(why, "failed to list the timelines in the archive"),
        Err(_) => tracing::warn!("the timelines in the archive could not be listed in time"),
    }
}

/// Gives the numbers back that a promotion held and did not get to take: before a start as a standby. Those below a timeline that
/// began stay, for replicas ask for them.
pub fn release_numbers(pgdata: &Path) {
    let folder = pgdata.join("pg_wal");
    for name in list_for_cleanup(&folder).into_iter().rev().filter(|name| name.ends_with(".history")) {
        let path = folder.join(&name);
        // A volume can have a placeholder that a power cut has left empty. A real history is never empty.
        if !fs::read(&path).is_ok_and(|content| content.is_empty() || content == PLACEHOLDER.as_bytes()) {
            return;
        }
        match fs::remove_file(&path) {
            Ok(()) => tracing::info!(file = name, "a timeline's number that no promotion took is free again"),
            Err(error) => tracing::warn!(file = name, error = %error, "failed to free a reserved timeline number"),
        }
    }
}

async fn find_and_hold(agent: &Agent, own: TimelineId) -> Result<(), String> {
    let location = own_location(agent).ok_or_else(|| "the system identifier is not known".to_owned())?;
    let store = ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?;
    for number in own.0.saturating_add(1)..u32::MAX {
        let name = format!("{}.history", TimelineId(number));
        let path = agent.layout.pgdata.join("pg_wal").join(&name);
        // What is here already counts for PostgreSQL as it is.
        if may_exist(&path) {
            continue;
        }
        if !wal::is_archived(&store, &location, &name).await.map_err(|error| describe_chain(&error))? {
            return Ok(());
        }
        write_durably(&path, PLACEHOLDER.as_bytes()).map_err(|error| format!("{}: {error}", path.display()))?;
        tracing::warn!(
            file = name,
            "the archive has an abandoned timeline of this number; the promotion takes the next one"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_given_back_only_above_the_newest_timeline_that_began() {
        let pgdata = tempfile::tempdir().unwrap();
        let folder = pgdata.path().join("pg_wal");
        fs::create_dir(&folder).unwrap();
        let real = "1\t0/3000000\tno recovery target specified\n";
        for (number, content) in [(2, PLACEHOLDER), (3, real), (4, PLACEHOLDER), (5, ""), (6, PLACEHOLDER)] {
            fs::write(folder.join(format!("{}.history", TimelineId(number))), content).unwrap();
        }
        fs::write(folder.join("000000030000000000000003"), "").unwrap();
        release_numbers(pgdata.path());
        assert_eq!(list_for_cleanup(&folder), ["00000002.history", "00000003.history", "000000030000000000000003"]);
    }
}
