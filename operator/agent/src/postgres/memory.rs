//! The memory of each of PostgreSQL's processes, and the limit that makes its allocations fail. Needs only /proc.

use std::{fs, path::Path};

use pgherd_core::agent_api::{POOLER_ROLE, REPLICATION_ROLE};
use rustix::process::{Pid, Resource, Rlimit, getrlimit};

use super::{own_backends::is_own_backend, stray};
use crate::base::os::set_limit;

/// What a process does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It is the postmaster, or it has just started and has no title yet.
    Postmaster,
    /// It runs a client's queries.
    Client,
    /// It works for the server, for replication, or for pgherd.
    Other,
}

/// One process. All sizes are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessMemory {
    pub(crate) pid: i32,
    pub(crate) purpose: Purpose,
    /// The private memory that it has allocated, whether or not it has used it.
    allocated: u64,
    /// The private memory that it has used.
    pub(crate) private: u64,
    /// The kernel's tables for its pages. With large shared buffers and many sessions, they add up.
    pub(crate) page_tables: u64,
}

/// A process that ends meanwhile is left out.
pub(crate) fn observe_processes(pgdata: &Path) -> Vec<ProcessMemory> {
    let observe = |pid: nix::unistd::Pid| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let read = |name| find_bytes(&status, name);
        let purpose = if is_own_backend(pid.as_raw()) { Purpose::Other } else { find_purpose(&stray::read_title(pid)) };
        let (allocated, private, page_tables) = (read("VmData:")?, read("RssAnon:")?, read("VmPTE:")?);
        Some(ProcessMemory { pid: pid.as_raw(), purpose, allocated, private, page_tables })
    };
    stray::processes(pgdata).into_iter().filter_map(observe).collect()
}

/// How much of the agent's own program is in memory. The kernel could take that back, but an agent that has to read its code from the disk
/// again and again is too slow to renew the Lease.
pub(crate) fn observe_own_code() -> u64 {
    fs::read_to_string("/proc/self/status").ok().and_then(|status| find_bytes(&status, "RssFile:")).unwrap_or(0)
}

fn find_bytes(status: &str, name: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix(name))?;
    value.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

impl ProcessMemory {
    /// The bytes that the process has allocated since it was observed.
    pub(crate) fn observe_allocated_since(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid)).unwrap_or_default();
        find_bytes(&status, "VmData:").map_or(0, |allocated| allocated.saturating_sub(self.allocated))
    }

    /// Lets the process allocate `more` bytes, or with None as many as the agent may. Shared memory and the stack don't count.
    pub(crate) fn allow(&self, more: Option<u64>) -> rustix::io::Result<()> {
        let own = getrlimit(Resource::Data);
        let current = more.map(|more| self.allocated.saturating_add(more)).into_iter().chain(own.current).min();
        let pid = Pid::from_raw(self.pid).ok_or(rustix::io::Errno::SRCH)?;
        set_limit(pid, Resource::Data, Rlimit { current, ..own })
    }
}

/// The title of a session has its role, its database, and then `[local]` or an address with a port in brackets.
fn find_purpose(title: &str) -> Purpose {
    if !title.starts_with("postgres: ") {
        return Purpose::Postmaster;
    }
    let is_address = |word: &str| {
        let port = word.strip_suffix(')').and_then(|rest| rest.rsplit_once('('));
        word == "[local]" || port.is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    let is_spared =
        ["walsender", POOLER_ROLE, REPLICATION_ROLE].iter().any(|word| stray::is_of_kind(title, &format!("{word} ")));
    let is_session = title.split([' ', '\0']).any(is_address) && !is_spared;
    if is_session || stray::is_of_kind(title, "parallel worker ") { Purpose::Client } else { Purpose::Other }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sessions_and_their_parallel_workers_are_clients() {
        for (title, purpose) in [
            ("app app 10.244.1.7(41234) SELECT", Purpose::Client),
            ("archiver logs fd00::7(41234)\0\0", Purpose::Client),
            ("postgres postgres [local] DO", Purpose::Client),
            ("parallel worker for PID 71 ", Purpose::Client),
            ("walsender capture app 10.244.2.3(5000) START_REPLICATION", Purpose::Other),
            ("pgherd_replication postgres 10.244.2.3(5000) SELECT", Purpose::Other),
            ("startup recovering 000000010000000000000003", Purpose::Other),
            ("checkpointer ", Purpose::Other),
            ("autovacuum worker app", Purpose::Other),
            ("logical replication apply worker for subscription 16400 ", Purpose::Other),
        ] {
            assert_eq!(find_purpose(&format!("postgres: shop: {title}")), purpose, "{title}");
        }
        assert_eq!(find_purpose("/usr/lib/postgresql/17/bin/postgres\0-D\0/data"), Purpose::Postmaster);
    }
}
