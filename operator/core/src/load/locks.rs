//! Arranges the sessions that wait for locks in trees, and decides when the status names the root of one.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Backend, WaitKind, text::abridge};

/// A transaction is reported when it has held others up for this many milliseconds.
const REPORTED_AFTER_MS: u64 = 60_000;
/// It goes on holding them up through a shorter break, such as the one between a client's timeout and its next attempt.
const BREAK_MS: u64 = 10_000;
/// A report about the same transaction stays unchanged for this long, because each change is a write of the status.
const RENEWED_AFTER_MS: u64 = 60_000;
/// Shorter waits make no queue, unless the same transaction causes them again and again.
const QUEUED_MS: u64 = 1_000;
/// A queue is a cause when it has lasted for this many milliseconds, or when its root is as old.
pub(super) const LONG_WAIT_MS: u64 = 5_000;
const MAX_QUEUES: usize = 3;
const MAX_ROWS: usize = 8;
const STATEMENT_CHARS: usize = 120;

/// A session's request for a lock that it has not got.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockWait {
    /// The session.
    pub pid: i32,
    /// For how long it has waited, in milliseconds.
    pub waited_ms: u64,
    /// `pg_locks.locktype`.
    pub lock_type: String,
    /// `pg_locks.mode`.
    pub mode: String,
    /// `pg_blocking_pids`.
    pub blockers: Vec<i32>,
}

impl LockWait {
    /// Job queues wait for advisory locks on purpose. Concurrent index builds wait for older transactions. They and VACUUM also wait for
    /// each other, in a mode that lets queries pass.
    fn is_harmless(&self) -> bool {
        matches!(self.lock_type.as_str(), "advisory" | "virtualxid") || self.mode == "ShareUpdateExclusiveLock"
    }
}

/// A session that waits for no lock, and those that wait behind it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LockQueue {
    /// When the queue was seen.
    pub at: Timestamp,
    /// The session that holds up the others.
    pub root: Backend,
    /// How many sessions wait.
    pub waiting: usize,
    /// Whether all waits were followed. Otherwise more sessions may wait. The first format counts at most 100.
    pub is_exact: bool,
    /// The longest wait that is not harmless, in milliseconds.
    pub harmful_ms: u64,
    /// For how long the root has held up one session after the other, in milliseconds.
    pub held_ms: u64,
    /// The first rows of the tree. Each follows the row that it waits for.
    pub waiters: Vec<Waiter>,
}

/// A row of a [`LockQueue`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Waiter {
    /// 1 if it waits for the root itself.
    pub depth: usize,
    /// How many sessions wait here with the same statement. The other fields describe the first of them.
    pub sessions: usize,
    /// Its process.
    pub pid: i32,
    /// Its `application_name`.
    pub application: String,
    /// Its statement, without literals and comments.
    pub statement: String,
    /// For how long it has waited, in milliseconds.
    pub waited_ms: u64,
}

impl LockQueue {
    /// It orders queues by how much they matter.
    #[must_use]
    pub fn severity(&self) -> (u64, usize, u64) {
        (self.lasted_ms(), self.waiting, self.waiters.first().map_or(0, |waiter| waiter.waited_ms))
    }

    /// For how long it has done harm, in milliseconds.
    #[must_use]
    pub fn lasted_ms(&self) -> u64 {
        self.harmful_ms.max(self.held_ms)
    }

    /// Whether its sessions give up and try again.
    #[must_use]
    pub fn is_retried(&self) -> bool {
        self.held_ms >= self.harmful_ms + QUEUED_MS
    }

    fn has_long_wait(&self) -> bool {
        self.harmful_ms >= QUEUED_MS || self.waiters.iter().any(|waiter| waiter.waited_ms >= QUEUED_MS)
    }

    /// A root that waits itself is only as far as the look has come. Without the start of its transaction, the root of short waits may
    /// be another one each time.
    fn has_known_root(&self) -> bool {
        let is_root = self.harmful_ms > 0 && self.root.wait != WaitKind::Lock;
        is_root && (self.root.transaction_start.is_some() || self.harmful_ms >= QUEUED_MS)
    }

