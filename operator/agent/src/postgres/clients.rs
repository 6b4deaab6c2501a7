//! Ends the sessions of clients on a standby that is about to be promoted: they would read, and write, before enough voters have what this
//! server has. pg_hba.conf keeps new ones out, but not who has come through it before.
//!
//! The postmaster does one thing after another: once it lets a new session in, it has read the files that it was told of before, and
//! whoever was let in under the old ones is a process by now. PostgreSQL does not list those that are still authenticating
//! (before 18 not at all), so they are looked for in /proc. A session that was told to end runs no further command.

use std::{collections::BTreeSet, fs, path::Path, time::Duration};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_core::{agent_api::REPLICATION_ROLE, postgres::memory_guard::ClientKind};
use tokio::time::{Instant, sleep};

use super::{
    memory::observe_session,
    sql::{Session, SqlError},
    stray,
};
use crate::{base::layout::Layout, volume::folders::read_entries};

/// Who is authenticating when the look begins may be a replica of pgherd: it has this long to say who it is.
const GRACE: Duration = Duration::from_millis(100);
const POLL: Duration = Duration::from_millis(5);
/// A session that was told to end usually does so within this time.
const EXIT: Duration = Duration::from_secs(1);
/// State of a listening socket in /proc/net/tcp.
const LISTENS: &str = "0A";

/// Sessions over TCP have an address. The role is not known while they authenticate.
const SESSIONS: &str =
    "SELECT pid, client_addr IS NOT NULL, coalesce(usename::text, '') FROM pg_stat_activity WHERE pid IS NOT NULL";

/// Ends everybody who has come over TCP, except pgherd itself. The server must have been told to let no more clients in before this session was
/// opened.
pub(super) async fn end_clients(session: &Session, layout: &Layout) -> Result<(), SqlError> {
    let (began, mut ended) = (Instant::now(), BTreeSet::new());
    let mut nameless: Option<BTreeSet<i32>> = None;
    loop {
        let mut named = BTreeSet::new();
        for row in session.query(SESSIONS, &[]).await? {
            let (pid, is_remote, role): (i32, bool, String) = (row.get(0), row.get(1), row.get(2));
            if is_remote && role.is_empty() {
                continue;
            }
            named.insert(pid);
            if is_remote && role != REPLICATION_ROLE {
                ended.insert(pid);
            }
        }
        // Only those of the first look can have been let in under the old files.
        let mut left = observe_connected(layout, &named);
        if let Some(first) = &nameless {
            left.retain(|pid| first.contains(pid));
        }
        let in_time = began.elapsed() < GRACE;
        if !in_time {
            ended.append(&mut left);
        }
        for pid in &ended {
            // One that has ended by itself is fine.
            let _ = kill(Pid::from_raw(*pid), Signal::SIGTERM);
        }
        if left.is_empty() {
            break;
        }
        nameless = Some(left);
        sleep(POLL).await;
    }
    if !ended.is_empty() {
        tracing::info!(sessions = ended.len(), "clients that were connected to this standby were disconnected");
    }
    Ok(())
}

/// Ends everybody who has come over TCP. Without a session, a replica of pgherd can't be told from a client, and it connects again.
pub(super) fn end_all_connections(layout: &Layout) {
    for pid in observe_connected(layout, &BTreeSet::new()) {
        // A process that has ended by itself is fine.
        let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
    }
}

/// Frees one connection, if possible that of an idle session, and otherwise that of a new one. Waits a moment until it is free.
pub(super) async fn end_one_client(layout: &Layout) {
    let sessions = stray::processes(&layout.pgdata)
        .into_iter()
        .filter_map(|pid| Some((observe_session(pid)? == ClientKind::IdleSession, pid)));
    let Some((is_idle, pid)) = sessions.max() else { return };
    tracing::warn!(%pid, is_idle, "superusers have taken every connection, so a session is ended to make room for the agent");
    // A process that has ended by itself is fine.
    let _ = kill(pid, Signal::SIGTERM);
    let began = Instant::now();
    while stray::read_state(pid.as_raw()).is_some() && began.elapsed() < EXIT {
        sleep(POLL).await;
    }
}

/// The server's processes that hold a connection to its port, except the `named` ones.
fn observe_connected(layout: &Layout, named: &BTreeSet<i32>) -> BTreeSet<i32> {
    // It holds a connection only until it has passed it on.
    let postmaster = stray::postmaster(&layout.pgdata);
    let all = stray::processes(&layout.pgdata).into_iter().filter(|pid| Some(*pid) != postmaster).map(Pid::as_raw);
    let unlisted: Vec<i32> = all.filter(|pid| !named.contains(pid)).collect();
    if unlisted.is_empty() {
        return BTreeSet::new();
    }
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| fs::read_to_string(path).unwrap_or_default());
    let sockets: BTreeSet<String> =
        tables.iter().flat_map(|table| parse_connections(table, layout.postgres_port)).collect();
    unlisted.into_iter().filter(|pid| holds(*pid, &sockets)).collect()
}

/// The connections to a local port, as the links in /proc/<pid>/fd call them.
fn parse_connections(table: &str, port: u16) -> Vec<String> {
    let end = format!(":{port:04X}");
    let parse = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (local, state, inode) = (fields.get(1)?, fields.get(3)?, fields.get(9)?);
        (local.ends_with(&end) && *state != LISTENS).then(|| format!("socket:[{inode}]"))
    };
    table.lines().skip(1).filter_map(parse).collect()
}

fn holds(pid: i32, sockets: &BTreeSet<String>) -> bool {
    let Ok(files) = read_entries(Path::new("/proc").join(pid.to_string()).join("fd")) else { return false };
    let mut targets = files.iter().filter_map(|file| fs::read_link(file.path()).ok());
    targets.any(|target| target.to_str().is_some_and(|target| sockets.contains(target)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_to_the_port_are_found_and_listeners_and_others_are_not() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
            0: 00000000:1538 00000000:0000 0A 00000000:00000000 00:00000000 00000000   999        0 100 1 0 100 0 0 10 0\n\
            1: 0100007F:1538 0100007F:D431 01 00000000:00000000 00:00000000 00000000   999        0 101 1 0 20 4 30 10 -1\n\
            2: 0100007F:D431 0100007F:1538 01 00000000:00000000 00:00000000 00000000   999        0 102 1 0 20 4 30 10 -1\n";
        assert_eq!(parse_connections(table, 5432), ["socket:[101]"]);
        assert_eq!(parse_connections("", 5432), Vec::<String>::new());
    }
}
