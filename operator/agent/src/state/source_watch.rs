//! When a follower looks at the source's archive, and what it found last. A look lists all archived WAL, so it is rare while all is well. It
//! runs beside the control loop, which an unreachable store must not hold up.

use std::time::Duration;

use pgherd_backup::{
    breaks::WalBreak,
    recovery_plan::{SourceScan, look_at_source},
    store::ObjectStore,
};
use pgherd_core::{
    agent_api::{PromotionTarget, PromotionVerdict},
    backup::record::ClusterLocation,
    cluster::standby::following::Standstill,
    postgres::lsn::Lsn,
};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{base::causes::describe_chain, postgres::probe::Sample};

/// The time between two looks while all is well.
pub(crate) const USUALLY: Duration = Duration::from_secs(300);

/// The time between two looks while a person or another program may be mending something.
pub(crate) const SOON: Duration = Duration::from_secs(15);

/// When a replay counts as standing still.
const STANDSTILLS: [(Standstill, Duration); 2] =
    [(Standstill::Long, LONG), (Standstill::Brief, Duration::from_secs(5))];
const LONG: Duration = Duration::from_secs(60);

/// One look, finished or not.
struct Scan<T> {
    location: ClusterLocation,
    began: Instant,
    found: T,
}

#[derive(Default)]
pub struct SourceWatch {
    running: Option<Scan<AbortOnDropHandle<Result<SourceScan, String>>>>,
    last: Option<Scan<Result<SourceScan, String>>>,
    /// Looks that began before this time do not count as recent.
    urged_at: Option<Instant>,
    target: Option<PromotionTarget>,
    /// Where the replay is, and since when.
    standing: Option<(Lsn, Instant)>,
    /// Since when PostgreSQL has neither advanced nor waited for WAL.
    busy_since: Option<Instant>,
    /// Where the last segment began at the last look that succeeded.
    pub(crate) last_archived_segment: Option<Lsn>,
    /// The last break that a look has found at the position of the replay.
    broken: Option<WalBreak>,
    /// When a new copy may be tried again, and why the last one failed.
    pub(crate) failed_copy: Option<(Instant, String)>,
    /// When the hosts of a source server were last asked for the present promotion target, and the verdict on their answers.
    pub(crate) hosts: Option<(Instant, PromotionVerdict)>,
}

impl SourceWatch {
    /// Takes in the server's present sample, if it answers.
    pub(crate) fn note_replay(&mut self, sample: Option<&Sample>) {
        let (now, before) = (Instant::now(), self.standing);
        self.standing = sample.map(|it| before.filter(|(lsn, _)| *lsn == it.replayed).unwrap_or((it.replayed, now)));
        let is_busy = sample.is_some_and(|sample| !sample.replay_waits) && self.standing == before;
        self.busy_since = is_busy.then(|| self.busy_since.unwrap_or(now));
    }

    /// The replay has been paused or blocked for a long time.
    pub(crate) fn is_blocked(&self) -> bool {
        self.busy_since.is_some_and(|since| since.elapsed() >= LONG)
    }

    /// Asks for a look that begins now or later.
    pub(crate) fn urge(&mut self) {
        self.urged_at = Some(Instant::now());
    }

    /// What the last look at `location` found, or why it failed.
    pub(crate) fn found(&self, location: &ClusterLocation) -> Option<&Result<SourceScan, String>> {
        self.last.as_ref().filter(|last| last.location == *location).map(|last| &last.found)
    }

    /// The break that keeps the replay at this position.
    pub(crate) fn find_break(&self, reached: Lsn) -> Option<&WalBreak> {
        self.broken.as_ref().filter(|broken| broken.lsn == reached)
    }

    /// Looks once more, for at most `time_limit`, if the replay has ended within a segment that the archive has.
    pub(crate) async fn look_for_break(&mut self, reached: Lsn, time_limit: Duration) {
        let is_within = |last: &&Scan<Result<SourceScan, _>>| {
            last.found.as_ref().is_ok_and(|it| it.outline.has_segment_of(reached))
        };
        if let Some(location) = self.last.as_ref().filter(is_within).map(|last| last.location.clone()) {
            self.begin(location, Some(reached));
            self.collect(time_limit).await;
        }
    }

