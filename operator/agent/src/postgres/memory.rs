//! The memory of the container's processes, and which of them work for clients. Needs only /proc.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use nix::unistd::{Pid, getpid, getppid};
use pgherd_core::{
    agent_api::METRICS_ROLE,
    postgres::{
        memory_guard::{Client, ClientKind},
        roles::OWN_ROLES,
    },
};

use super::{own_backends::is_own_backend, stray};

/// What one pass over all processes has found.
#[derive(Clone)]
pub(crate) struct Processes {
    pub(crate) clients: Vec<Client>,
    /// The bytes of the kernel's tables for their pages. With large shared buffers and many sessions, they add up.
    pub(crate) page_tables: u64,
    /// The processes of PostgreSQL that work for the server, for replication, or for pgherd. The list is sorted.
    pub(crate) servers: Vec<i32>,
    /// The file in which the kernel lists the postmaster's children.
    children: Option<String>,
}

impl Processes {
    /// The sessions and their parallel workers. The postmaster's newer children count too, because there is no time to examine them.
    /// Programs don't count, because a shell would take a stopped one into the background.
    pub(crate) fn list_sessions(&self) -> Vec<i32> {
        let mut sessions = Vec::new();
        // Some kernels lack this file. A new session is then found by the next pass.
        if let Some(children) = self.children.as_ref().and_then(|path| fs::read_to_string(path).ok()) {
            let pids = children.split(' ').filter_map(|pid| pid.parse().ok());
            sessions.extend(pids.filter(|pid| self.servers.binary_search(pid).is_err()));
        } else {
            let known =
                self.clients.iter().filter(|it| matches!(it.kind, ClientKind::BusySession | ClientKind::IdleSession));
            sessions.extend(known.map(|client| client.pid));
        }
        sessions
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// It works for the server, for replication, or for pgherd.
    Server,
    /// It is the postmaster, or a child that has not set its title yet.
    Untitled,
    Client(ClientKind),
    ParallelWorker {
        leader: i32,
    },
    /// It is no part of PostgreSQL, and works for whoever has started it.
    Program,
}

struct Process {
    parent: i32,
    purpose: Purpose,
    private: u64,
    page_tables: u64,
}

/// A process that ends meanwhile is left out.
pub(crate) fn observe_processes(pgdata: &Path) -> io::Result<Processes> {
    let pids = stray::list_pids()?.into_iter();
    let all: BTreeMap<i32, Process> = pids.filter_map(|pid| Some((pid, observe_process(pid, pgdata)?))).collect();
    let (own_group, supervisor) = (fs::read("/proc/self/cgroup")?, getppid().as_raw());
    // A container for debugging can share the process IDs, but has its own memory.
    let is_inside = |pid: i32| fs::read(format!("/proc/{pid}/cgroup")).is_ok_and(|group| group == own_group);
    let as_client = |(&pid, process): (&i32, &Process)| {
        let (kind, leader, shared) = match process.purpose {
            Purpose::Client(kind) => (kind, pid, 0),
            Purpose::ParallelWorker { leader } => {
                (ClientKind::BusySession, leader, sum_segments(&read_file(pid, "maps")?))
            }
            Purpose::Program if pid != supervisor && !is_started_by_server(process, &all) && is_inside(pid) => {
                (ClientKind::Program, pid, 0)
            }
            Purpose::Program | Purpose::Server | Purpose::Untitled => return None,
        };
        Some(Client { pid, leader, kind, size: process.private + process.page_tables + shared })
    };
    let page_tables = all.values().map(|process| process.page_tables).sum();
    let servers = all.iter().filter(|(_, process)| process.purpose == Purpose::Server).map(|(pid, _)| *pid).collect();
    let children = find_postmaster(&all).map(|pid| format!("/proc/{pid}/task/{pid}/children"));
    Ok(Processes { clients: all.iter().filter_map(as_client).collect(), page_tables, servers, children })
}

/// Unlike a new session, the postmaster has children that work for the server.
fn find_postmaster(all: &BTreeMap<i32, Process>) -> Option<i32> {
    let mut parents = all.values().filter(|process| process.purpose == Purpose::Server).map(|process| process.parent);
    parents.find(|parent| all.get(parent).is_some_and(|process| process.purpose == Purpose::Untitled))
}

/// Whether the process runs, or waits only for a processor, a disk, or the end of its own pause.
pub(crate) fn is_at_work(pid: i32) -> bool {
    let stat = read_file(pid, "stat").unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with(['R', 'D', 'T']))
}

