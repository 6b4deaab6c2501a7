//! The evidence that PostgreSQL advances. It comes from the kernel's counters of the server's processes, so it is also there while the
//! server admits no session: in a recovery, and during a stop.
//!
//! A process that only waits, for WAL or for a peer, also wakes up, reads a page again and writes to the log. None of that counts.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use nix::unistd::Pid;
use pgherd_core::{agent_api::WorkKind, postgres::lsn::Lsn, watchdog::Watchdog};
use procfs_core::{
    FromRead,
    process::{Io, Status},
};
use tokio::time::{Instant, sleep};

use super::{config::observe_segment_bytes, senders::serves_consumer, stray};
use crate::volume::{folders::read_entries, wal_dir::parse_segment_name};

/// Whoever waits for the work looks this often. The processes are not looked at more often.
pub const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Data is moved in pages of 8 KiB or more. File calls that are shorter than this on average are lines of the log.
const DATA_BYTES_PER_CALL: u64 = 2 << 10;

/// What the processes of a server have done since its start. The three counts say how often each was seen to have advanced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    pub startup: u64,
    pub checkpointer: u64,
    /// What the senders of logical consumers do is not counted.
    pub wal_senders: u64,
    /// All bytes that the checkpointer has written.
    pub checkpointer_bytes: u64,
    /// The beginning of the furthest WAL segment that the startup process was seen to read.
    pub replayed: Option<Lsn>,
}

impl Activity {
    /// A count that grows while work of this kind advances, and not while only other work does.
    #[must_use]
    pub fn advances(&self, kind: WorkKind) -> u64 {
        match kind {
            // A crash recovery ends with a checkpoint.
            WorkKind::Recovery => self.startup + self.checkpointer,
            WorkKind::Promotion => self.startup,
            WorkKind::Checkpoint => self.checkpointer,
            // The last checkpoint waits until the senders have sent all WAL.
            WorkKind::Stop => self.startup + self.checkpointer + self.wal_senders,
        }
    }
}

/// Returns once `advances` has not changed for `limit`.
pub async fn await_stall(limit: Duration, advances: impl Fn() -> u64) {
    let mut watchdog = Watchdog::new(Instant::now());
    while !watchdog.has_stalled(limit, Instant::now()) {
        sleep(LOOK_EVERY).await;
        watchdog.observe(Some(advances()), Instant::now());
    }
}

/// The counters of one process.
#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    /// Bytes and calls of its reads if it sends WAL, and of its writes otherwise.
    bytes: u64,
    calls: u64,
    /// How often it has gone to sleep. Only set while it waits for a disk.
    sleeps_on_disk: Option<u64>,
}

impl Counters {
    /// None if the process has ended. The thread's file leaves out what the process's commands have done, such as `restore_command`.
    fn read(pid: Pid, select: fn(Io) -> (u64, u64)) -> Option<Self> {
        let (bytes, calls) = select(Io::from_file(format!("/proc/{pid}/task/{pid}/io")).ok()?);
        let on_disk = Status::from_file(format!("/proc/{pid}/status")).ok().filter(|it| it.state.starts_with('D'));
        Some(Self { bytes, calls, sleeps_on_disk: on_disk.and_then(|status| status.voluntary_ctxt_switches) })
    }

    /// A sync moves no bytes, however long it takes. But its process is woken each time that the disk has completed a part of it.
    fn has_advanced_since(&self, before: &Self) -> bool {
        let (bytes, calls) = (self.bytes.saturating_sub(before.bytes), self.calls.saturating_sub(before.calls));
        let is_served = self.sleeps_on_disk.zip(before.sleeps_on_disk).is_some_and(|(now, before)| now > before);
        bytes / calls.max(1) >= DATA_BYTES_PER_CALL || is_served
    }
}

/// Measures the [`Activity`] of one start of the server.
pub(crate) struct ActivityMeter {
    pgdata: PathBuf,
    segment_bytes: Option<u64>,
    looked_at: Option<Instant>,
    counters: BTreeMap<Pid, Counters>,
    activity: Activity,
}

impl ActivityMeter {
    pub(crate) fn new(pgdata: &Path) -> Self {
        let (segment_bytes, pgdata) = (observe_segment_bytes(pgdata), pgdata.to_owned());
        Self { pgdata, segment_bytes, looked_at: None, counters: BTreeMap::new(), activity: Activity::default() }
    }

    pub(crate) fn observe(&mut self) -> Activity {
        if self.looked_at.is_none_or(|at| at.elapsed() >= LOOK_EVERY) {
            self.looked_at = Some(Instant::now());
            let before = std::mem::take(&mut self.counters);
            for pid in stray::processes(&self.pgdata) {
                self.look_at(pid, before.get(&pid));
            }
        }
        self.activity
    }

    /// The stop waits on purpose, and for a bounded time. Nobody may take that for a stall.
    pub(super) fn note_wait(&mut self) {
        self.activity.wal_senders += 1;
    }

    fn look_at(&mut self, pid: Pid, before: Option<&Counters>) {
        const READS: fn(Io) -> (u64, u64) = |io| (io.rchar, io.syscr);
        const WRITES: fn(Io) -> (u64, u64) = |io| (io.wchar, io.syscw);
        let (title, activity) = (stray::read_title(pid), &mut self.activity);
        let mut count_advance = |fields| {
            let Some(now) = Counters::read(pid, fields) else { return (0, 0) };
            self.counters.insert(pid, now);
            (u64::from(before.is_some_and(|before| now.has_advanced_since(before))), now.bytes)
        };
        if stray::is_of_kind(&title, "startup") {
            let replayed = self.segment_bytes.and_then(|bytes| find_open_segment(pid, bytes)).max(activity.replayed);
            activity.startup += count_advance(WRITES).0.max(u64::from(replayed > activity.replayed));
            activity.replayed = replayed;
        } else if stray::is_of_kind(&title, "checkpointer") {
            let (advances, bytes) = count_advance(WRITES);
            activity.checkpointer += advances;
            activity.checkpointer_bytes = activity.checkpointer_bytes.max(bytes);
        } else if stray::is_of_kind(&title, "walsender") && !serves_consumer(&title) {
            activity.wal_senders += count_advance(READS).0;
        }
    }
}

/// Where the WAL segment begins that this process has open. Its title names the segment too, but users can turn that off.
fn find_open_segment(pid: Pid, segment_bytes: u64) -> Option<Lsn> {
    read_entries(format!("/proc/{pid}/fd")).ok()?.into_iter().find_map(|entry| {
        let file = fs::read_link(entry.path()).ok()?;
        let (_, number) = parse_segment_name(file.file_name()?.to_str()?, segment_bytes)?;
        number.checked_mul(segment_bytes).map(Lsn)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_and_a_disk_that_answers_are_progress_and_log_lines_and_a_dead_disk_are_not() {
        let before = Counters { bytes: 1_000, calls: 10, sleeps_on_disk: Some(7) };
        for (bytes, calls, sleeps_on_disk, has_advanced) in [
            (8_192, 1, None, true),
            (0, 0, Some(8), true),
            (0, 0, Some(7), false),
            (0, 0, None, false),
            (120_000, 1_000, None, false),
        ] {
            let now = Counters { bytes: before.bytes + bytes, calls: before.calls + calls, sleeps_on_disk };
            assert_eq!(now.has_advanced_since(&before), has_advanced, "{now:?}");
        }
        let was_asleep = Counters { sleeps_on_disk: None, ..before };
        assert!(!before.has_advanced_since(&was_asleep), "a process that polls touches the disk now and then");
    }
}
