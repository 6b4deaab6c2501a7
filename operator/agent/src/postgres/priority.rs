//! Priorities inside the container. All of its processes share its CPU limit equally, so beside a hundred busy sessions the agent would get a
//! hundredth, and could not renew its Lease. PostgreSQL therefore runs with a lower priority than the agent. When it answers late, its busy
//! sessions get an even lower one, which helps the WAL senders and the agent's own session.
//!
//! A process without privileges can lower priorities, but it can't raise them again. That is harmless, because they matter only while the
//! container is short of processor time.

use std::path::Path;

use rustix::process::{Pid, getppid, setpriority_process};
use tokio::process::Child;

use super::stray;

/// A process with this niceness gets about a ninth of the processor time that the agent gets.
const SERVER_NICENESS: i32 = 10;
/// A process with this niceness gets about a seventh of what the server's other processes get.
const BUSY_CLIENT_NICENESS: i32 = 19;

/// The titles of the processes that keep their priority: those that commits and replicas depend on, and the agent's own sessions.
const SPARED: [&str; 10] = [
    "archiver",
    "background writer",
    "checkpointer",
    "io worker",
    "logger",
    "startup",
    "walreceiver",
    "walsender",
    "walwriter",
    "postgres postgres [local]",
];

/// Gives the server's priority to a process that the agent has just started. Its children inherit it.
pub(crate) fn lower_child(child: &Child) {
    // Outside a container, the process would also yield to everything else on the machine.
    let is_in_container = getppid().is_some_and(Pid::is_init);
    if let Some(pid) = child.id().and_then(|pid| i32::try_from(pid).ok()).filter(|_| is_in_container) {
        lower(pid, SERVER_NICENESS);
    }
}

/// Lowers the priority of every other process of the server that runs, or waits for a processor.
pub(super) fn lower_busy_clients(pgdata: &Path) {
    for pid in stray::processes(pgdata) {
        if stray::read_state(pid.as_raw()) == Some('R') && may_be_lowered(&stray::read_title(pid)) {
            lower(pid.as_raw(), BUSY_CLIENT_NICENESS);
        }
    }
}

fn lower(pid: i32, niceness: i32) {
    // It may have ended, or have an even lower priority already.
    if let Some(Err(error)) = Pid::from_raw(pid).map(|pid| setpriority_process(Some(pid), niceness)) {
        tracing::debug!(error = %error, pid, "the priority of a process was not lowered");
    }
}

/// The postmaster has its command line for a title, and so has a session that is just starting.
fn may_be_lowered(title: &str) -> bool {
    title.starts_with("postgres: ") && !SPARED.iter().any(|kind| stray::is_of_kind(title, kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_yield_and_the_processes_that_commits_depend_on_do_not() {
        for (title, is_lowered) in [
            ("postgres: shop: app app 10.244.1.7(41234) DO", true),
            ("postgres: shop: postgres app [local] DO", true),
            ("postgres: shop: parallel worker for PID 71 ", true),
            ("postgres: shop: postgres postgres [local] SELECT", false),
            ("postgres: shop: walsender pgherd_replication 10.244.2.3(5000) streaming 0/3000060", false),
            ("/usr/lib/postgresql/17/bin/postgres\0-D\0/var/lib/pgherd/data/pgdata", false),
        ] {
            assert_eq!(may_be_lowered(title), is_lowered, "{title}");
        }
    }
}
