//! What is known of this instance's server: its last sample, what it was configured to be, and whom it heard when. Decides nothing.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pgherd_core::{
    agent_api::UpstreamSilence,
    cluster::{
        absence::{BRIEF_ABSENCE_MS, LONG_ABSENCE_MS, StreamMeter, StreamingSample},
        lateness::LatenessMeter,
        mark::{NewCommits, WalMark},
        register::{MemberId, Position, Term},
        wal_rate::WalRate,
    },
    postgres::lsn::Lsn,
    postgres::{content::WalPoint, timeline::TimelineHistory},
};
use tokio::sync::watch;

use crate::{
    base::clock::Boottime,
    postgres::{
        config::Role,
        interface::{Postgres, TIMEOUT},
        probe::Sample,
        roles::WantedRoles,
        sql::SqlError,
        streaming::StreamingWatch,
        upstream::UpstreamState,
    },
    state::{admission::Admission, housekeeping::Housekeeping, vitals::Vitals},
};

/// A sample older than this says nothing about now.
pub const SAMPLE_MAX_AGE: Duration = Duration::from_secs(3);

/// The synchronous settings on their way into effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumProgress {
    /// `synchronous_standby_names` as written into the configuration.
    pub names: String,
    /// The members in it.
    pub members: Vec<MemberId>,
    /// How many of them a commit waits for.
    pub acks: u32,
    /// Since when this is in the configuration.
    pub since: Boottime,
    /// Flushed position once the setting was in effect.
    pub barrier: Option<Lsn>,
    /// `acks` of the members have flushed the barrier.
    pub passed: bool,
}

impl QuorumProgress {
    /// The position that as many voters have flushed as a commit waits for. None while commits wait for nobody.
    fn find_acknowledged(&self, term: Term, sample: &Sample) -> Option<Lsn> {
        let flushed_by = |member: &MemberId| {
            let senders = sample.standbys.iter().filter(|it| it.member == *member && it.term == Some(term));
            senders.map(|standby| standby.flush_lsn.min(sample.received)).max()
        };
        let mut flushed: Vec<Lsn> = self.members.iter().filter_map(flushed_by).collect();
        flushed.sort_by(|a, b| b.cmp(a));
        let in_effect = sample.synchronous_standby_names == self.names;
        flushed.get((self.acks as usize).checked_sub(1)?).copied().filter(|_| in_effect)
    }
}

/// When something last came from the pod that is followed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Heard {
    upstream: String,
    at: Boottime,
}

