//! Finds the most likely cause of slowness in the records of a period. It names none unless the figures support one.

use super::{
    WaitKind,
    history::Record,
    locks::LockQueue,
    scans::TableScans,
    summary::{Share, Summary, Throttled},
};
use crate::agent_api::PoolName;

/// Shorter waits for a lock are the ordinary work of a database.
const LONG_WAIT_MS: u64 = 5_000;
/// Scans that read so many rows a millisecond take a good part of a core, whichever statement causes them.
const MANY_ROWS_PER_MS: u64 = 1_000;

/// Why clients were slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'a> {
    /// Sessions waited behind one transaction.
    Blocked(&'a LockQueue),
    /// A large table was read whole again and again. That may have throttled the CPU too.
    Scans(&'a TableScans, Option<Throttled>),
    /// Most periods were throttled.
    Throttled(Throttled),
    /// Clients waited for a connection of this pool.
    PoolFull(&'a PoolName),
    /// Most of the load was of this kind, and this statement had the most of it.
    Waits(WaitKind, &'a Share),
}

impl Cause<'_> {
    /// Every busy database has some largest kind of wait, so that counts only where no specific cause is found.
    #[must_use]
    pub fn is_specific(&self) -> bool {
        !matches!(self, Self::Waits(..))
    }

    /// Whether both describe the same trouble, perhaps with other figures.
    fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Blocked(one), Self::Blocked(other)) => one.root.pid == other.root.pid,
            (Self::Scans(one, _), Self::Scans(other, _)) => one.table == other.table,
            (Self::Throttled(_), Self::Throttled(_)) => true,
            (Self::PoolFull(one), Self::PoolFull(other)) => one == other,
            (Self::Waits(one, _), Self::Waits(other, _)) => one == other,
            _ => false,
        }
    }
}

/// A cause, and where and when it was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding<'a> {
    /// With the figures of the last record that has it.
    pub cause: Cause<'a>,
    /// The instance.
    pub pod: &'a str,
    /// The beginning of the first record that has it, in milliseconds since the Unix epoch.
    pub from_ms: i64,
    /// The end of the last one.
    pub to_ms: i64,
}

/// Takes records with their pods, the oldest first. Each record is judged alone, so that ten bad minutes stand out in a calm day.
#[must_use]
pub fn find_cause<'a>(records: impl IntoIterator<Item = (&'a str, &'a Record)>) -> Option<Finding<'a>> {
    let mut findings: Vec<(Finding<'a>, u64)> = Vec::new();
    for (pod, record) in records {
        let Some(cause) = judge(record) else { continue };
        // The clients in front of a full pool are no sessions, so each record weighs at least as much as one session.
        let weight = record.summary.load.total().max(record.ms());
        match findings.iter_mut().find(|(known, _)| known.pod == pod && known.cause.is_like(&cause)) {
            Some((known, sum)) => (known.cause, known.to_ms, *sum) = (cause, record.to_ms, *sum + weight),
            None => findings.push((Finding { cause, pod, from_ms: record.from_ms, to_ms: record.to_ms }, weight)),
        }
    }
    let best = findings.into_iter().max_by_key(|(finding, weight)| (finding.cause.is_specific(), *weight));
    best.map(|(finding, _)| finding)
}

/// A cause comes before those that it can bring about: locks and scans fill a pool, and scans use up the CPU.
fn judge(record: &Record) -> Option<Cause<'_>> {
    let (summary, ms) = (&record.summary, record.ms());
    let total = summary.load.total();
    // The load may look small then, because a paused session that has not read its next statement yet counts as idle.
    let throttled = summary.throttled.filter(|throttled| throttled.ms * 2 > ms);
    let queue = summary.queues.first().filter(|queue| queue.harmful_ms >= LONG_WAIT_MS);
    if let Some(queue) = queue.filter(|_| summary.load.of(WaitKind::Lock) * 4 >= total.min(4 * ms)) {
        return Some(Cause::Blocked(queue));
    }
    if let Some(scans) = summary.scans.iter().find(|scans| explains_load(scans, summary, ms)) {
        return Some(Cause::Scans(scans, throttled));
    }
    throttled.map(Cause::Throttled).or(summary.full_pools.first().map(Cause::PoolFull)).or_else(|| {
        let kind = summary.load.main_kind().filter(|kind| !matches!(kind, WaitKind::Advisory | WaitKind::Other))?;
        let (of_kind, statement) =
            (summary.load.of(kind), summary.statements.iter().max_by_key(|it| it.load.of(kind))?);
        // Work on the CPU is no trouble, unless one statement does most of it.
        let stands_out = kind != WaitKind::Cpu || statement.load.of(kind) * 2 > total;
        (of_kind * 2 > total && of_kind * 2 >= ms * 3 && stands_out).then_some(Cause::Waits(kind, statement))
    })
}

