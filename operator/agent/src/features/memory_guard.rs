//! Lets a client that would exceed the container's memory fail alone. [`pgherd_core::postgres::memory_guard`] decides which.
//!
//! It must act within milliseconds, just when the kernel evicts every page of code that is not in constant use. So one thread only measures
//! and sends signals, and the brakes step in if it is late. Two others do what can be slow then: one reads the processes, and one reports.

mod brakes;
mod paused;
mod watch;

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{
        Arc,
        atomic::Ordering,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread,
    time::Duration,
};

use nix::{
    errno::Errno,
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_backup::memory::LimitedGroup;
use pgherd_core::postgres::memory_guard::{Client, ClientKind, Memory};

use self::brakes::Brakes;
use crate::{
    base::tasks::describe_panic,
    postgres::memory::{Processes, observe_processes},
    state::agent::Agent,
};

/// The name of the thread, and of the task in the log and in the metrics.
const TASK: &str = "memory-guard";
/// The limit, the spec and the processes are read at least this often while the memory is tight, and when it becomes so.
const RENEW_EVERY: Duration = Duration::from_secs(1);
/// At other times little depends on the processes, but the limit and the spec can change.
const RENEW_WITH_ROOM_EVERY: Duration = Duration::from_secs(10);
/// After a failure, the guard tries again after this time.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// The status tells of an intervention for this long.
const REPORTED_FOR: Duration = Duration::from_secs(3600);

/// Starts the thread, which ends with the agent's process.
pub fn start(agent: Arc<Agent>) {
    agent.board.restarts.introduce(TASK);
    let keep_guarding = move || {
        loop {
            let pause = match catch_unwind(AssertUnwindSafe(|| guard(&agent))) {
                Ok(Ok(())) => RENEW_WITH_ROOM_EVERY,
                Ok(Err(error)) => {
                    tracing::warn!(error = %error, "the memory guard has failed, so a large query can get PostgreSQL killed");
                    RETRY_AFTER
                }
                Err(panic) => {
                    agent.board.restarts.report(TASK, &describe_panic(panic.as_ref()), RETRY_AFTER);
                    RETRY_AFTER
                }
            };
            agent.board.update(|status| status.health.memory_shortage = None);
            thread::sleep(pause);
        }
    };
    if let Err(error) = thread::Builder::new().name(TASK.into()).spawn(keep_guarding) {
        tracing::error!(error = %error, "failed to start the memory guard");
    }
}

/// The container's processes at one moment.
#[derive(Clone)]
struct ProcessInventory {
    group: LimitedGroup,
    processes: Processes,
    memory: Memory,
}

/// The fast thread's channels to the two others, which end when it drops them.
struct Helpers {
    requests: Sender<()>,
    inventories: Receiver<ProcessInventory>,
    reports: Sender<(Client, Memory)>,
}

/// Returns when there is nothing to guard.
fn guard(agent: &Agent) -> io::Result<()> {
    let Some(first) = take_inventory(agent)? else { return Ok(()) };
    let ((requests, requested), (found, inventories), (reports, ended)) =
        (mpsc::channel(), mpsc::channel(), mpsc::channel());
    let helpers = Helpers { requests, inventories, reports };
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, move || keep_reporting(agent, &ended))?;
        let inventory_thread =
            thread::Builder::new().spawn_scoped(scope, move || keep_taking_inventories(agent, &requested, &found))?;
        let mut brakes = Brakes::start(scope)?;
        let watched = watch::watch(first, &helpers, &mut brakes).and(brakes.finish());
        drop(helpers);
        inventory_thread.join().unwrap_or_else(|panic| resume_unwind(panic)).and(watched)
    })
}

/// None if there is nothing to guard.
fn take_inventory(agent: &Agent) -> io::Result<Option<ProcessInventory>> {
    let group = if agent.config().is_memory_unguarded { None } else { LimitedGroup::observe() };
    let Some(group) = group else { return Ok(None) };
    let processes = observe_processes(&agent.layout.pgdata)?;
    Ok(Some(ProcessInventory { memory: measure(&group, &processes)?, group, processes }))
}

fn measure(group: &LimitedGroup, processes: &Processes) -> io::Result<Memory> {
    Ok(Memory { limit: group.limit, used: group.observe_used(processes.page_tables)? })
}

/// False if the process is gone.
fn send(pid: i32, signal: Option<Signal>) -> io::Result<bool> {
    match kill(Pid::from_raw(pid), signal) {
        Err(Errno::ESRCH) => Ok(false),
        sent => Ok(sent.map(|()| true)?),
    }
}

fn keep_taking_inventories(
    agent: &Agent,
    requests: &Receiver<()>,
    inventories: &Sender<ProcessInventory>,
) -> io::Result<()> {
    while requests.recv().is_ok() && take_inventory(agent)?.is_some_and(|found| inventories.send(found).is_ok()) {}
    Ok(())
}

fn keep_reporting(agent: &Agent, ended: &Receiver<(Client, Memory)>) {
    loop {
        match ended.recv_timeout(REPORTED_FOR) {
            Ok((victim, memory)) => report(agent, victim, memory),
            Err(RecvTimeoutError::Timeout) => agent.board.update(|status| status.health.memory_shortage = None),
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn report(agent: &Agent, victim: Client, memory: Memory) {
    let whom = match victim.kind {
        ClientKind::Program => "a program in the container",
        ClientKind::IdleSession => "an idle session",
        ClientKind::BusySession | ClientKind::Exiting => "a session",
    };
    agent.server.vitals.sessions_ended_for_memory.fetch_add(1, Ordering::SeqCst);
    let (pid, session_mib, limit_mib) = (victim.pid, victim.size >> 20, memory.limit >> 20);
    let what =
        format!("{whom} with {session_mib} MiB was ended, because the limit of {limit_mib} MiB was nearly reached");
    tracing::warn!(pid, session_mib, limit_mib, "{what}");
    agent.board.update(|status| status.health.memory_shortage = Some(what));
}