    /// Several sessions behind one old transaction are blocked from the first look on, however short their waits are.
    fn is_behind_old_root(&self) -> bool {
        let age_ms = self.root.transaction_start.map(|start| self.at.duration_since(start).as_millis());
        self.has_known_root() && (self.waiting > 1 || self.is_retried()) && age_ms >= Some(LONG_WAIT_MS.into())
    }

    fn key(&self) -> RootKey {
        (self.root.pid, self.root.backend_start, self.root.transaction_start)
    }
}

/// "11 sessions" or "at least 1 session".
#[must_use]
pub fn count_sessions(count: usize, is_exact: bool) -> String {
    format!("{}{count} session{}", if is_exact { "" } else { "at least " }, if count == 1 { "" } else { "s" })
}

/// All queues, the worst first. A session with several blockers is put behind the oldest transaction among them. A deadlock has no
/// root, and PostgreSQL ends it by itself.
#[must_use]
pub fn build_queues(waits: &[LockWait], backends: &BTreeMap<i32, Backend>, at: Timestamp) -> Vec<LockQueue> {
    let began = |pid: &i32| match backends.get(pid) {
        _ if *pid == 0 => Some(Timestamp::MIN),
        backend => backend.map(|backend| backend.transaction_start.unwrap_or(Timestamp::MAX)),
    };
    let waits: BTreeMap<i32, &LockWait> = waits.iter().map(|wait| (wait.pid, wait)).collect();
    let mut behind = BTreeMap::<i32, Vec<&LockWait>>::new();
    for wait in waits.values() {
        if let Some((_, blocker)) = wait.blockers.iter().filter_map(|pid| Some((began(pid)?, *pid))).min() {
            behind.entry(blocker).or_default().push(wait);
        }
    }
    behind.values_mut().for_each(|waits| waits.sort_by_key(|wait| Reverse(wait.waited_ms)));
    let build = |pid: &i32| {
        let mut queue = LockQueue { at, root: backends.get(pid).cloned().unwrap_or_default(), ..LockQueue::default() };
        queue.root.statement = abridge(&queue.root.statement, STATEMENT_CHARS);
        add_waiters(&mut queue, *pid, 1, &behind, backends);
        queue.waiters.truncate(MAX_ROWS);
        queue
    };
    let mut queues = Vec::from_iter(behind.keys().filter(|pid| !waits.contains_key(pid)).map(build));
    queues.sort_by_key(|queue| Reverse(queue.severity()));
    queues
}

fn add_waiters(
    queue: &mut LockQueue,
    blocker: i32,
    depth: usize,
    behind: &BTreeMap<i32, Vec<&LockWait>>,
    backends: &BTreeMap<i32, Backend>,
) {
    // The rows at this place that nobody waits for, by their application and statement.
    let mut leaves = BTreeMap::<(String, String), usize>::new();
    for wait in behind.get(&blocker).into_iter().flatten() {
        queue.waiting += 1;
        queue.harmful_ms = queue.harmful_ms.max(if wait.is_harmless() { 0 } else { wait.waited_ms });
        let Backend { application, statement, .. } = backends.get(&wait.pid).cloned().unwrap_or_default();
        let statement = abridge(&statement, STATEMENT_CHARS);
        if !behind.contains_key(&wait.pid) {
            let row = *leaves.entry((application.clone(), statement.clone())).or_insert(queue.waiters.len());
            if let Some(same) = queue.waiters.get_mut(row) {
                same.sessions += 1;
                continue;
            }
        }
        queue.waiters.push(Waiter {
            depth,
            sessions: 1,
            pid: wait.pid,
            application,
            statement,
            waited_ms: wait.waited_ms,
        });
        add_waiters(queue, wait.pid, depth + 1, behind, backends);
    }
}

/// What the status says of a queue that has lasted for a minute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Blockage {
    /// The session that holds up the others, without its statement.
    pub root: Backend,
    /// How many sessions wait behind it.
    pub waiting: usize,
    /// As [`LockQueue::is_exact`].
    pub is_exact: bool,
}

/// A process and its transaction.
type RootKey = (i32, Option<Timestamp>, Option<Timestamp>);

