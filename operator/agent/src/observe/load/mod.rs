//! Watches the load: what the sessions do, who holds them up, and whether the CPU limit does. It ends no session, and nothing in it may
//! feed [`super::slowness`].
//!
//! It takes no connection of its own. The sampling task lends it its session during its pause, and only while clients are active.

mod cpu;
pub mod saving;
pub mod scans;
pub mod socket;

use pgherd_core::load::{
    LoadSample,
    locks::{Blockage, LockWatch},
    summary::{Summary, Throttled},
    throttling::ThrottleWatch,
};

use self::cpu::CpuCounters;
use crate::{
    base::clock::{Boottime, wall_time},
    postgres::{interface::LocalSession, probe::Sample},
    state::agent::Agent,
};

/// The sessions are looked at this often at most, in milliseconds.
const LOOK_EVERY_MS: u64 = 1_000;
/// The locks are looked at this often while somebody waits for one.
const LOCKS_EVERY_MS: u64 = 3_000;
/// The pause after a look is this many times as long as the look, so that a busy server is asked less often.
const PAUSE_FACTOR: u64 = 20;
const LONGEST_PAUSE_MS: u64 = 8_000;
/// One look stands for no more time than this.
const LONGEST_WEIGHT_MS: u64 = 30_000;
/// The first look follows a sample with an active client, so it stands only for the time since the sample before.
const FIRST_WEIGHT_MS: u64 = 400;
/// The looks go on for this long after the last active client. To look only when one was just seen would distort the averages.
const AWAKE_MS: u64 = 30_000;
/// Without a look for this long, the status no longer repeats what the last one has found.
const OUTDATED_MS: u64 = 60_000;

/// It exists while the clients of one server are active.
#[derive(Debug, Default)]
struct Watching {
    generation: u64,
    busy_at: Boottime,
    looked_at: Option<Boottime>,
    due_at: Boottime,
    locks_due_at: Boottime,
    counters: Option<CpuCounters>,
    locks: LockWatch,
    throttling: ThrottleWatch,
    /// The blockage and the limit that the status has.
    shown: (Option<Blockage>, Option<u64>),
}

/// Keeps the history and the status's `blockage` and `throttling_limit` current.
#[derive(Debug)]
pub(super) struct LoadWatch(Option<Watching>);

impl LoadWatch {
    /// It takes back what an earlier run of the task has shown.
    pub(super) fn new(agent: &Agent) -> Self {
        show_nothing(agent);
        Self(None)
    }

    /// Call this after each attempt to sample.
    pub(super) fn note(&mut self, agent: &Agent, sample: Option<&Sample>) {
        let (now, generation) = (Boottime::now(), agent.server.postgres.generation());
        let is_over = |watching: &mut Watching| {
            let is_outdated = now.millis_since(watching.looked_at.unwrap_or(watching.busy_at)) > OUTDATED_MS;
            let is_idle =
                sample.is_some_and(|it| !it.has_active_clients) && now.millis_since(watching.busy_at) > AWAKE_MS;
            watching.generation != generation || is_outdated || is_idle
        };
        if self.0.take_if(is_over).is_some() {
            show_nothing(agent);
        }
        let Some(sample) = sample.filter(|sample| sample.lockout.is_none()) else { return };
        agent.load.recorder().note_answer(sample.generation, wall_time().as_millisecond());
        if sample.has_active_clients {
            self.0.get_or_insert_with(|| Watching { generation, ..Watching::default() }).busy_at = now;
        }
    }

    pub(super) fn is_due(&self) -> bool {
        self.0.as_ref().is_some_and(|watching| Boottime::now() >= watching.due_at)
    }

    /// Looks at the sessions.
    pub(super) async fn look(&mut self, agent: &Agent, session: &dyn LocalSession) {
        let began = Boottime::now();
        let Some(watching) = &mut self.0 else { return };
        let answer = session.observe_load(began >= watching.locks_due_at).await;
        let mut pause_ms = Boottime::now().millis_since(began) * PAUSE_FACTOR;
        match answer {
            Ok(Some(sample)) => watching.take(agent, sample, began),
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(%error, "failed to look at the sessions, which affects only the history of the load");
                pause_ms = LONGEST_PAUSE_MS;
            }
        }
        watching.due_at = began.plus_millis(pause_ms.clamp(LOOK_EVERY_MS, LONGEST_PAUSE_MS));
    }
}

impl Watching {
    fn take(&mut self, agent: &Agent, sample: LoadSample, at: Boottime) {
        let ms =
            self.looked_at.replace(at).map_or(FIRST_WEIGHT_MS, |last| at.millis_since(last).min(LONGEST_WEIGHT_MS));
        let has_backup = sample.has_backup || agent.archive.local_backups.available_permits() == 0;
        let before = std::mem::replace(&mut self.counters, CpuCounters::observe());
        let throttled = self.counters.zip(before).map(|(now, before)| now.since(before, ms));
        let known = self.shown.clone();
        let blockage = match &sample.queues {
            Some(queues) => self.locks.note(queues, at.0 / 1_000_000),
            None => known.0.clone(),
        };
        // A backup uses all the processor time that the clients leave, so it reaches any limit.
        let limit = match throttled {
            Some(_) if has_backup => known.1,
            Some(Throttled { ms: throttled_ms, limit_millicores }) => {
                self.throttling.note(ms, throttled_ms).then_some(limit_millicores)
            }
            None => None,
        };
        if (&blockage, limit) != (&known.0, known.1) {
            self.shown = (blockage.clone(), limit);
            agent.board.update(|status| (status.health.blockage, status.health.throttling_limit) = (blockage, limit));
        }
        if sample.queues.as_ref().is_some_and(|queues| !queues.is_empty()) {
            self.locks_due_at = at.plus_millis(LOCKS_EVERY_MS);
        }
        if !sample.active.is_empty() {
            agent.load.busy.notify_one();
        }
        let throttled = throttled.filter(|throttled| throttled.ms > 0);
        let summary = Summary { throttled, has_backup, ..Summary::of_sessions(&sample.active, ms) };
        agent.load.recorder().note_sample(summary, sample.queues, ms);
    }
}

fn show_nothing(agent: &Agent) {
    agent.board.update(|status| (status.health.blockage, status.health.throttling_limit) = (None, None));
}
