//! The `.history` files in a follower's pg_wal. PostgreSQL follows the newest timeline that it finds, and does not start if its data is not on
//! that timeline's history. So it gets no such file from the archive: the agent puts here only those that it has checked.

use std::{fs, io, path::Path};

use pgherd_backup::wal::{PLACEHOLDER, WalName, find_origin};
use pgherd_core::{agent_api::PromotionTarget, postgres::timeline::TimelineId};

use crate::{
    state::error::StepError,
    volume::{folders::list_names, inherited::read_text, local_state::write_durably},
};

/// Begins the line that names a promotion target. To PostgreSQL it is a comment.
const PROMOTION: &str = "# pgherd promotion ";

/// A huge timeline number must not fill the volume.
const MAX_PLACEHOLDERS: usize = 10_000;

/// Writes these files, which are sorted newest first. PostgreSQL counts upward from `own` and stops at the first missing number, so the numbers
/// in between get placeholders. The lowest one is written last, and a running server sees all of them at once.
pub(crate) fn place_histories(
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
        list_names(&path)?.into_iter().filter(is_above).try_for_each(|name| fs::remove_file(path.join(name)));
    removed.map_err(|source| StepError::Files { action: "remove timeline histories from", path, source })
}

/// Names the promotion target in the history of the timeline that its promotion has begun. PostgreSQL hands that line on to every replica
/// and every later timeline. No server may run.
pub(super) fn note_promotion(pgdata: &Path, timeline: TimelineId, target: &PromotionTarget) -> Result<(), StepError> {
    let (pg_wal, name) = (pgdata.join("pg_wal"), format!("{timeline}.history"));
    let path = pg_wal.join(&name);
    let write = || {
        write_durably(&path, &[fs::read(&path)?, format!("{PROMOTION}{target}\n").into_bytes()].concat())?;
        // A follower runs without an archiver, so PostgreSQL has not marked the file itself.
        write_durably(&pg_wal.join(format!("archive_status/{name}.ready")), b"")
    };
    write().map_err(|source| StepError::Files { action: "name the promotion in", path: path.clone(), source })
}

/// The origin of this data, if a promotion gave it that origin. A restored copy of promoted data has a later one.
pub(super) fn find_promoted_origin(pgdata: &Path) -> Result<Option<String>, StepError> {
    let Some(text) = read_newest_first(pgdata)?.find(|text| find_origin(text).is_some()) else { return Ok(None) };
    let of_promotion = text.rsplit_once(PROMOTION).and_then(|(_, later)| later.lines().find_map(find_origin));
    Ok(of_promotion.filter(|origin| find_origin(&text) == Some(origin)).map(str::to_owned))
}

/// The last standby in this data's history was promoted for this very target.
pub(super) fn was_promoted_by(pgdata: &Path, target: &PromotionTarget) -> Result<bool, StepError> {
    let find_last = |text: String| text.lines().rev().find_map(|line| line.strip_prefix(PROMOTION).map(str::to_owned));
    Ok(read_newest_first(pgdata)?.find_map(find_last) == Some(target.to_string()))
}

/// The texts of the history files in pg_wal.
fn read_newest_first(pgdata: &Path) -> Result<impl Iterator<Item = String>, StepError> {
    let pg_wal = pgdata.join("pg_wal");
    let names = list_names(&pg_wal)?.into_iter().rev().filter(|name| name.ends_with(".history"));
    Ok(names.map(move |name| read_text(&pg_wal.join(name))))
}
