//! Lowers the priority of busy client sessions. All processes of a container share its CPU limit equally, so with a hundred busy sessions
//! the agent, its own session and the WAL senders would each get a hundredth. A process can lower priorities without any privilege, but it
//! can't raise them. A session therefore keeps the lower priority, which matters only while the container is short of processor time.

use std::path::Path;

use rustix::process::{Pid, setpriority_process};

use super::stray;

/// A process with this niceness gets about a ninth of the processor time of the others.
const NICENESS: i32 = 10;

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

/// Lowers the priority of every other process of the server that runs, or waits for a processor.
pub(super) fn lower_busy_clients(pgdata: &Path) {
    for pid in stray::processes(pgdata) {
        if stray::read_state(pid.as_raw()) != Some('R') || !may_be_lowered(&stray::read_title(pid)) {
            continue;
        }
        // It may have ended, or have an even lower priority already.
        if let Some(Err(error)) = Pid::from_raw(pid.as_raw()).map(|pid| setpriority_process(Some(pid), NICENESS)) {
            tracing::debug!(error = %error, pid = pid.as_raw(), "the priority of a session was not lowered");
        }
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
    fn clients_give_way_and_the_processes_that_commits_depend_on_do_not() {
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
