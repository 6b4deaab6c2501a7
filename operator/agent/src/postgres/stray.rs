//! Finds PostgreSQL's processes by their working directory, which is PGDATA for every one of them. Used where no handle
//! exists: by the supervisor, and to remove what a crashed postmaster left. Needs only /proc, not the volume.

use std::{collections::BTreeSet, fs, io, path::Path};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use procfs_core::{FromRead, process::Stat};

use crate::volume::folders::read_entries;

/// Every process whose working directory is `pgdata` and whose name is `postgres`.
#[must_use]
pub fn processes(pgdata: &Path) -> Vec<Pid> {
    list_in(pgdata, is_postgres)
}

/// Every process whose working directory is `folder`, whatever its name.
pub(crate) fn list_working_in(folder: &Path) -> Vec<Pid> {
    list_in(folder, |_| true)
}

fn list_in(folder: &Path, is_wanted: fn(i32) -> bool) -> Vec<Pid> {
    let folder = fs::canonicalize(folder).unwrap_or_else(|_| folder.to_owned());
    let is_there = |pid: &i32| fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|cwd| cwd == folder);
    let pids = list_pids().unwrap_or_default().into_iter();
    pids.filter(|pid| is_wanted(*pid) && is_there(pid)).map(Pid::from_raw).collect()
}

/// The IDs of all processes that this one can see.
pub(super) fn list_pids() -> io::Result<Vec<i32>> {
    Ok(read_entries("/proc")?.iter().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect())
}

/// Those of these processes that are of a kind, such as `archiver` or `walsender`, by their titles as `ps` shows them.
#[must_use]
pub fn of_kind(pgdata: &Path, kind: &str) -> Vec<Pid> {
    processes(pgdata).into_iter().filter(|pid| is_of_kind(&read_title(*pid), kind)).collect()
}

/// Sends SIGKILL to all of these processes, also to those that the postmaster starts meanwhile. A process that waits for its disk stays
/// listed, but it never runs again.
pub fn kill_all(pgdata: &Path) {
    let mut killed = BTreeSet::new();
    loop {
        let found: Vec<Pid> = processes(pgdata).into_iter().filter(|pid| killed.insert(*pid)).collect();
        if found.is_empty() {
            return;
        }
        for pid in found {
            // One that has ended by itself is fine.
            let _ = kill(pid, Signal::SIGKILL);
        }
    }
}

/// Empty if the process has ended.
pub(super) fn read_title(pid: Pid) -> String {
    String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default()).into_owned()
}

/// A title is `postgres: <cluster_name>: <kind> ...`, and a cluster may be called like a kind.
pub(super) fn is_of_kind(title: &str, kind: &str) -> bool {
    let rest = title.strip_prefix("postgres: ").and_then(|rest| rest.split_once(": "));
    rest.is_some_and(|(_, rest)| rest.starts_with(kind))
}

/// The postmaster that `postmaster.pid` names, if it is a live PostgreSQL process of this data directory.
#[must_use]
pub fn postmaster(pgdata: &Path) -> Option<Pid> {
    let text = fs::read_to_string(pgdata.join("postmaster.pid")).ok()?;
    let pid: i32 = text.lines().next()?.trim().parse().ok()?;
    (pid > 1 && is_postgres(pid)).then_some(Pid::from_raw(pid))
}

/// A zombie is no process any more: it holds nothing and only waits to be reaped.
fn is_postgres(pid: i32) -> bool {
    read_state(pid).is_some_and(|state| !['Z', 'X'].contains(&state))
}

/// The state of a process that is called `postgres`, as `ps` shows it: `R` while it runs or waits for a processor.
pub(super) fn read_state(pid: i32) -> Option<char> {
    Stat::from_file(format!("/proc/{pid}/stat")).ok().filter(|stat| stat.comm == "postgres").map(|stat| stat.state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_known_by_its_kind_and_not_by_the_name_of_its_cluster() {
        assert!(is_of_kind("postgres: shop: archiver archiving 00000001000000000000000A", "archiver"));
        assert!(is_of_kind("postgres: walsender: archiver ", "archiver"));
        assert!(!is_of_kind("postgres: walsender: archiver ", "walsender"));
        assert!(!is_of_kind("/usr/lib/postgresql/15/bin/postgres -D /data", "postgres"));
    }
}
