//! The divergent tail: what an instance has beyond the served history. It is saved and reported before pg_rewind or a new copy discards
//! it. The object store gets it, or else a folder on the volume. If neither has all of it, the data directory stays (I22).

mod discarded;
mod files;
mod lost_commits;
mod moved_directory;
mod records;
mod retry;
mod segments;

use std::{path::Path, time::Duration};

use pgherd_core::{
    agent_api::DivergentTail,
    backup::lost::LostBranch,
    cluster::removal::commits::{TailStorage, Whereabouts},
};

pub use self::{files::TailFiles, moved_directory::locate_commits_aside, records::Book, retry::look_after_tails};
use crate::{
    base::causes::describe_chain,
    state::{
        agent::Agent,
        archive::tails::{Tail, TailRecord},
    },
    volume::tail_copies,
};

/// A rejoining instance waits this long for the primary to archive the history of its timeline. Commits may wait for that instance.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(3);

/// Saves and reports a tail whose segments are in the folder `wal`, and says where its commits are then. Only the first call for a tail
/// tries to save it. [`look_after_tails`] makes the later attempts.
pub async fn keep_tail(agent: &Agent, book: &mut Book<'_>, wal: &Path, tail: Tail) -> Whereabouts {
    if tail.end <= tail.fork && tail.is_end_known {
        return Whereabouts::Served;
    }
    if let Some(record) = book.find_covering(&tail) {
        return record.report.locate_commits();
    }
    let lost = agent.tail_storage.find_lost(agent, wal, &tail).await;
    save_and_record(agent, book, wal, tail, lost).await
}

async fn save_and_record(
    agent: &Agent,
    book: &mut Book<'_>,
    wal: &Path,
    tail: Tail,
    lost: Option<LostBranch>,
) -> Whereabouts {
    let mut report = DivergentTail {
        timeline: tail.history.timeline,
        from_lsn: tail.fork,
        to_lsn: tail.end,
        kept_at: None,
        error: None,
        lost,
        is_archived: false,
        stored_in: None,
    };
    if tail.end == tail.fork {
        report.error = Some("the WAL that may have followed this position is destroyed".to_owned());
    } else if let Err(why) = save_in_store(agent, wal, &tail, &mut report, HISTORY_TIMEOUT).await {
        book.remove_needless_copies();
        let outcome = match copy_to_volume(agent, wal, &tail).await {
            Ok(folder) => {
                let place = agent.layout.volume.join(&folder);
                report.stored_in = Some(TailStorage::Copy { folder });
                format!("a copy is on the instance's volume, in {}", place.display())
            }
            Err(why) => {
                report.stored_in = report.lost.is_some().then_some(TailStorage::DataDirectory);
                why
            }
        };
        report.error = Some(format!("{why}; {outcome}"));
    }
    tracing::warn!(
        timeline = %report.timeline, from = %tail.fork, to = %tail.end, bytes = tail.end.bytes_since(tail.fork),
        stored_in = %serde_json::json!(report.stored_in), kept_at = report.kept_at.as_deref(), error = report.error.as_deref(),
        "this instance had WAL that the new primary does not have"
    );
    let whereabouts = report.locate_commits();
    book.add(TailRecord { member: tail.member.clone(), report, source: Some(tail) });
    whereabouts
}

/// Notes in `report` what the object store has got. It counts as their storage only once a recovery can reach the lost commits, or never could.
async fn save_in_store(
    agent: &Agent,
    wal: &Path,
    tail: &Tail,
    report: &mut DivergentTail,
    history_timeout: Duration,
) -> Result<(), String> {
    if !tail.can_be_saved() {
        return Err("its WAL is missing or damaged".to_owned());
    }
    if report.kept_at.is_none() {
        let upload = agent.tail_storage.upload(agent, wal, tail).await?;
        report.kept_at = (upload.is_complete || report.lost.is_none()).then_some(upload.prefix);
    }
    if let Some(lost) = &report.lost {
        match agent.tail_storage.archive(agent, wal, tail, lost, history_timeout).await? {
            Some(noted) => (report.lost, report.is_archived) = (Some(noted), true),
            None if report.kept_at.is_none() => {
                return Err("some of its segments are no longer on the volume".to_owned());
            }
            None => tracing::warn!(
                "the archive can't take the lost commits, because another history has the number of their timeline"
            ),
        }
    }
    (report.error, report.stored_in) = (None, Some(TailStorage::Store));
    Ok(())
}

/// Returns the name of the folder with the copy. The folder gets that name only when it is complete.
async fn copy_to_volume(agent: &Agent, wal: &Path, tail: &Tail) -> Result<String, String> {
    if !tail.can_be_saved() {
        return Err("no copy can be made".to_owned());
    }
    let failed = |error| format!("a copy on the volume failed too: {}", describe_chain(&error));
    let unfinished = tail_copies::clear_unfinished(&agent.layout).map_err(failed)?;
    if let Err(why) = agent.tail_storage.copy(agent, wal, tail, &unfinished).await {
        tail_copies::clear_unfinished(&agent.layout).map_err(failed)?;
        return Err(why);
    }
    tail_copies::finish(&agent.layout).map_err(failed)
}