    fn begin(&mut self, location: ClusterLocation, stands_at: Option<Lsn>) {
        let found = AbortOnDropHandle::new(tokio::spawn(look(location.clone(), stands_at)));
        self.running = Some(Scan { location, began: Instant::now(), found });
    }

    /// The last look began after the last call of [`Self::urge`].
    pub(crate) fn is_recent(&self) -> bool {
        self.last.as_ref().is_some_and(|last| Some(last.began) >= self.urged_at)
    }

    /// How long the replay had stood at its present position when the last look began.
    pub(crate) fn standstill(&self) -> Standstill {
        self.last.as_ref().map_or(Standstill::None, |last| self.standstill_at(last.began))
    }

    fn standstill_at(&self, time: Instant) -> Standstill {
        let stood = self.standing.map_or(Duration::ZERO, |(_, since)| time.saturating_duration_since(since));
        STANDSTILLS.iter().find(|(_, after)| stood >= *after).map_or(Standstill::None, |(standstill, _)| *standstill)
    }

    /// Takes in the running look if it ends within `time_limit`; true then.
    pub(crate) async fn collect(&mut self, time_limit: Duration) -> bool {
        let Some(running) = &mut self.running else { return false };
        let Ok(ended) = timeout(time_limit, &mut running.found).await else { return false };
        let found = ended.unwrap_or_else(|error| Err(describe_chain(&error)));
        if let Ok(SourceScan { outline, broken, .. }) = &found {
            self.broken = broken.clone().or(self.broken.take());
            let last = outline.end().checked_sub(1).map(|number| Lsn(number * outline.segment_bytes));
            let before = std::mem::replace(&mut self.last_archived_segment, last);
            // A replay that has waited for an idle source stands still only from when its next segment is there.
            if let Some((lsn, since)) = &mut self.standing
                && let needed = outline.segment_of(*lsn)
                && before.is_some_and(|before| outline.segment_of(before) < needed)
                && outline.find_absent(needed) > needed
            {
                *since = Instant::now();
            }
        }
        self.last = self.running.take().map(|Scan { location, began, .. }| Scan { location, began, found });
        true
    }

    /// A token is judged only by a look that began after the token was known. True if there is a new promotion target.
    pub(crate) fn note_promotion_target(&mut self, target: Option<&PromotionTarget>) -> bool {
        let has_changed = self.target.as_ref() != target;
        if has_changed {
            (self.target, self.hosts) = (target.cloned(), None);
            self.urge();
        }
        has_changed && target.is_some()
    }

    /// Begins a look if the last one is older than `interval`. A suspicion from the last one is checked again when the replay stands longer.
    /// True if it has begun one.
    pub(crate) fn begin_if_due(&mut self, location: &ClusterLocation, interval: Duration, has_suspicion: bool) -> bool {
        let (now, interval) = (Instant::now(), if self.target.is_some() { interval.min(SOON) } else { interval });
        let is_due = self.last.as_ref().is_none_or(|last| last.location != *location || now >= last.began + interval)
            || !self.is_recent()
            || (has_suspicion && self.standstill_at(now) > self.standstill());
        let begins = is_due && self.running.as_ref().is_none_or(|running| running.location != *location);
        if begins {
            let stands_at = self.standing.map(|(lsn, _)| lsn).filter(|_| self.standstill_at(now) > Standstill::None);
            self.begin(location.clone(), stands_at);
        }
        begins
    }
}

async fn look(location: ClusterLocation, stands_at: Option<Lsn>) -> Result<SourceScan, String> {
    let store = ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?;
    Box::pin(look_at_source(&store.with_short_timeouts(), &location, stands_at))
        .await
        .map_err(|error| describe_chain(&error))
}