/// PostgreSQL does not say which statement has read a table. One that uses a view or a function does not name it.
fn explains_load(scans: &TableScans, summary: &Summary, ms: u64) -> bool {
    let names_table = |share: &&Share| {
        let mut words = share.name.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        share.database == scans.table.database && words.any(|word| word.eq_ignore_ascii_case(&scans.table.name))
    };
    let work = |share: &Share| {
        [WaitKind::Cpu, WaitKind::Disk, WaitKind::Internal].map(|kind| share.load.of(kind)).iter().sum::<u64>()
    };
    let named: u64 = summary.statements.iter().filter(names_table).map(work).sum();
    let all: u64 = summary.statements.iter().map(work).sum();
    let share = if scans.rows_read >= MANY_ROWS_PER_MS * ms { all } else { named };
    scans.is_often() && share > 0 && share * 3 >= summary.load.total()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::{Backend, scans::TableName};

    fn minute(number: i64, sessions: &[(usize, WaitKind, &str)], change: impl FnOnce(&mut Summary)) -> Record {
        let build = |(count, wait, statement): &(usize, WaitKind, &str)| {
            vec![Backend { wait: *wait, statement: (*statement).to_owned(), ..Backend::default() }; *count]
        };
        let mut summary = Summary::of_sessions(&Vec::from_iter(sessions.iter().flat_map(build)), 60_000);
        change(&mut summary);
        Record { from_ms: number * 60_000, to_ms: (number + 1) * 60_000, follows_start: false, summary }
    }

    fn block(summary: &mut Summary) {
        summary.queues = vec![LockQueue { harmful_ms: 70_000, ..LockQueue::default() }];
    }

    fn throttle(summary: &mut Summary) {
        summary.throttled = Some(Throttled { ms: 59_000, limit_millicores: 100 });
    }

    fn scan(summary: &mut Summary) {
        let table = TableName { name: "orders".to_owned(), ..TableName::default() };
        summary.scans = vec![TableScans { table, rows: 100_000, rows_read: 5_000_000 }];
    }

    fn fill_pool(summary: &mut Summary) {
        summary.full_pools.insert(PoolName::default());
    }

    #[test]
    fn each_cause_is_named_before_its_effects() {
        let reading = [(2, WaitKind::Cpu, "SELECT FROM orders")];
        let with = |sessions, changes: &[fn(&mut Summary)]| {
            minute(0, sessions, |it| changes.iter().for_each(|change| change(it)))
        };
        assert!(matches!(judge(&with(&[(11, WaitKind::Lock, "")], &[block, fill_pool])), Some(Cause::Blocked(_))));
        assert!(matches!(judge(&with(&reading, &[scan, throttle, fill_pool])), Some(Cause::Scans(_, Some(_)))));
        assert!(matches!(
            judge(&with(&[(2, WaitKind::Cpu, "SELECT FROM orders_2")], &[scan, throttle])),
            Some(Cause::Throttled(_))
        ));
        assert!(matches!(judge(&with(&[], &[fill_pool])), Some(Cause::PoolFull(_))));
        assert!(matches!(
            judge(&with(&[(4, WaitKind::Replica, "COMMIT")], &[])),
            Some(Cause::Waits(WaitKind::Replica, _))
        ));
    }

    #[test]
    fn figures_that_support_no_cause_give_none() {
        let mixed = [(2, WaitKind::Cpu, "a"), (2, WaitKind::Cpu, "b"), (1, WaitKind::Disk, "c")];
        for sessions in [&mixed[..], &[(9, WaitKind::Advisory, "a")], &[(1, WaitKind::Cpu, "CREATE INDEX")], &[]] {
            assert_eq!(judge(&minute(0, sessions, |_| {})), None);
        }
    }

    #[test]
    fn ten_bad_minutes_stand_out_in_a_busy_day() {
        let build = |number| match number {
            100..110 => minute(number, &[(11, WaitKind::Lock, "ALTER")], block),
            _ => minute(number, &[(8, WaitKind::Disk, "COMMIT")], |_| {}),
        };
        let records = Vec::from_iter((0..1_440).map(build));
        let found = find_cause(records.iter().map(|record| ("shop-0", record))).unwrap();
        assert!(matches!(found.cause, Cause::Blocked(_)));
        assert_eq!((found.from_ms / 60_000, found.to_ms / 60_000), (100, 110));
    }
}
