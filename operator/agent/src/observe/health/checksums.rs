//! Counts the pages that have failed their checksum. PostgreSQL forgets its own count after a crash and when statistics are reset, while
//! the damage stays. So the count is kept in a file on the volume until the data directory is replaced.
//!
//! The file lies beside the data directory: inside, backups and pg_rewind would carry it to healthy instances.

use std::{
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::{TIMEOUT, await_next_check};
use crate::{
    base::{
        causes::describe_chain,
        file_work::{self, remove_stale},
        layout::Layout,
    },
    postgres::sql::Session,
    state::{agent::Agent, error::StepError},
    volume::{
        VolumeError,
        stored::{Stored, write_record},
    },
};

/// Includes the row of the shared catalogs. Without data checksums both columns are null.
const FAILURES: &str = "SELECT coalesce(sum(checksum_failures), 0)::int8, \
    coalesce(extract(epoch FROM max(checksum_last_failure)) * 1000000, 0)::int8 FROM pg_stat_database";

/// What `pg_stat_database` says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Reading {
    count: u64,
    /// When the last failure happened, in microseconds since the Unix epoch.
    last_at_us: i64,
}

/// The content of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Record {
    failures: u64,
    /// The last reading that had a new failure.
    counted: Reading,
}

impl Record {
    fn with(self, reading: Reading) -> Self {
        if reading.count == 0 || reading.last_at_us == self.counted.last_at_us {
            return self;
        }
        // If the count has not grown, PostgreSQL has begun to count anew.
        let added = reading.count.checked_sub(self.counted.count).filter(|added| *added > 0).unwrap_or(reading.count);
        Self { failures: self.failures.saturating_add(added), counted: reading }
    }
}

fn locate_record(layout: &Layout) -> PathBuf {
    layout.volume.join("pgherd.checksums.json")
}

/// A file that can't be parsed still shows that there was a failure.
fn read_record(path: &Path) -> Result<Record, VolumeError> {
    match Stored::read(path) {
        Stored::Damaged(_) => Ok(Record { failures: 1, ..Record::default() }),
        stored => Ok(stored.into_result()?.unwrap_or_default()),
    }
}

/// Forgets the failures, because the data directory was made anew.
///
/// # Errors
/// If the file can't be deleted.
pub fn forget(agent: &Agent) -> Result<(), StepError> {
    let path = locate_record(&agent.layout);
    remove_stale(&path).map_err(|source| StepError::Files { action: "remove", path, source })?;
    agent.board.update(|status| status.health.checksum_failures = 0);
    Ok(())
}

/// Keeps the count in the status current; never ends.
pub(super) async fn keep_counting(agent: &Agent) {
    loop {
        let counted = count(agent).await;
        if let Err(error) = &counted {
            tracing::warn!(error = %describe_chain(error), "failed to count checksum failures");
        }
        // The file is looked at more often while it exists, because a person may delete it after a repair.
        let is_clean = counted.is_ok_and(|failures| failures == Some(0));
        await_next_check(agent, &agent.server.postgres.log().clues.damaged_page, !is_clean).await;
    }
}

/// The number of failures, or none if PostgreSQL is down. What the file says is reported in any case.
async fn count(agent: &Agent) -> Result<Option<u64>, StepError> {
    let path = locate_record(&agent.layout);
    let show = |record: Record| agent.board.update(|status| status.health.checksum_failures = record.failures);
    let known = read_record(&path)?;
    if agent.server.sample().is_none_or(|sample| sample.lockout.is_some()) {
        show(known);
        return Ok(None);
    }
    let reading = observe_reading(agent).await.inspect_err(|_| show(known))?;
    let record = known.with(reading);
    // The status comes first: a damaged volume may refuse the write.
    show(record);
    if record != known {
        tracing::error!(failures = record.failures, "a page of this instance has failed its checksum");
        let target = path.clone();
        let written = file_work::run(move || write_record(&target, &record)).await;
        written.map_err(|error| StepError::Files { action: "write", path, source: io::Error::other(error) })??;
    }
    Ok(Some(record.failures))
}

async fn observe_reading(agent: &Agent) -> Result<Reading, StepError> {
    let rows = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?.query(FAILURES, &[]).await?;
    let read =
        |row: &tokio_postgres::Row| Reading { count: row.get::<_, i64>(0).unsigned_abs(), last_at_us: row.get(1) };
    Ok(rows.first().map(read).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_add_up_across_resets_of_the_statistics() {
        let mut record = Record::default();
        let totals = [(0, 0), (2, 10), (2, 10), (3, 20), (0, 0), (1, 30), (1, 40)].map(|(count, last_at_us)| {
            record = record.with(Reading { count, last_at_us });
            record.failures
        });
        assert_eq!(totals, [0, 2, 2, 3, 3, 4, 5]);
    }
}
