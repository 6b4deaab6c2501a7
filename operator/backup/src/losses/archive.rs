//! Lists the losses in a cluster's WAL archive. The search begins with a backup, because only the WAL behind a backup can be recovered.
//! Where the archive has a gap, it goes on with the next backup.

use futures::StreamExt;
use jiff::Timestamp;
use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
        version::{UnknownVersion, VersionLayout},
    },
};
use tokio::task::spawn_blocking;

use super::{Findings, Flaw, Loss, LossSearch, Surroundings, Wanted};
use crate::{
    recovery_plan::{Inventory, ProofError, Reach, read_ahead},
    store::ObjectStore,
    wal::WalError,
};

/// So many segments are read ahead. The search often shares a pod's memory with a PostgreSQL that serves.
const REQUESTS: usize = 2;

/// Why there is no list.
#[derive(Debug, thiserror::Error)]
pub enum LossError {
    #[error(transparent)]
    Archive(#[from] ProofError),
    #[error(transparent)]
    Version(#[from] UnknownVersion),
    #[error("the backup {0} has no valid time")]
    BackupTime(String, #[source] jiff::Error),
    #[error("the search ended unexpectedly")]
    Task(#[from] tokio::task::JoinError),
}

#[derive(Clone, Copy, Debug)]
pub struct LossQuestion {
    pub since: Timestamp,
    /// A transaction must delete or update at least so many rows, in all of its tables together.
    pub min_rows: u64,
    /// The transaction with this position is reported even if it has fewer rows.
    pub include: Option<Lsn>,
    /// See [`Wanted`].
    pub include_until: Option<Lsn>,
    pub with_spans: bool,
    pub with_neighbours: bool,
    /// Whose history is searched. None for the newest one.
    pub timeline: Option<TimelineId>,
}

/// A time in which losses can be neither found nor recovered.
#[derive(Debug)]
pub struct Gap {
    pub from: Timestamp,
    /// The end of the next backup. None if there is no later backup.
    pub to: Option<Timestamp>,
    pub cause: GapCause,
}

#[derive(Debug, thiserror::Error)]
pub enum GapCause {
    #[error("the archive lacks the segment {0}")]
    Missing(String),
    #[error("a segment of the archive is damaged")]
    Unreadable(#[source] WalError),
    #[error(transparent)]
    Flaw(Flaw),
}

#[derive(Debug)]
pub struct LossList {
    /// In the order of their commits.
    pub losses: Vec<Loss>,
    /// Tells the timeline of each loss.
    pub history: TimelineHistory,
    /// The list has all losses between these two times, except for its gaps.
    pub from: Timestamp,
    pub to: Timestamp,
    pub gaps: Vec<Gap>,
    /// The WAL was read up to here.
    pub end: Lsn,
    /// None unless the question asks for the neighbours of a transaction that the WAL has.
    pub surroundings: Option<Surroundings>,
}

/// The search from one backup up to the end of the archive, or up to a gap.
struct Stretch {
    findings: Findings,
    end: Lsn,
    gap: Option<GapCause>,
}

/// Reads the WAL from the newest backup before `since` on, or from the oldest backup if there is none so old.
///
/// # Errors
/// [`LossError`] if there is no backup, or if the store or a key fails. Missing and damaged WAL are gaps of the list instead.
pub async fn list_losses(
    store: &ObjectStore,
    location: &ClusterLocation,
    question: LossQuestion,
) -> Result<LossList, LossError> {
    let inventory = Inventory::observe(store, location).await?;
    let history =
        question.timeline.map_or_else(|| inventory.find_history(None), |timeline| inventory.history(timeline))?;
    let timeline = history.timeline;
    let backups = list_with_times(&inventory, &history)?;
    let before = backups.iter().rfind(|(_, stopped)| *stopped <= question.since);
    let &(mut backup, stopped) = before.or(backups.first()).ok_or(ProofError::NoBackup(timeline))?;
    let from = stopped.max(question.since);
    let mut list =
        LossList { losses: Vec::new(), history, from, to: from, gaps: Vec::new(), end: Lsn::ZERO, surroundings: None };
    loop {
        let reach = inventory.reach(backup, timeline)?;
        let Stretch { findings, end, gap } = search(store, location, backup, &reach, question).await?;
        list.losses.extend(findings.losses);
        list.surroundings = list.surroundings.or(findings.surroundings);
        (list.to, list.end) = (findings.last_time.unwrap_or(list.to).max(list.to), end);
        let Some(cause) = gap else { return Ok(list) };
        let next = backups.iter().find(|(next, _)| next.stop_lsn > end.max(backup.stop_lsn));
        list.gaps.push(Gap { from: list.to, to: next.map(|(_, stopped)| *stopped), cause });
        let Some(&(next, stopped)) = next else { return Ok(list) };
        (backup, list.to) = (next, stopped.max(list.to));
    }
}

/// The whole backups on this history with the times of their ends, the oldest first.
fn list_with_times<'a>(
    inventory: &'a Inventory,
    history: &TimelineHistory,
) -> Result<Vec<(&'a BackupRecord, Timestamp)>, LossError> {
    let with_time = |backup: &'a BackupRecord| {
        Ok((backup, backup.stopped_at.parse().map_err(|error| LossError::BackupTime(backup.id.clone(), error))?))
    };
    inventory.list_usable(Some(history)).map(with_time).collect()
}

async fn search(
    store: &ObjectStore,
    location: &ClusterLocation,
    backup: &BackupRecord,
    reach: &Reach,
    LossQuestion { since, min_rows, include, include_until, with_spans, with_neighbours, .. }: LossQuestion,
) -> Result<Stretch, LossError> {
    let layout = VersionLayout::of(backup.server_version / 10_000)?;
    let wanted = Wanted {
        reachable_from: backup.stop_lsn,
        since,
        min_rows,
        include,
        include_until,
        with_spans,
        with_neighbours,
    };
    let begin = || LossSearch::new(layout, wanted);
    let (mut search, mut end) = (begin(), reach.end);
    let mut gap = reach.gaps.first().cloned().map(GapCause::Missing);
    let mut reads = read_ahead(store, location, reach, backup.start_lsn, REQUESTS);
    while let Some((piece, segment)) = reads.next().await {
        let span = piece.span.clone();
        let cause = match segment {
            Ok(segment) => {
                search = spawn_blocking(move || search.read(&segment, span)).await?;
                match search.flaw() {
                    Some(flaw) => GapCause::Flaw(flaw),
                    None => continue,
                }
            }
            // A backup holds its own WAL, so the archive need not have that. Without it, some names may stay unknown.
            Err(ProofError::Missing { .. }) if span.end <= backup.stop_lsn => {
                search = begin();
                continue;
            }
            Err(ProofError::Missing { .. }) => GapCause::Missing(piece.name),
            Err(ProofError::Wal(error @ (WalError::Decode { .. } | WalError::Foreign { .. }))) => {
                GapCause::Unreadable(error)
            }
            Err(error) => return Err(error.into()),
        };
        (end, gap) = (search.last_record().unwrap_or(piece.span.start), Some(cause));
        break;
    }
    Ok(Stretch { findings: search.finish(), end, gap })
}
