//! Reads the archived WAL to prove that a recovery gets to its target. PostgreSQL finds out only after the whole restore ("recovery ended
//! before configured recovery target was reached"). Only a few segments are in memory at a time.

use futures::StreamExt;
use jiff::Timestamp;
use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    postgres::lsn::Lsn,
};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::{
    ProofError,
    continuity::ArchivedWal,
    download::{count_requests, read_ahead, read_piece},
    reach::Reach,
    search::{Found, Goal, Search},
    search_log::{NameSearch, SearchLog},
    target::Target,
};
use crate::{
    breaks::WalBreak,
    store::{LONG_RETRY_BUDGET, ObjectStore},
    wal::{Event, EventKind, RecordReader, WalChain, WalError, last_record},
};

/// Where a recovery ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Stop {
    EndOfBackup,
    EndOfArchive,
    /// Behind the record that begins here; with its time, if it is the last commit up to a target.
    Behind(Lsn, Option<Timestamp>),
}

impl Stop {
    /// Whether the recovery needs a record that begins at `lsn` or later. That position must lie behind the backup.
    pub(super) fn is_beyond(self, lsn: Lsn) -> bool {
        match self {
            Self::EndOfBackup => false,
            Self::EndOfArchive => true,
            Self::Behind(target, _) => target >= lsn,
        }
    }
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

    /// Reads the WAL at each of these breaks that lies before `stop`, and refuses the recovery if the break is still there.
    pub(super) async fn refuse_breaks(&self, known: &[WalBreak], stop: Stop) -> Result<(), ProofError> {
        for at in known.iter().map(|known| known.lsn).filter(|at| *at >= self.reach.start && stop.is_beyond(*at)) {
            if let Some(end) = self.wal().find_break(at..at).await? {
                return Err(end.into());
            }
        }
        Ok(())
    }

    /// Refuses a recovery if PostgreSQL has stopped at `ended` before, and the cause is still in the WAL.
    pub(super) async fn refuse_repetition(&self, ended: Lsn, stop: Stop) -> Result<(), ProofError> {
        if ended < self.reach.start || !stop.is_beyond(ended) {
            return Ok(());
        }
        self.wal().replayed_to(ended).find_break(ended..ended).await?.map_or(Ok(()), |end| Err(end.into()))
    }

    /// Where PostgreSQL will probably find a target that [`Self::find_stop`] has refused. It checks no record, so it proves nothing. The
    /// result only chooses the last timeline, and says which segments are worth fetching ahead.
    pub(super) async fn estimate_stop(&self, target: &Target) -> Result<Stop, ProofError> {
        let goal = match target {
            Target::EndOfBackup => return Ok(Stop::EndOfBackup),
            Target::EndOfArchive => return Ok(Stop::EndOfArchive),
            Target::Lsn(lsn) => return Ok(Stop::Behind(*lsn, None)),
            Target::Time(time) => Goal::After(*time),
            Target::Name(name) => Goal::Name(name.clone()),
        };
        let (from, store) = (self.backup.stop_lsn, self.patient_store());
        let mut reads = read_ahead(&store, self.location, self.reach, from, count_requests(self.reach));
        let mut search = Search::new(goal, from);
        while !search.is_over()
            && let Some((piece, segment)) = reads.next().await
        {
            let segment = segment?;
            search = spawn_blocking(move || search.read(&segment, piece.span.start)).await.map_err(WalError::from)?;
        }
        Ok(match search.found() {
            Some(Found::Record(at) | Found::Commit(at, _)) => Stop::Behind(at, None),
            _ => Stop::Behind(self.reach.end, None),
        })
    }

    /// Refuses a recovery that replays a `CREATE TABLESPACE`. `last` is a position in its last record.
    pub(super) async fn refuse_new_tablespace(&self, last: Lsn) -> Result<(), ProofError> {
        match self.search(Goal::TablespaceBefore(last), self.backup.stop_lsn).await? {
            Some(Found::Tablespace) => Err(ProofError::TablespaceInUse),
            _ => Ok(()),
        }
    }

    /// Where the record begins with which the backup ends. It may begin in the segment before.
    pub(super) async fn find_last_record_of_backup(&self) -> Result<Lsn, ProofError> {
        let (end, mut reader, mut last) = (self.backup.stop_lsn, RecordReader::default(), None);
        let from = Lsn(end.0.saturating_sub(self.backup.wal_segment_bytes)).max(self.reach.start);
        let pieces = self.reach.numbers(from).map(|number| self.reach.piece(number));
        for piece in pieces.take_while(|piece| piece.span.start < end) {
            let segment = match read_piece(self.store, self.location, &piece).await {
                Err(ProofError::Wal(error)) if error.is_damage() => Vec::new(),
                segment => segment?,
            };
            last = None;
            reader.read(&segment, piece.span.start, |record| {
                last = last.max((record.begin < end).then_some(record.begin))
            });
        }
        last.ok_or(ProofError::NoRecord { target: end, timeline: self.backup.timeline, reachable: None })
    }

    fn wal(&self) -> ArchivedWal<'_> {
        ArchivedWal::new(self.store, self.location, self.reach)
    }

    fn patient_store(&self) -> ObjectStore {
        self.store.with_retry_budget(LONG_RETRY_BUDGET, &CancellationToken::new())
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
        let found = match self.search(Goal::Lsn(target), target).await {
            Err(ProofError::EndsEarly(_)) if target == self.backup.stop_lsn => None,
            found => found?,
        };
        match found {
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
            _ => (self.patient_store(), count_requests(self.reach)),
        };
        let progress = self.log.begin((numbers.end - numbers.start).saturating_mul(bytes));
        let (mut search, mut reads) =
            (Search::new(goal, from), read_ahead(&store, self.location, self.reach, from, requests));
        let mut chain = WalChain::new(self.reach.find_entry(from)..Lsn(u64::MAX), bytes);
        while !search.is_over()
            && let Some((piece, segment)) = reads.next().await
        {
            let begin = piece.span.start;
            let check = move || (segment.as_ref().is_ok_and(|it| chain.read(it, begin).is_ok()), segment, chain);
            let (is_valid, segment);
            (is_valid, segment, chain) = spawn_blocking(check).await.map_err(WalError::from)?;
            if !is_valid && !matches!(&segment, Err(ProofError::Wal(error)) if !error.is_damage()) {
                if let Some(end) = self.wal().find_break(begin..piece.span.end).await? {
                    // The search would skip the damaged records, and the commits among them.
                    let mut valid = segment.unwrap_or_default();
                    valid.get_mut(end.at.lsn.bytes_since(begin) as usize..).unwrap_or_default().fill(0);
                    return search.read(&valid, begin).found().map(Some).ok_or_else(|| end.into());
                }
                chain = WalChain::new(piece.span.end..Lsn(u64::MAX), bytes);
            }
            let segment = segment?;
            search = spawn_blocking(move || search.read(&segment, begin)).await.map_err(WalError::from)?;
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
