//! Lets a query that would exceed the container's memory fail alone. [`pgherd_core::postgres::memory_guard`] decides which.
//!
//! It has a thread of its own, because it must act within milliseconds, whatever the agent's other tasks wait for.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{Arc, atomic::Ordering},
    thread,
    time::{Duration, Instant},
};

use nix::{
    errno::Errno,
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_backup::memory::LimitedGroup;
use pgherd_core::postgres::memory_guard::{Client, Memory, SHORTEST_PAUSE, Victims};

use crate::{
    base::tasks::describe_panic,
    postgres::memory::{ProcessMemory, Purpose, observe_own_code, observe_processes},
    state::agent::Agent,
};

/// The name of the thread, and of the task in the log and in the metrics.
const TASK: &str = "memory-guard";
/// The allowances are given again this often, also if the memory in use stays the same. The limit and the spec are read as often.
const RENEW_EVERY: Duration = Duration::from_secs(1);
/// After a failure, the guard tries again after this time.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Starts the thread, which ends with the agent's process.
pub fn start(agent: Arc<Agent>) {
    agent.board.restarts.introduce(TASK);
    let keep_guarding = move || {
        loop {
            let pause = match catch_unwind(AssertUnwindSafe(|| guard(&agent))) {
                Ok(Ok(())) => RENEW_EVERY,
                Ok(Err(error)) => {
                    tracing::warn!(error = %error, "the memory guard has failed, so a large query can get PostgreSQL killed");
                    RETRY_AFTER
                }
                Err(panic) => {
                    agent.board.restarts.report(TASK, &describe_panic(panic.as_ref()), RETRY_AFTER);
                    RETRY_AFTER
                }
            };
            thread::sleep(pause);
        }
    };
    if let Err(error) = thread::Builder::new().name(TASK.into()).spawn(keep_guarding) {
        tracing::error!(error = %error, "failed to start the memory guard");
    }
}

/// Returns when there is nothing to guard, or after a failure or a panic. No process keeps an allowance then.
fn guard(agent: &Agent) -> io::Result<()> {
    let Some(group) = find_group(agent) else { return Ok(()) };
    let watched = catch_unwind(AssertUnwindSafe(|| watch(agent, group)));
    let lifted = observe_processes(&agent.layout.pgdata).iter().try_for_each(|process| allow(process, None));
    watched.unwrap_or_else(|panic| resume_unwind(panic)).and(lifted)
}

fn find_group(agent: &Agent) -> Option<LimitedGroup> {
    if agent.config().is_memory_unguarded { None } else { LimitedGroup::observe() }
}

fn watch(agent: &Agent, mut group: LimitedGroup) -> io::Result<()> {
    let mut watch = Watch::default();
    loop {
        watch.own_code = observe_own_code().max(watch.own_code);
        let (began, mut acted_at) = (Instant::now(), None);
        while began.elapsed() < RENEW_EVERY {
            let mut memory = watch.measure(&group)?;
            if acted_at.is_none_or(|earlier| memory.differs_from(earlier)) || watch.has_allocated(memory) {
                memory = watch.renew(agent, &group)?;
                acted_at = Some(memory);
            }
            thread::sleep(if watch.growing.is_some() { SHORTEST_PAUSE } else { memory.pause() });
        }
        let Some(current) = find_group(agent) else { return Ok(()) };
        group = current;
    }
}

/// What the last look at the processes has found.
#[derive(Default)]
struct Watch {
    victims: Victims,
    page_tables: u64,
    own_code: u64,
    largest: Option<ProcessMemory>,
    /// The largest client, if it is large and has grown. A buffer that doubles uses up its allowance, although it takes no memory yet.
    growing: Option<ProcessMemory>,
}

impl Watch {
    fn measure(&self, group: &LimitedGroup) -> io::Result<Memory> {
        Ok(Memory { limit: group.limit, used: group.observe_used()?.saturating_add(self.page_tables + self.own_code) })
    }

    fn has_allocated(&self, memory: Memory) -> bool {
        self.growing.is_some_and(|process| process.observe_allocated_since() > memory.tolerance())
    }

    fn renew(&mut self, agent: &Agent, group: &LimitedGroup) -> io::Result<Memory> {
        let processes = observe_processes(&agent.layout.pgdata);
        self.page_tables = processes.iter().map(|process| process.page_tables).sum();
        let memory = self.measure(group)?;
        act(agent, memory, &processes, &mut self.victims)?;
        let clients = processes.into_iter().filter(|process| process.purpose == Purpose::Client);
        let largest = clients.max_by_key(|process| process.private);
        self.growing = largest.filter(|process| memory.is_large(process.private) && Some(*process) != self.largest);
        self.largest = largest;
        Ok(memory)
    }
}

fn act(agent: &Agent, memory: Memory, processes: &[ProcessMemory], victims: &mut Victims) -> io::Result<()> {
    let as_client = |process: &ProcessMemory| Client { pid: process.pid, private: process.private };
    let clients: Vec<Client> =
        processes.iter().filter(|process| process.purpose == Purpose::Client).map(as_client).collect();
    for process in processes {
        let allowance = match process.purpose {
            Purpose::Client => Some(memory.allowance(as_client(process), &clients)),
            Purpose::Postmaster => Some(memory.first_allowance(&clients)),
            Purpose::Other => None,
        };
        allow(process, allowance)?;
    }
    victims.choose(memory, &clients).map_or(Ok(()), |victim| terminate(agent, victim, memory))
}

fn allow(process: &ProcessMemory, more: Option<u64>) -> io::Result<()> {
    match process.allow(more) {
        Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Cancelling only the query would be unsafe. A cancel that arrives during the commit ends the wait for the replicas, and the client is
/// then told of a commit that a failover could lose.
fn terminate(agent: &Agent, victim: Client, memory: Memory) -> io::Result<()> {
    match kill(Pid::from_raw(victim.pid), Signal::SIGTERM) {
        Err(Errno::ESRCH) => return Ok(()),
        sent => sent?,
    }
    agent.server.vitals.sessions_ended_for_memory.fetch_add(1, Ordering::SeqCst);
    let (pid, session_mib, limit_mib) = (victim.pid, victim.private >> 20, memory.limit >> 20);
    tracing::warn!(
        pid,
        session_mib,
        limit_mib,
        "terminated the largest session, because the memory limit was nearly reached"
    );
    Ok(())
}
