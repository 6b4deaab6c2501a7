//! Reads the archived WAL to prove that a recovery gets to its target. PostgreSQL finds out only after the whole restore ("recovery ended
//! before configured recovery target was reached"). Only a few segments are in memory at a time.

use futures::{Stream, StreamExt, stream};
use jiff::Timestamp;
use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    postgres::lsn::Lsn,
};
use tokio::task::spawn_blocking;
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{
    ProofError,
    reach::{Piece, Reach},
    search::{Found, Goal, Search},
    search_log::{NameSearch, SearchLog},
    target::Target,
};
use crate::{
    store::{LONG_RETRY_BUDGET, ObjectStore},
    wal::{self, Event, EventKind, RecordReader, WalError, last_record},
};

/// The search reads this many bytes of WAL ahead, in parallel. It shares the pod's memory with a PostgreSQL that serves.
const AHEAD_BYTES: u64 = 64 << 20;
/// It has at least this many requests under way, and at most that many.
const REQUESTS: (usize, usize) = (2, 16);

/// Where a recovery ends.
pub(super) enum Stop {
    EndOfBackup,
    EndOfArchive,
    /// Behind the record that begins here; with its time, if it is the last commit up to a target.
    Behind(Lsn, Option<Timestamp>),
}

/// The archive behind a backup.
pub(super) struct Archive<'a> {
    pub(super) store: &'a ObjectStore,
    pub(super) location: &'a ClusterLocation,
    pub(super) backup: &'a BackupRecord,
    pub(super) reach: &'a Reach,
    pub(super) log: &'a SearchLog,
}

impl Archive<'_> {
    pub(super) async fn find_stop(&self, target: &Target) -> Result<Stop, ProofError> {
        let has_gaps = self.reach.gap_count > 0;
        match target {
            Target::EndOfBackup => Ok(Stop::EndOfBackup),
            Target::EndOfArchive if has_gaps => Err(self.explain_gaps().await),
            Target::EndOfArchive => Ok(Stop::EndOfArchive),
            Target::Time(time) => self.find_time(*time).await,
            Target::Lsn(lsn) => self.find_lsn(*lsn).await,
            Target::Name(name) => self.find_name(name).await,
        }
    }

    /// A name that is mistyped is asked for again and again, so only new WAL is read after a refusal.
    async fn find_name(&self, name: &str) -> Result<Stop, ProofError> {
        let (id, timeline) = (self.backup.id.clone(), self.reach.history.timeline);
        let asked = NameSearch { place: self.location.place(), backup_id: id.clone(), timeline, name: name.to_owned() };
        // The last segment is read again, because a record may begin in it and end in the next one.
        let again = self.log.absent_until(&asked).map(|end| Lsn(end.0.saturating_sub(self.backup.wal_segment_bytes)));
        let from = again.unwrap_or_default().max(self.backup.stop_lsn);
        match self.search(Goal::Name(asked.name.clone()), from).await? {
            Some(Found::Record(at)) => Ok(Stop::Behind(at, None)),
            _ => {
                self.log.note_absent(asked, self.reach.end);
                match self.reach.gap_count {
                    0 => Err(ProofError::NoRestorePoint { name: name.to_owned(), id }),
                    _ => Err(self.explain_gaps().await),
                }
            }
        }
    }

    async fn find_time(&self, target: Timestamp) -> Result<Stop, ProofError> {
        let BackupRecord { id, stop_lsn, stopped_at, .. } = self.backup.clone();
        // From the end first, so that a refusal does not cost all the WAL.
        let last = observe_last_time(self.store, self.location, self.backup, self.reach).await;
        let refuse = |last| ProofError::NotReached { target, last, gap: self.reach.gaps.first().cloned() };
        match last {
            // The time that is shown for a backup stands for that backup, also while no later WAL is archived.
            Ok(None) if stopped_at.parse().ok() == Some(target) => return Ok(Stop::EndOfBackup),
            Ok(last) if last < Some(target) => return Err(refuse(last)),
            Ok(_) => {}
            Err(ref error) => {
                tracing::warn!(%error, "the end of the archive can't be read; the target may lie before it")
            }
        }
        match self.search(Goal::Time(target), stop_lsn).await? {
            Some(Found::Commit(at, time)) => Ok(Stop::Behind(at, Some(time))),
            Some(Found::Start) => Ok(Stop::EndOfBackup),
            Some(Found::BeforeStart) => Err(ProofError::AfterTarget { id, stop_lsn, stopped_at }),
            _ => Err(refuse(last?)),
        }
    }

    async fn find_lsn(&self, target: Lsn) -> Result<Stop, ProofError> {
        let (timeline, written) = (self.reach.history.timeline, self.reach.archived);
        match self.search(Goal::Lsn(target), target).await? {
            Some(Found::Record(at)) => Ok(Stop::Behind(at, None)),
            Some(Found::Commit(at, time)) => Ok(Stop::Behind(at, Some(time))),
            _ if target == self.backup.stop_lsn => Ok(Stop::EndOfBackup),
            _ if target > written => Err(ProofError::Ahead { target, timeline, written }),
            _ if self.reach.gap_count > 0 => Err(self.explain_gaps().await),
            _ => Err(ProofError::NoRecord { target, timeline, reachable: self.find_last().await }),
        }
    }

    /// Reads every segment in turn: times in the WAL can go back, so a bisection could pass a commit that is later than the target.
    async fn search(&self, goal: Goal, from: Lsn) -> Result<Option<Found>, ProofError> {
        let (numbers, bytes) = (self.reach.numbers(from), self.backup.wal_segment_bytes.max(1));
        // A position is found in the first segment as a rule. Any other search is long, and outlasts an outage of the store.
        let (store, requests) = match goal {
            Goal::Lsn(_) => (self.store.clone(), 1),
            _ => {
                let requests = usize::try_from(AHEAD_BYTES / bytes).unwrap_or(usize::MAX).clamp(REQUESTS.0, REQUESTS.1);
                (self.store.with_retry_budget(LONG_RETRY_BUDGET, &CancellationToken::new()), requests)
            }
        };
        let progress = self.log.begin((numbers.end - numbers.start).saturating_mul(bytes));
        let (mut search, mut reads) =
            (Search::new(goal, from), read_ahead(&store, self.location, self.reach, from, requests));
        while !search.is_over()
            && let Some((piece, segment)) = reads.next().await
        {
            let segment = segment?;
            search = spawn_blocking(move || search.read(&segment, piece.span.start)).await.map_err(WalError::from)?;
            progress.advance(bytes);
        }
        Ok(search.found())
    }

    async fn explain_gaps(&self) -> ProofError {
        let reachable = self.find_last().await;
        ProofError::Missing { count: self.reach.gap_count, names: self.reach.gaps.clone(), reachable }
    }

    /// The last position that works as a target; None where that cannot be told.
    async fn find_last(&self) -> Option<Lsn> {
        let (segment, begin) = self.read(self.reach.numbers(self.backup.stop_lsn).next_back()).await.ok()??;
        last_record(&segment, begin).filter(|last| *last > self.backup.stop_lsn)
    }

    async fn read(&self, number: Option<u64>) -> Result<Option<(Vec<u8>, Lsn)>, ProofError> {
        let Some(piece) = number.map(|number| self.reach.piece(number)) else { return Ok(None) };
        Ok(Some((read_piece(self.store, self.location, &piece).await?, piece.span.start)))
    }
}

