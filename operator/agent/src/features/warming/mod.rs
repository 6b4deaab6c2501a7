//! Cache warming. The primary lists the pages in its buffers, and every instance keeps that list on its volume. An instance reads those
//! pages into the kernel's cache before a switchover to it, after its promotion, and after its start.
//!
//! All of this is only a hint. It holds no lock that a step needs, and a failure is only logged.

mod list;
mod read;

use std::{io, sync::Arc, time::Duration};

use pgherd_core::{
    agent_api::{Phase, Warming},
    cluster::register::Term,
};
use tokio::time::{Instant, timeout};

pub(crate) use self::list::answer_replica;
use self::read::Reader;
use crate::{base::causes::describe_chain, postgres::sql::SqlError, state::agent::Agent};

/// The task looks this often whether the instance has been started or promoted.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// It asks this often whether there is a newer list.
const REFRESH_EVERY: Duration = Duration::from_secs(10);
/// Reads and requests for a list that take longer than this are given up.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// A switchover that begins later than this after the warming asks again.
const DONE_FOR: Duration = Duration::from_secs(30);
/// A cache that is warm already is checked within this time, so the operator never sees that work.
const MOMENT: Duration = Duration::from_millis(400);

#[derive(Debug, thiserror::Error)]
pub(crate) enum WarmingError {
    #[error("failed to list PostgreSQL's buffers with its module pg_buffercache")]
    List(#[from] SqlError),
    #[error("failed to get the list of the primary's buffers")]
    Fetch(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the list of the primary's buffers has an unknown format")]
    Format,
    #[error("failed to use a file on the volume")]
    File(#[from] io::Error),
    #[error("no progress for {} s", STALL_TIMEOUT.as_secs())]
    Stalled,
}

/// Answers `POST /v1/warm`.
pub(crate) async fn begin(agent: &Agent) {
    let finished = agent.warming.finished.notified();
    if agent.board.status().health.warming == Some(Warming::Idle) {
        show(agent, Some(Warming::Reading { percent: 0 }));
        agent.warming.asked.notify_one();
        // After that moment, the operator follows the progress in the status.
        let _goes_on = timeout(MOMENT, finished).await;
    }
}

/// Never ends.
pub async fn keep_warm(agent: Arc<Agent>) {
    let mut task = Task {
        agent: &agent,
        reader: Reader::default(),
        warmed_as: None,
        refresh_at: Instant::now(),
        done_until: Instant::now(),
        last_failure: String::new(),
    };
    task.report(list::load(&agent).await);
    loop {
        let state = if Instant::now() < task.done_until { Warming::Done } else { Warming::Idle };
        show(&agent, (!agent.config().skips_warming).then_some(state));
        agent.warming.finished.notify_waiters();
        tokio::select! {
            biased;
            () = agent.warming.asked.notified() => task.prepare_switchover().await,
            () = task.work_in_background() => {}
        }
    }
}

struct Task<'a> {
    agent: &'a Agent,
    reader: Reader,
    /// The start of PostgreSQL for which the cache was warmed last, and the term that it led.
    warmed_as: Option<(u64, Option<Term>)>,
    refresh_at: Instant,
    done_until: Instant,
    last_failure: String,
}

impl Task<'_> {
    async fn prepare_switchover(&mut self) {
        show(self.agent, Some(Warming::Reading { percent: 0 }));
        let role = Some((self.agent.server.postgres.generation(), None));
        // The known list comes first, because a new one can take all the time that a drain allows.
        let known = self.agent.warming.list.lock().await.checksum;
        let read = self.reader.read_listed(self.agent).await;
        let is_stalled = matches!(read, Err(WarmingError::Stalled));
        self.report(read);
        self.report(list::refresh(self.agent, true).await);
        if !is_stalled && self.agent.warming.list.lock().await.checksum != known {
            self.report(self.reader.read_listed(self.agent).await);
        }
        (self.warmed_as, self.done_until) = (role, Instant::now() + DONE_FOR);
    }

    async fn work_in_background(&mut self) {
        let agent = self.agent;
        agent.tick(LOOK_EVERY).await;
        if agent.config().skips_warming || !is_calm(agent) {
            return;
        }
        let role = Some((agent.server.postgres.generation(), agent.lease.led_term()));
        if self.warmed_as != role && Instant::now() < self.done_until {
            // This is the switchover for which it has warmed its cache.
            (self.warmed_as, self.done_until) = (role, Instant::now());
        } else if self.warmed_as != role {
            // A new primary's own buffers say nothing yet, so it uses the list of the former one.
            if agent.lease.led_term().is_none() {
                self.report(list::refresh(agent, false).await);
            }
            self.report(self.reader.read_listed(agent).await);
            self.warmed_as = role;
        } else if Instant::now() >= self.refresh_at {
            self.report(list::refresh(agent, false).await);
        } else {
            return;
        }
        self.refresh_at = Instant::now() + REFRESH_EVERY;
    }

    /// A failure that repeats itself is logged once.
    fn report(&mut self, outcome: Result<(), WarmingError>) {
        if let Err(error) = outcome.map_err(|error| describe_chain(&error))
            && error != self.last_failure
        {
            tracing::info!(error, "a step of cache warming is skipped, which affects only the speed of queries");
            self.last_failure = error;
        }
    }
}

/// The instance serves, and neither a change of the primary nor a slow server needs its disk.
fn is_calm(agent: &Agent) -> bool {
    let status = agent.board.status();
    let serves = matches!(status.phase, Phase::Primary | Phase::Replica) && status.postgres_up && !status.is_ending;
    serves && status.slowness.is_none() && agent.lease.known().is_some_and(|register| !register.state().is_moving())
}

fn show(agent: &Agent, warming: Option<Warming>) {
    agent.board.update(|status| status.health.warming = warming);
}
