//! The `.history` files in a follower's pg_wal. PostgreSQL follows the newest timeline that it finds, and does not start if its data is not on
//! that timeline's history. So it gets no such file from the archive: the agent puts here only those that it has checked.

use std::{fs, io, path::Path};

use pgherd_backup::wal::{PLACEHOLDER, WalName};
use pgherd_core::postgres::timeline::TimelineId;

use crate::{error::StepError, local_state::write_durably, postgres::wal_dir::list};

/// A huge timeline number must not fill the volume.
const MAX_PLACEHOLDERS: usize = 10_000;

/// Writes these files, which are sorted newest first. PostgreSQL counts upward from `own` and stops at the first missing number, so the numbers
/// in between get placeholders. The lowest one is written last, and a running server sees all of them at once.
pub(super) fn place_histories(
    pgdata: &Path,
    own: TimelineId,
    files: &[(TimelineId, Vec<u8>)],
) -> Result<(), StepError> {
    let Some((newest, _)) = files.first() else { return Ok(()) };
    let numbers = (own.0..=newest.0).skip(1).take(MAX_PLACEHOLDERS).map(TimelineId);
    for timeline in numbers.collect::<Vec<_>>().into_iter().rev() {
        let content =
            files.iter().find(|(of, _)| *of == timeline).map_or(PLACEHOLDER.as_bytes(), |(_, content)| content);
        let path = pgdata.join("pg_wal").join(format!("{timeline}.history"));
        write_durably(&path, content).map_err(|source| StepError::Files { action: "write", path, source })?;
    }
    Ok(())
}

/// Removes the files of all timelines above `followed`. No server may run.
pub(super) fn remove_histories_above(pgdata: &Path, followed: TimelineId) -> Result<(), StepError> {
    let path = pgdata.join("pg_wal");
    let is_above =
        |name: &String| matches!(WalName::parse(name), Ok(WalName::History(timeline)) if timeline > followed);
    let removed: io::Result<()> =
        list(&path).into_iter().filter(is_above).try_for_each(|name| fs::remove_file(path.join(name)));
    removed.map_err(|source| StepError::Files { action: "remove timeline histories from", path, source })
}