/// The bytes that these processes take together. They share one segment of memory, which counts once.
pub(crate) fn observe_footprint(processes: &[Pid]) -> u64 {
    let statuses = Vec::from_iter(processes.iter().filter_map(|pid| read_file(pid.as_raw(), "status")));
    let sizes = |name: &'static str| {
        let read = move |line: &str| line.strip_prefix(name)?.trim().strip_suffix(" kB")?.parse::<u64>().ok();
        statuses.iter().filter_map(move |status| status.lines().find_map(read))
    };
    1024 * (sizes("RssAnon:").chain(sizes("VmPTE:")).sum::<u64>() + sizes("RssShmem:").max().unwrap_or_default())
}

fn observe_process(pid: i32, pgdata: &Path) -> Option<Process> {
    let status = read_file(pid, "status")?;
    // The kernel lists the fields in the order in which they are asked for here.
    let mut lines = status.lines();
    let mut next = |name: &str| lines.find_map(|line| line.strip_prefix(name)).map(str::trim);
    let (name, state, parent) = (next("Name:")?, next("State:")?, next("PPid:")?.parse().ok()?);
    let mut next_bytes = |name| Some(next(name)?.strip_suffix(" kB")?.parse::<u64>().ok()? * 1024);
    let sizes = next_bytes("RssAnon:").zip(next_bytes("VmPTE:"));
    let purpose = match name {
        _ if state.starts_with('Z') => return None,
        _ if sizes.is_none() => Purpose::Client(ClientKind::Exiting),
        _ if pid == getpid().as_raw() || is_own_backend(pid) => Purpose::Server,
        "postgres" => observe_purpose(pid, pgdata),
        _ => Purpose::Program,
    };
    let (private, page_tables) = sizes.unwrap_or_default();
    Some(Process { parent, purpose, private, page_tables })
}

