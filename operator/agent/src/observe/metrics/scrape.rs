//! One scrape at a time: who comes while one is under way gets its answer.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use pgherd_core::load::WaitKind;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout, timeout_at},
};

use super::{
    custom::{Memory, Server},
    server::Answers,
    text::{Exposition, Figure},
};
use crate::{postgres::config::Role, state::agent::Agent, volume::folders::may_exist};

/// An answer of just now serves once more: nobody keeps PostgreSQL busy by asking over and over.
const FRESH: Duration = Duration::from_secs(1);
/// While an answer has taken this long, busy clients have to yield.
const LATE: Duration = Duration::from_millis(500);
/// For what every instance is asked, if the user's queries follow.
const FIRST: Duration = Duration::from_secs(4);
/// For everything: a Prometheus waits for ten seconds if it is told nothing else.
const WHOLE: Duration = Duration::from_secs(9);

const TOOK: Figure<'static> = Figure::gauge("pg_exporter_last_scrape_duration_seconds", "Time that this scrape took");
const CUT: Figure<'static> =
    Figure::gauge("pg_exporter_last_scrape_error", "1 when metrics are missing for want of time");
const INTERVENTIONS: Figure<'static> = Figure::counter(
    "pgherd_memory_guard_interventions_total",
    "Queries that were refused memory, and sessions that were terminated because of their memory",
);
const LOAD: Figure<'static> = Figure::counter(
    "pgherd_session_active_seconds_total",
    "Time that sessions were active, by what they waited for; its rate is the average number of such sessions",
);
const RESTARTS: Figure<'static> = Figure::counter(
    "pgherd_agent_task_restarts_total",
    "Times that a background task of the agent has ended by mistake, and was started again",
);

/// Makes the answers.
pub(super) struct Scraper {
    agent: Arc<Agent>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When it was complete, and what it was.
    last: Option<(Instant, Arc<str>)>,
    memory: Memory,
    answers: Answers,
    /// The start of the server that gave these answers.
    generation: u64,
}

impl Scraper {
    pub(super) fn new(agent: Arc<Agent>) -> Self {
        Self { agent, state: Mutex::default() }
    }

    /// The metrics as they are now.
    pub(super) async fn scrape(&self) -> Arc<str> {
        let asked = Instant::now();
        let mut state = self.state.lock().await;
        if let Some((at, last)) = &state.last
            && *at + FRESH > asked
        {
            return Arc::clone(last);
        }
        let started = Instant::now();
        let mut metrics = Exposition::default();
        let has_queries = self.agent.config().monitoring.as_ref().is_some_and(|it| !it.queries.is_empty());
        let first = timeout_at(started + if has_queries { FIRST } else { WHOLE }, self.refresh(&mut state)).await;
        state.answers.show(started, &mut metrics);
        self.add_load(&mut metrics);
        let rest = self.run_queries(&mut state.memory, started + WHOLE, &mut metrics).await;
        self.add_interventions(&mut metrics);
        for (task, count) in self.agent.board.restarts.list() {
            let _ = metrics.add(RESTARTS, &[("task", task)], f64::from(count));
        }
        let _ = metrics.add(CUT, &[], f64::from(u8::from(first.is_err() || !rest)));
        let _ = metrics.add(TOOK, &[], started.elapsed().as_secs_f64());
        let text: Arc<str> = metrics.render().into();
        state.last = Some((Instant::now(), Arc::clone(&text)));
        text
    }

    async fn refresh(&self, state: &mut State) {
        let postgres = &self.agent.server.postgres;
        if std::mem::replace(&mut state.generation, postgres.generation()) != state.generation {
            state.answers = Answers::default();
        }
        let mut refresh = pin!(state.answers.refresh(&self.agent.layout));
        while timeout(LATE, &mut refresh).await.is_err() {
            postgres.slow_down_busy_clients().await;
        }
    }

    fn add_load(&self, metrics: &mut Exposition) {
        let load = self.agent.load.recorder().total().clone();
        for kind in WaitKind::ALL {
            let _ = metrics.add(LOAD, &[("wait", kind.as_str())], Duration::from_millis(load.of(kind)).as_secs_f64());
        }
    }

    fn add_interventions(&self, metrics: &mut Exposition) {
        let server = &self.agent.server;
        let (refused, terminated) = (
            server.postgres.log().failed_allocations(),
            server.vitals.sessions_ended_for_memory.load(Ordering::SeqCst),
        );
        for (action, count) in [("refused", refused), ("terminated", terminated)] {
            let _ =
                metrics.add(INTERVENTIONS, &[("action", action)], f64::from(u32::try_from(count).unwrap_or(u32::MAX)));
        }
    }

    /// Adds what the user's queries give; false if they were broken off. A standby that is about to be promoted has to replay what it has,
    /// and a query can hold that up: there is none from the moment on in which it is detached from its primary.
    async fn run_queries(&self, memory: &mut Memory, until: Instant, metrics: &mut Exposition) -> bool {
        let config = self.agent.config();
        let (Some(monitoring), Some(sample)) = (&config.monitoring, self.agent.server.sample()) else { return true };
        // A copy that is still being made has data that its scripts are yet to mask.
        if monitoring.queries.is_empty()
            || sample.lockout.is_some()
            || (may_exist(&self.agent.layout.building_marker())
                && !matches!(self.agent.server.role(), Some(Role::Following { admits_clients: true, .. })))
            || matches!(self.agent.server.role(), Some(Role::Standby { upstream: None, .. }))
        {
            return true;
        }
        let layout = &self.agent.layout;
        let server = Server {
            layout,
            is_primary: !sample.in_recovery,
            version: (sample.server_version / 10_000, sample.server_version % 10_000),
        };
        tokio::select! {
            biased;
            () = self.agent.server.await_detached() => false,
            () = memory.run(&server, monitoring, until, metrics) => true,
        }
    }
}
