//! Watches the load: what the sessions do, who holds them up, and whether the CPU limit does. It ends no session, and nothing in it may
//! feed [`super::slowness`].
//!
//! It takes no connection of its own. The sampling task lends it its session during its pause, and only while clients are active or
//! somebody asks.

mod cpu;
pub mod saving;
pub mod socket;
mod spills;
pub mod tables;

use std::sync::atomic::Ordering;

use pgherd_core::load::{
    LoadSample, Questions,
    bottleneck::{BottleneckWatch, find_bottleneck},
    counters::CounterWatch,
    holders::{Holder, HolderWatch},
    locks::{Blockage, LockWatch},
    summary::{Summary, Throttled},
    throttling::ThrottleWatch,
};

use self::{cpu::CpuCounters, spills::SpillWatch};
use crate::{
    base::clock::{Boottime, wall_time},
    postgres::{interface::LocalSession, probe::Sample},
    state::agent::Agent,
};

/// The sessions are looked at this often at most, in milliseconds.
const LOOK_EVERY_MS: u64 = 1_000;
/// The locks are looked at this often while a queue lasts.
const LOCKS_EVERY_MS: u64 = 3_000;
/// What holds back VACUUM is looked at this often, and the present is judged for the status.
const HOLDERS_EVERY_MS: u64 = 5_000;
/// The pause after a look is this many times as long as the look, so that a busy server is asked less often.
const PAUSE_FACTOR: u64 = 4;
/// It is also this many milliseconds for each session that the look has met. That is its cost, which its time on a busy machine is not.
const PAUSE_MS_PER_SESSION: u64 = 6;
const LONGEST_PAUSE_MS: u64 = 8_000;
const MANY_CONNECTIONS_PER_SECOND: u64 = 5;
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
    holders_due_at: Boottime,
    counters: Option<CpuCounters>,
    totals: CounterWatch,
    holders: Vec<Holder>,
    bottlenecks: BottleneckWatch,
    locks: LockWatch,
    throttling: ThrottleWatch,
    /// The blockage and the limit that the status has.
    shown: (Option<Blockage>, Option<u64>),
    shown_bottleneck: Option<String>,
}

/// Keeps the history and the status's `blockage`, `bottleneck` and `throttling_limit` current.
#[derive(Debug)]
pub(super) struct LoadWatch {
    watching: Option<Watching>,
    /// A slot also stands still while the clients are idle.
    holders: HolderWatch,
    spills: SpillWatch,
}

impl LoadWatch {
    /// It takes back what an earlier run of the task has shown.
    pub(super) fn new(agent: &Agent) -> Self {
        show_nothing(agent);
        Self { watching: None, holders: HolderWatch::default(), spills: SpillWatch::default() }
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
        if self.watching.take_if(is_over).is_some() {
            show_nothing(agent);
        }
        let Some(sample) = sample.filter(|sample| sample.lockout.is_none()) else { return };
        agent.load.recorder().note_answer(sample.generation, wall_time().as_millisecond());
        if sample.has_active_clients || agent.load.is_asked() {
            self.watching.get_or_insert_with(|| Watching { generation, ..Watching::default() }).busy_at = now;
        }
    }

    /// No client has been active for a while.
    pub(super) fn is_asleep(&self) -> bool {
        self.watching.is_none()
    }

    pub(super) fn is_due(&self) -> bool {
        self.watching.as_ref().is_some_and(|watching| Boottime::now() >= watching.due_at)
    }

    /// Looks at the sessions.
    pub(super) async fn look(&mut self, agent: &Agent, session: &dyn LocalSession) {
        let began = Boottime::now();
        let Some(watching) = &mut self.watching else { return };
        let questions = Questions { locks: began >= watching.locks_due_at, holders: began >= watching.holders_due_at };
        let answer = session.observe_load(questions).await;
        let mut pause_ms = Boottime::now().millis_since(began) * PAUSE_FACTOR;
        match answer {
            Ok(Some(mut sample)) => {
                pause_ms = pause_ms.max((sample.active.len() + sample.just_ended.len()) as u64 * PAUSE_MS_PER_SESSION);
                self.spills.measure(&agent.layout.pgdata, &mut sample).await;
                if let Some(holders) = sample.holders.take() {
                    watching.holders = self.holders.note(holders);
                }
                watching.take(agent, sample, began);
                if questions.holders {
                    watching.holders_due_at = began.plus_millis(HOLDERS_EVERY_MS);
                    watching.show_bottleneck(agent, began);
                }
            }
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
        let unmoved = sample.queues.as_deref().map_or(0, |queues| self.locks.count_unmoved(queues));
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
        let summary = Summary {
            throttled: throttled.filter(|throttled| throttled.ms > 0),
            has_backup,
            holders: self.holders.clone(),
            unmoved_lock_ms: unmoved as u64 * ms,
            ..Summary::of_sample(&sample, ms)
        };
        self.record(agent, sample, summary, (at, ms));
    }

    /// The sample was taken at this time, and stands for so many milliseconds.
    fn record(&mut self, agent: &Agent, sample: LoadSample, summary: Summary, (at, ms): (Boottime, u64)) {
        let mut sessions = sample.active.iter().chain(&sample.just_ended).peekable();
        let is_busy = sessions.peek().is_some();
        let has_client_in_own = sessions.any(|session| session.process.is_none() && session.database == "postgres");
        // A session's own times leave out its wait for the postmaster, which is most of the time in a storm.
        let setup_us = sample.setup_us.unwrap_or_default().max(agent.load.connect_us.load(Ordering::Relaxed));
        let counters = self.totals.note(sample.totals, Some(setup_us), has_client_in_own);
        // The sessions of a storm are too short for most looks to meet one.
        if counters.is_some_and(|it| it.connections * 1_000 >= MANY_CONNECTIONS_PER_SECOND * ms.max(LOOK_EVERY_MS)) {
            agent.load.note_question();
        }
        let queues = sample.queues.map(|queues| self.locks.keep_lasting(queues));
        if queues.iter().flatten().any(|queue| !queue.is_retried()) {
            self.locks_due_at = at.plus_millis(LOCKS_EVERY_MS);
        }
        agent.load.recorder().note_sample(Summary { counters, ..summary }, queues, ms);
        if is_busy || agent.load.is_asked() {
            agent.load.busy.notify_one();
        }
    }

    fn show_bottleneck(&mut self, agent: &Agent, at: Boottime) {
        let present = agent.load.recorder().present(wall_time().as_millisecond());
        let bottleneck = self.bottlenecks.note(present.as_ref().and_then(find_bottleneck), at.0 / 1_000_000);
        if bottleneck != self.shown_bottleneck {
            self.shown_bottleneck.clone_from(&bottleneck);
            agent.board.update(|status| status.health.bottleneck = bottleneck);
        }
    }
}

fn show_nothing(agent: &Agent) {
    agent.board.update(|status| {
        let health = &mut status.health;
        (health.blockage, health.bottleneck, health.throttling_limit) = (None, None, None);
    });
}