/// Remembers for how long each transaction has held others up.
#[derive(Debug, Default)]
pub struct LockWatch {
    roots: BTreeMap<RootKey, Holdup>,
    shown: Option<(RootKey, u64, Blockage)>,
}

#[derive(Debug)]
struct Holdup {
    lasted_ms: u64,
    seen_at_ms: u64,
    blockage: Blockage,
}

impl LockWatch {
    /// How many sessions wait behind a holder that was not seen to take over from another one. They may be blocked for good, so their
    /// waits are no evidence that sessions take turns. Call this before [`Self::note`].
    #[must_use]
    pub fn count_unmoved(&self, queues: &[LockQueue]) -> usize {
        let holding = BTreeSet::from_iter(queues.iter().map(LockQueue::key));
        let gone = self.roots.iter().filter(|(key, _)| !holding.contains(key));
        let released = gone.map(|(_, holdup)| holdup.blockage.waiting).max().unwrap_or_default();
        let has_taken_over =
            |queue: &LockQueue| !self.roots.contains_key(&queue.key()) && released * 2 >= queue.waiting;
        queues.iter().filter(|queue| queue.has_known_root() && !has_taken_over(queue)).map(|queue| queue.waiting).sum()
    }

    /// Takes the present queues, and returns the one to report.
    pub fn note(&mut self, queues: &[LockQueue], now_ms: u64) -> Option<Blockage> {
        for queue in queues.iter().filter(|queue| queue.has_known_root()) {
            let (key, LockQueue { root, waiting, harmful_ms, is_exact, .. }) = (queue.key(), queue);
            let known = self.roots.get(&key).map_or(0, |it| it.lasted_ms + now_ms.saturating_sub(it.seen_at_ms));
            let root = Backend { statement: String::new(), ..root.clone() };
            let blockage = Blockage { root, waiting: *waiting, is_exact: *is_exact };
            self.roots.insert(key, Holdup { lasted_ms: known.max(*harmful_ms), seen_at_ms: now_ms, blockage });
        }
        self.roots.retain(|_, holdup| now_ms.saturating_sub(holdup.seen_at_ms) < BREAK_MS);
        let long = self.roots.iter().filter(|(_, holdup)| holdup.lasted_ms >= REPORTED_AFTER_MS);
        let worst = long.max_by_key(|(_, holdup)| (holdup.seen_at_ms, holdup.lasted_ms));
        self.shown = worst.map(|(key, holdup)| {
            let is_current = |(shown, at_ms, _): &(RootKey, u64, _)| shown == key && now_ms < at_ms + RENEWED_AFTER_MS;
            self.shown.take().filter(is_current).unwrap_or_else(|| (*key, now_ms, holdup.blockage.clone()))
        });
        self.shown.as_ref().map(|(.., blockage)| blockage.clone())
    }