/// The last `target.time` that works from this backup, if any does. Reads segments from the end until one tells.
pub async fn observe_last_time(
    store: &ObjectStore,
    location: &ClusterLocation,
    backup: &BackupRecord,
    reach: &Reach,
) -> Result<Option<Timestamp>, ProofError> {
    let mut last = None;
    for number in reach.numbers(backup.stop_lsn).rev() {
        let piece = reach.piece(number);
        let segment = read_piece(store, location, &piece).await?;
        let reading = spawn_blocking(move || find_last_time(&segment, piece.span.start));
        let (time, is_final) = reading.await.map_err(WalError::from)?;
        last = last.max(time);
        if is_final {
            break;
        }
    }
    Ok(last.filter(|last| Target::Time(*last).is_after(backup)))
}

/// Also tells whether that is final: before a checkpoint there can be later times than its own.
fn find_last_time(segment: &[u8], begin: Lsn) -> (Option<Timestamp>, bool) {
    let (mut last, mut is_final) = (None, false);
    RecordReader::default().read(segment, begin, |record| {
        if let Some(event) = Event::parse(record) {
            last = last.max(Some(event.time));
            is_final |= event.kind != EventKind::Checkpoint;
        }
    });
    (last, is_final)
}

/// The segments from the one that holds `from` to the end of the reach, in their order. Up to `requests` of them are read at a time.
pub(crate) fn read_ahead<'a>(
    store: &'a ObjectStore,
    location: &'a ClusterLocation,
    reach: &'a Reach,
    from: Lsn,
    requests: usize,
) -> impl Stream<Item = (Piece, Result<Vec<u8>, ProofError>)> + Send + Unpin + 'a {
    let reads = stream::iter(reach.numbers(from)).map(move |number| {
        let (store, location, piece) = (store.clone(), location.clone(), reach.piece(number));
        // Each read is a task, so that it goes on while a segment is searched.
        let task = AbortOnDropHandle::new(tokio::spawn(async move { read_piece(&store, &location, &piece).await }));
        async move { (reach.piece(number), task.await.unwrap_or_else(|error| Err(WalError::from(error).into()))) }
    });
    reads.buffered(requests)
}

/// A whole segment, with zeros behind the part that counts.
pub(super) async fn read_piece(
    store: &ObjectStore,
    location: &ClusterLocation,
    Piece { name, span }: &Piece,
) -> Result<Vec<u8>, ProofError> {
    let segment = Box::pin(wal::read(store, location, name)).await?;
    let mut segment = segment.ok_or_else(|| ProofError::missing(name.clone()))?;
    let kept = usize::try_from(span.end.bytes_since(span.start)).unwrap_or(usize::MAX);
    segment.get_mut(kept..).unwrap_or_default().fill(0);
    Ok(segment)
}