/// The files of /proc have no size, so the usual functions would read them in many small steps.
fn read_file(pid: i32, name: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(4096);
    File::open(format!("/proc/{pid}/{name}")).ok()?.read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// A server on another data directory belongs to an upgrade.
fn observe_purpose(pid: i32, pgdata: &Path) -> Purpose {
    match (fs::read_link(format!("/proc/{pid}/cwd")), stray::read_title(Pid::from_raw(pid))) {
        (_, title) if title.is_empty() => Purpose::Client(ClientKind::Exiting),
        (Ok(folder), title) if folder == pgdata => find_purpose(&title),
        _ => Purpose::Server,
    }
}

/// None unless this process is the session of a client, which counts against `max_connections`.
pub(super) fn observe_session(pid: Pid) -> Option<ClientKind> {
    let title = stray::read_title(pid);
    let Purpose::Client(kind) = find_purpose(&title) else { return None };
    (!is_own_backend(pid.as_raw()) && !stray::is_of_kind(&title, "walsender ")).then_some(kind)
}

/// The title of a session has its role, its database, then `[local]` or an address with a port in brackets, and what it does.
fn find_purpose(title: &str) -> Purpose {
    let title = title.split('\0').next().unwrap_or_default().trim_end();
    let Some(title) = title.strip_prefix("postgres: ") else { return Purpose::Untitled };
    let Some((_cluster, rest)) = title.split_once(": ") else { return Purpose::Server };
    let leader = rest.strip_prefix("parallel worker for PID ").and_then(|rest| rest.split(' ').next()?.parse().ok());
    if let Some(leader) = leader {
        return Purpose::ParallelWorker { leader };
    }
    let is_address = |word: &str| {
        let port = word.strip_suffix(')').and_then(|rest| rest.rsplit_once('('));
        word == "[local]" || port.is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    let mut words = rest.trim_start_matches("walsender ").split(' ');
    // The queries for metrics are the user's.
    let is_own = words.next().is_some_and(|role| OWN_ROLES.contains(&role) && role != METRICS_ROLE);
    if is_own || !words.any(is_address) {
        return Purpose::Server;
    }
    Purpose::Client(if words.eq(["idle"]) { ClientKind::IdleSession } else { ClientKind::BusySession })
}

/// Whether the nearest ancestor that is no mere program is the agent or a part of the server. `kubectl exec` gives a program none.
fn is_started_by_server(process: &Process, all: &BTreeMap<i32, Process>) -> bool {
    let mut ancestors = std::iter::successors(Some(process), |process| all.get(&process.parent)).take(all.len());
    let nearest = ancestors.find(|process| process.purpose != Purpose::Program);
    nearest.is_some_and(|process| matches!(process.purpose, Purpose::Server | Purpose::Untitled))
}

/// The bytes of dynamic shared memory in a process's `maps`. A parallel query keeps its hash tables there, and fails with its worker.
fn sum_segments(maps: &str) -> u64 {
    let measure = |line: &str| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        u64::from_str_radix(end, 16).ok()?.checked_sub(u64::from_str_radix(start, 16).ok()?)
    };
    maps.lines().filter(|line| line.contains("/dev/shm/PostgreSQL.")).filter_map(measure).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: Purpose = Purpose::Client(ClientKind::BusySession);

    #[test]
    fn only_the_sessions_of_users_and_their_parallel_workers_are_clients() {
        for (title, purpose) in [
            ("app app 10.244.1.7(41234) SELECT", BUSY),
            ("app app 10.244.1.7(41234) idle\0\0", Purpose::Client(ClientKind::IdleSession)),
            ("app app 10.244.1.7(41234) idle in transaction", BUSY),
            ("archiver logs fd00::7(41234)\0\0", BUSY),
            ("postgres postgres [local] DO", BUSY),
            ("parallel worker for PID 71 ", Purpose::ParallelWorker { leader: 71 }),
            ("walsender capture app 10.244.2.3(5000) START_REPLICATION", BUSY),
            ("walsender pgherd_replication 10.244.2.3(5000) streaming 0/3000060", Purpose::Server),
            ("pgherd_replication postgres 10.244.2.3(5000) SELECT", Purpose::Server),
            ("startup recovering 000000010000000000000003", Purpose::Server),
            ("checkpointer ", Purpose::Server),
            ("autovacuum worker app", Purpose::Server),
            ("logical replication apply worker for subscription 16400 ", Purpose::Server),
        ] {
            assert_eq!(find_purpose(&format!("postgres: shop: {title}")), purpose, "{title}");
        }
        assert_eq!(find_purpose("/usr/lib/postgresql/17/bin/postgres\0-D\0/data"), Purpose::Untitled);
    }

    #[test]
    fn a_program_is_spared_only_if_the_agent_or_the_server_has_started_it() {
        let (program, server) = (Purpose::Program, Purpose::Server);
        // The supervisor, the agent, the postmaster and a session; then the shell of an archive command, that command, and three clients.
        let tree = [
            (0, program),
            (1, server),
            (2, Purpose::Untitled),
            (3, BUSY),
            (3, program),
            (5, program),
            (4, program),
            (0, program),
            (1, program),
        ];
        let all: BTreeMap<i32, Process> =
            (1..).zip(tree.map(|(parent, purpose)| Process { parent, purpose, private: 0, page_tables: 0 })).collect();
        assert_eq!(
            [5, 6, 7, 8, 9].map(|pid| is_started_by_server(&all[&pid], &all)),
            [true, true, false, false, false]
        );
    }

    #[test]
    fn a_session_without_a_title_is_not_taken_for_the_postmaster() {
        // The agent, a new session, the postmaster, and the checkpointer.
        let tree = [(0, Purpose::Server), (3, Purpose::Untitled), (1, Purpose::Untitled), (3, Purpose::Server)];
        let all = (1..).zip(tree.map(|(parent, purpose)| Process { parent, purpose, private: 0, page_tables: 0 }));
        assert_eq!(find_postmaster(&all.collect()), Some(3));
    }

    #[test]
    fn new_children_of_the_postmaster_are_paused_and_the_server_and_programs_are_not() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "10 11 20 30 ").unwrap();
        let clients = [(20, ClientKind::IdleSession), (21, ClientKind::Program)];
        let clients = clients.map(|(pid, kind)| Client { pid, leader: pid, kind, size: 0 }).into();
        let children = file.path().to_str().map(str::to_owned);
        let processes = Processes { clients, page_tables: 0, servers: vec![10, 11], children };
        assert_eq!(processes.list_sessions(), [20, 30]);
        drop(file);
        assert_eq!(processes.list_sessions(), [20]);
    }

    #[test]
    fn a_worker_answers_for_dynamic_shared_memory_and_not_for_the_buffers() {
        let maps = "1000-3000 rw-s 0 0:1 2 /dev/shm/PostgreSQL.7\n4000-9000 rw-s 0 0:1 3 /dev/zero (deleted)\n";
        assert_eq!(sum_segments(maps), 0x2000);
    }
}