    /// Takes the queues that were noted last, and returns the worst of those that have lasted.
    #[must_use]
    pub fn keep_lasting(&self, mut queues: Vec<LockQueue>) -> Vec<LockQueue> {
        for queue in &mut queues {
            queue.held_ms = self.roots.get(&queue.key()).map_or(0, |holdup| holdup.lasted_ms);
            if queue.is_behind_old_root() {
                queue.held_ms = queue.held_ms.max(LONG_WAIT_MS);
            }
        }
        queues.retain(|queue| queue.held_ms >= QUEUED_MS || queue.has_long_wait());
        queues.sort_by_key(|queue| Reverse(queue.severity()));
        queues.truncate(MAX_QUEUES);
        queues
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(pid: i32, lock_type: &str, seconds: u64, blockers: &[i32]) -> LockWait {
        let (lock_type, blockers) = (lock_type.to_owned(), blockers.to_vec());
        LockWait { pid, waited_ms: seconds * 1_000, lock_type, mode: "ShareLock".to_owned(), blockers }
    }

    /// A lower process ID has an older transaction.
    fn build(waits: &[LockWait]) -> Vec<LockQueue> {
        let backend = |pid: i32| {
            let transaction_start = Timestamp::from_second(pid.into()).ok();
            (pid, Backend { pid, statement: "SELECT".to_owned(), transaction_start, ..Backend::default() })
        };
        build_queues(waits, &(1..1_000).map(backend).collect(), Timestamp::UNIX_EPOCH)
    }

    fn list_reported(waits: impl Fn(u64) -> Vec<LockWait>) -> Vec<u64> {
        let mut watch = LockWatch::default();
        (0..200).filter(|second| watch.note(&build(&waits(*second)), second * 1_000).is_some()).collect()
    }

    #[test]
    fn a_queue_leads_to_the_oldest_transaction_and_equal_waiters_share_a_row() {
        let mut waits = vec![wait(5, "relation", 70, &[3, 2])];
        waits.extend((10..20).map(|pid| wait(pid, "relation", 60, &[5])));
        let [queue] = build(&waits).try_into().unwrap();
        assert_eq!((queue.root.pid, queue.waiting, queue.harmful_ms), (2, 11, 70_000));
        let rows = Vec::from_iter(queue.waiters.iter().map(|row| (row.depth, row.pid, row.sessions)));
        assert_eq!(rows, [(1, 5, 1), (2, 10, 10)]);
        assert_eq!(build(&[wait(5, "relation", 70, &[2, 0])])[0].root.describe(), "a prepared transaction");
        assert_eq!(build(&[wait(5, "tuple", 70, &[6]), wait(6, "tuple", 70, &[5])]), []);
    }

    #[test]
    fn a_root_is_reported_after_a_minute_even_if_each_client_gives_up_sooner() {
        let until_100 = |second| Vec::from_iter((second <= 100).then(|| wait(5, "relation", second, &[2])));
        assert_eq!(list_reported(until_100), Vec::from_iter(60..110));
        let retried = |second| {
            Vec::from_iter((second % 20 < 15).then(|| wait(5 + second as i32 / 20, "tuple", second % 20, &[2])))
        };
        assert_eq!(list_reported(retried), Vec::from_iter(61..200));
    }

    #[test]
    fn harmless_waits_and_short_transactions_are_not_reported_but_a_query_behind_them_is() {
        let vacuum = LockWait { mode: "ShareUpdateExclusiveLock".to_owned(), ..wait(7, "relation", 900, &[6]) };
        let harmless = vec![wait(5, "advisory", 900, &[2]), wait(6, "virtualxid", 900, &[3]), vacuum];
        assert_eq!(list_reported(|_| harmless.clone()), [0; 0]);
        assert_eq!(list_reported(|second| vec![wait(900, "tuple", 5, &[1 + second as i32 / 5])]), [0; 0]);
        let waits = [harmless, vec![wait(8, "relation", 61, &[6])]].concat();
        let reported = LockWatch::default().note(&build(&waits), 0).unwrap();
        assert_eq!((reported.root.pid, reported.root.statement.as_str()), (3, ""));
    }

    #[test]
    fn sessions_take_turns_only_when_a_queue_of_their_size_has_had_another_holder() {
        let mut watch = LockWatch::default();
        let mut look = |second: u64, root, count| {
            let queues = build(&Vec::from_iter((10..10 + count).map(|pid| wait(pid, "tuple", 1, &[root]))));
            let unmoved = watch.count_unmoved(&queues);
            watch.note(&queues, second * 1_000);
            unmoved
        };
        assert_eq!([look(0, 2, 1), look(1, 3, 30), look(2, 3, 30), look(3, 4, 29), look(4, 5, 30)], [1, 30, 30, 0, 0]);
    }

    #[test]
    fn a_report_changes_at_once_with_its_root_and_otherwise_once_a_minute() {
        let mut watch = LockWatch::default();
        let mut note = |second: u64, root, count| {
            let waits = Vec::from_iter((10..10 + count).map(|pid| wait(pid, "relation", 70, &[root])));
            watch.note(&build(&waits), second * 1_000).map(|blockage| (blockage.root.pid, blockage.waiting))
        };
        assert_eq!(
            [note(0, 2, 1), note(59, 2, 5), note(60, 2, 6), note(61, 3, 7)],
            [(2, 1), (2, 1), (2, 6), (3, 7)].map(Some)
        );
    }
}