pub struct Server {
    pub postgres: Arc<dyn Postgres>,
    /// Whether clients are let in.
    pub admission: Admission,
    /// Whether a standby gets its WAL.
    pub streaming: StreamingWatch,
    /// When the disk and PostgreSQL last showed that they work.
    pub vitals: Vitals,
    pub(crate) housekeeping: tokio::sync::Mutex<Housekeeping>,
    samples: watch::Sender<Option<Sample>>,
    wal_rate: Mutex<WalRate>,
    role: watch::Sender<Option<Role>>,
    heard: Mutex<Option<Heard>>,
    quorum: Mutex<QuorumProgress>,
    upstream: Mutex<Option<UpstreamState>>,
    applied_roles: Mutex<Option<(u64, WantedRoles)>>,
    upstream_met_at: Mutex<Option<Boottime>>,
    diverged: AtomicBool,
    mark: Mutex<Option<WalMark>>,
    stream_meter: Mutex<StreamMeter>,
    lateness: Mutex<LatenessMeter>,
    has_seen_primary: AtomicBool,
    is_handing_over: AtomicBool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Server {
    #[must_use]
    pub fn new(postgres: Arc<dyn Postgres>) -> Self {
        Self {
            postgres,
            admission: Admission::default(),
            streaming: StreamingWatch::default(),
            vitals: Vitals::default(),
            housekeeping: tokio::sync::Mutex::default(),
            samples: watch::Sender::new(None),
            wal_rate: Mutex::default(),
            role: watch::Sender::new(None),
            heard: Mutex::default(),
            quorum: Mutex::default(),
            upstream: Mutex::default(),
            applied_roles: Mutex::default(),
            upstream_met_at: Mutex::default(),
            diverged: AtomicBool::new(false),
            mark: Mutex::default(),
            stream_meter: Mutex::default(),
            lateness: Mutex::default(),
            has_seen_primary: AtomicBool::new(false),
            is_handing_over: AtomicBool::new(false),
        }
    }

    /// The last sample, if it is about the process that runs now and recent.
    #[must_use]
    pub fn sample(&self) -> Option<Sample> {
        self.last_sample().filter(|sample| Boottime::now().since(sample.at) <= SAMPLE_MAX_AGE)
    }

    /// It changes with each sample.
    pub(crate) fn subscribe_to_samples(&self) -> watch::Receiver<Option<Sample>> {
        self.samples.subscribe()
    }

    /// The last sample of the process that runs now, however old it is.
    #[must_use]
    pub fn last_sample(&self) -> Option<Sample> {
        self.samples.borrow().clone().filter(|sample| sample.generation == self.postgres.generation())
    }

    /// The process that runs now has answered at least once.
    #[must_use]
    pub fn has_answered(&self) -> bool {
        self.samples.borrow().as_ref().is_some_and(|sample| sample.generation == self.postgres.generation())
    }

    /// Takes a sample over a session of its own and publishes it; for steps that can't wait for the next one.
    pub async fn sample_now(&self) -> Result<Sample, SqlError> {
        let sample = self.postgres.connect(TIMEOUT).await?.sample().await?;
        self.publish_sample(sample.clone());
        Ok(sample)
    }

    pub fn publish_sample(&self, sample: Sample) {
        if let (Some(heard), Some(receiver)) = (lock(&self.heard).as_mut(), &sample.receiver)
            && receiver.streaming
        {
            heard.at = heard.at.max(Boottime(sample.at.0.saturating_sub(receiver.silent_ms * 1_000_000)));
        }
        if sample.in_recovery {
            *lock(&self.wal_rate) = WalRate::default();
        } else {
            lock(&self.wal_rate).note(sample.at.0 / 1_000_000, sample.received, sample.segment_bytes);
        }
        let serves = !sample.in_recovery && matches!(self.role(), Some(Role::Primary { .. }));
        if serves || sample.receiver.as_ref().is_some_and(|receiver| receiver.streaming) {
            self.has_seen_primary.store(true, Ordering::SeqCst);
        }
        self.vitals.answer.note();
        let received = sample.received;
        if self.samples.send_replace(Some(sample)).is_some_and(|before| before.received < received) {
            self.vitals.wal.note();
        }
    }

    /// A primary's position, to be written beside the register; `fence_ms` is how long it may go on after that.
    #[must_use]
    pub fn position(&self, fence_ms: u64) -> Option<Position> {
        let sample = self.last_sample().filter(|sample| !sample.in_recovery)?;
        // A server that is too busy to answer may have gone on writing since its last sample.
        let age = self.vitals.wal.at().since(sample.at).max(SAMPLE_MAX_AGE);
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        let position = lock(&self.wal_rate).position(sample.received, fence_ms.saturating_add(age_ms));
        Some(Position { mark: self.mark(), ..position })
    }

    /// The last mark of this instance as primary.
    #[must_use]
    pub fn mark(&self) -> Option<WalMark> {
        *lock(&self.mark)
    }

    /// The commits that this primary has flushed after a mark, up to `end`.
    #[must_use]
    pub fn find_commits_after(
        &self,
        mark: WalMark,
        history: &TimelineHistory,
        end: Lsn,
        segment_bytes: u64,
    ) -> NewCommits {
        match mark.flushed.filter(|from| from.lsn <= end && history.contains(from.timeline, from.lsn)) {
            Some(from) => self.postgres.find_new_commits(history, &(from.lsn..end), segment_bytes),
            None => NewCommits::Unknown,
        }
    }

    /// Takes the next mark from a sample of the primary of `term`. The first one continues `of_lease`. `is_stalled` says that nothing
    /// advances on that primary.
    pub fn note_mark(
        &self,
        term: Term,
        of_lease: WalMark,
        history: &TimelineHistory,
        sample: &Sample,
        is_stalled: bool,
    ) {
        let serves =
            matches!(self.role(), Some(Role::Primary { .. })) && sample.generation == self.postgres.generation();
        if !serves || sample.in_recovery {
            return;
        }
        let last = self.mark().filter(|last| last.term == term);
        // Every position of a mark is the end of a record, because a crash or a promotion drops the beginning of an unfinished one.
        let to_point = |flushed: Lsn| {
            let search = || self.postgres.find_record_end(history, flushed, sample.segment_bytes);
            WalPoint::of_flush(history, flushed).or_else(|| Some(WalPoint::on(history, search()?)))
        };
        let (before, end) = (last.unwrap_or(of_lease), to_point(sample.received));
        // The time of an absent replica goes on counting while the end is unknown.
        if end.is_none() && last.is_none() {
            return;
        }
        let searched_to = end.map_or(sample.received, |end| end.lsn);
        let found = self.find_commits_after(before, history, searched_to, sample.segment_bytes);
        let [Some(flushed), committed] = before.extend(history, end, found) else { return };
        // A backup is among the standbys too, but it names no term.
        let replicas = sample.standbys.iter().filter(|standby| standby.term.is_some());
        let slowest = replicas.map(|replica| replica.flush_lsn).min().filter(|slowest| *slowest < flushed.lsn);
        let flushed_by_all = slowest.map_or(Some(flushed), to_point).map_or(Lsn::ZERO, |point| point.lsn);
        let [streamed, overdue] = {
            let mut meter = lock(&self.stream_meter);
            meter.note(StreamingSample { term, at_ms: sample.at.0 / 1_000_000, flushed_by_all, is_stalled });
            let find = |window_ms| meter.find_streamed(window_ms).filter(|lsn| *lsn > Lsn::ZERO);
            [BRIEF_ABSENCE_MS, LONG_ABSENCE_MS].map(|window_ms| Some(WalPoint::on(history, find(window_ms)?)))
        };
        let acknowledged = self.quorum().find_acknowledged(term, sample).and_then(to_point);
        let (flushed, next_xid) = (Some(flushed), sample.next_xid);
        let next =
            WalMark { term, flushed, acknowledged, streamed, overdue, committed, next_xid, ..WalMark::default() };
        *lock(&self.mark) = Some(last.map_or(next, |last| last.followed_by(next)));
    }

    /// Takes in a sample, and returns the replicas that are too slow for commits to wait for them.
    pub fn note_lateness(&self, sample: &Sample) -> Vec<MemberId> {
        if sample.in_recovery {
            return Vec::new();
        }
        lock(&self.lateness).note(sample.at.0 / 1_000_000, sample.received, &sample.standbys)
    }

    /// Since this agent started, its server has been the primary or has streamed from one. Before that, nothing shows that the volume
    /// is the one with which the cluster ran last.
    #[must_use]
    pub fn has_seen_primary(&self) -> bool {
        self.has_seen_primary.load(Ordering::SeqCst)
    }

    /// What the server was last configured to be.
    #[must_use]
    pub fn role(&self) -> Option<Role> {
        self.role.borrow().clone()
    }

    pub fn set_role(&self, role: Option<Role>) {
        let upstream = match &role {
            Some(Role::Standby { upstream: Some(upstream), .. }) => Some(&upstream.pod),
            _ => None,
        };
        let mut heard = lock(&self.heard);
        if heard.as_ref().map(|heard| &heard.upstream) != upstream {
            *heard = upstream.map(|upstream| Heard { upstream: upstream.clone(), at: Boottime::now() });
        }
        drop(heard);
        self.role.send_replace(role);
    }

    /// Returns once the server is configured to follow nobody.
    pub async fn await_detached(&self) {
        let detached = |role: &Option<Role>| matches!(role, Some(Role::Standby { upstream: None, .. }));
        // The sender is this one's.
        let _ = self.role.subscribe().wait_for(detached).await;
    }

    /// For how long nothing has come from the pod that is followed; None where nobody is.
    #[must_use]
    pub fn silence(&self) -> Option<UpstreamSilence> {
        let heard = lock(&self.heard).clone()?;
        let ms = u64::try_from(Boottime::now().since(heard.at).as_millis()).unwrap_or(u64::MAX);
        Some(UpstreamSilence { upstream: heard.upstream, ms })
    }

    #[must_use]
    pub fn quorum(&self) -> QuorumProgress {
        lock(&self.quorum).clone()
    }

    pub fn update_quorum(&self, change: impl FnOnce(&mut QuorumProgress)) {
        change(&mut lock(&self.quorum));
    }

    /// What the primary said when it was last met. Nobody is followed who was not met before.
    #[must_use]
    pub fn last_upstream(&self) -> Option<UpstreamState> {
        lock(&self.upstream).clone()
    }

    pub fn note_upstream_state(&self, state: UpstreamState) {
        *lock(&self.upstream) = Some(state);
    }

    /// The primary that is followed, or is about to be, was found to be there and most probably has what this server lacks.
    pub fn note_upstream_met(&self) {
        *lock(&self.upstream_met_at) = Some(Boottime::now());
    }

    /// That was so short a time ago.
    #[must_use]
    pub fn has_met_upstream_within(&self, time: Duration) -> bool {
        lock(&self.upstream_met_at).is_some_and(|at| Boottime::now().since(at) < time)
    }

    /// This standby was found to be on a branch of its own.
    #[must_use]
    pub fn diverged(&self) -> bool {
        self.diverged.load(Ordering::SeqCst)
    }

    pub fn set_diverged(&self, diverged: bool) {
        self.diverged.store(diverged, Ordering::SeqCst);
    }

    /// The step that hands the primary role over is running.
    #[must_use]
    pub fn is_handing_over(&self) -> bool {
        self.is_handing_over.load(Ordering::SeqCst)
    }

    pub fn set_handing_over(&self, is_handing_over: bool) {
        self.is_handing_over.store(is_handing_over, Ordering::SeqCst);
    }

    /// The roles were made since this start of the server, with these credentials.
    #[must_use]
    pub fn roles_are_applied(&self, generation: u64, wanted: &WantedRoles) -> bool {
        lock(&self.applied_roles).as_ref().is_some_and(|(of, applied)| *of == generation && applied == wanted)
    }

    pub fn note_roles(&self, generation: u64, applied: WantedRoles) {
        *lock(&self.applied_roles) = Some((generation, applied));
    }
}
