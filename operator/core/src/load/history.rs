//! Collects the samples of an instance into one record for each minute, and decides which files of records stay.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::{
    WaitKind::{Cpu, Disk},
    locks::LockQueue,
    scans::TableScans,
    summary::{Load, Summary},
};
use crate::agent_api::PoolName;

/// A record never crosses the end of a minute.
pub const MINUTE_MS: i64 = 60_000;
/// The records of one hour share a file.
pub const HOUR_MS: i64 = 60 * MINUTE_MS;
/// The history covers this many whole hours, and the present one.
pub const KEPT_HOURS: i64 = 24;
/// The files are together no larger.
pub const MAX_BYTES: u64 = 8 << 20;
/// The present is the average of this time.
pub const PRESENT_MS: i64 = 10_000;
/// Scans and pools are reported less often than samples, so they count as present for longer.
const REPORT_LASTS_MS: i64 = 20_000;
/// If PostgreSQL has not answered for this long, the history has a gap.
const GAP_MS: i64 = 30_000;
/// A record keeps this many statements.
const KEPT_STATEMENTS: usize = 10;
/// While its minute lasts, a record keeps more, because a statement may still catch up.
const OPEN_STATEMENTS: usize = 100;
/// So many records wait in memory while they can't be saved.
const MAX_UNSAVED: usize = 60;

/// A time in which an instance was watched without a gap. This form is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The beginning, in milliseconds since the Unix epoch.
    pub from_ms: i64,
    /// The end.
    pub to_ms: i64,
    /// PostgreSQL has started just before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_start: bool,
    /// What happened. It is empty if the instance was idle.
    #[serde(default)]
    pub summary: Summary,
}

impl Record {
    /// Its length in milliseconds, but at least a second, so that an average has a meaning.
    #[must_use]
    pub fn ms(&self) -> u64 {
        self.to_ms.abs_diff(self.from_ms).max(1_000)
    }
}

/// What `pgherd show-load` asks the agent for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum LoadRequest {
    /// One record of the last seconds.
    Present,
    /// At least the records between these times, in any order. A record may come twice.
    #[expect(missing_docs, reason = "the names say everything")]
    Past { from_ms: i64, to_ms: i64 },
}

/// The answer has one [`Record`] a line, and then this line. Without it, the answer is incomplete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadAnswerEnd {
    /// Whether the instance saves its history.
    pub saving: Saving,
}

/// Whether an instance saves its history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Saving {
    /// It does.
    #[default]
    Works,
    /// `spec.postgresql.activityHistory` is `Disabled`.
    Disabled,
    /// The history has given way, because the volume is nearly full.
    NoRoom,
    /// The files can't be written or read, for this reason.
    Failing(String),
}

/// The part of the history that is in memory.
#[derive(Debug, Default)]
pub struct Recorder {
    /// The server's start that the open record belongs to.
    generation: Option<u64>,
    /// Since when the server has answered without a gap.
    watched_since_ms: i64,
    open: Option<Record>,
    unsaved: VecDeque<Record>,
    /// The last samples, each with the time that it stands for.
    recent: VecDeque<Record>,
    queues: Vec<LockQueue>,
    scans: (i64, Vec<TableScans>),
    full_pools: (i64, BTreeSet<PoolName>),
    total: Load,
}

impl Recorder {
    /// PostgreSQL has answered. The time without samples since its last answer counts as idle.
    pub fn note_answer(&mut self, generation: u64, now_ms: i64) {
        let follows_start = self.generation.replace(generation) != Some(generation);
        let minute_ms = now_ms - now_ms.rem_euclid(MINUTE_MS);
        match &mut self.open {
            Some(open) if !follows_start && (0..GAP_MS).contains(&(now_ms - open.to_ms)) => {
                if open.from_ms >= minute_ms {
                    open.to_ms = now_ms;
                    return;
                }
                open.to_ms = minute_ms;
                self.close();
                self.open = Some(Record { from_ms: minute_ms, to_ms: now_ms, ..Record::default() });
            }
            _ => {
                self.close();
                self.open = Some(Record { from_ms: now_ms, to_ms: now_ms, follows_start, ..Record::default() });
                (self.watched_since_ms, self.recent, self.queues) = (now_ms, VecDeque::new(), Vec::new());
            }
        }
    }

    /// Adds a sample that stands for the `ms` milliseconds before the last answer. `queues` is None if the locks were not looked at.
    pub fn note_sample(&mut self, mut summary: Summary, queues: Option<Vec<LockQueue>>, ms: u64) {
        let Some(to_ms) = self.open.as_ref().map(|open| open.to_ms) else { return };
        self.total.add(&summary.load);
        summary.trim(OPEN_STATEMENTS);
        if let Some(queues) = queues {
            summary.queues.clone_from(&queues);
            self.queues = queues;
        }
        self.add(&summary);
        self.recent.retain(|sample| to_ms - sample.to_ms < PRESENT_MS);
        self.recent.push_back(Record {
            from_ms: to_ms.saturating_sub_unsigned(ms),
            to_ms,
            follows_start: false,
            summary,
        });
    }

    /// Adds what sequential scans have read since the last call.
    pub fn note_scans(&mut self, scans: Vec<TableScans>, now_ms: i64) {
        self.add(&Summary { scans: scans.clone(), ..Summary::default() });
        self.scans = (now_ms, scans);
    }

    /// Adds the pools that are full now.
    pub fn note_full_pools(&mut self, full_pools: BTreeSet<PoolName>, now_ms: i64) {
        self.add(&Summary { full_pools: full_pools.clone(), ..Summary::default() });
        self.full_pools = (now_ms, full_pools);
    }

    fn add(&mut self, summary: &Summary) {
        if let Some(open) = &mut self.open {
            open.summary.add(summary);
            open.summary.trim(OPEN_STATEMENTS);
        }
    }

    /// Ends the open record, so that it can be saved.
    pub fn close(&mut self) {
        if let Some(mut record) = self.open.take() {
            record.summary.trim(KEPT_STATEMENTS);
            self.unsaved.push_back(record);
        }
        if self.unsaved.len() > MAX_UNSAVED {
            self.unsaved.pop_front();
        }
    }

    /// The complete records that wait to be saved. A record that PostgreSQL's silence has ended is among them.
    pub fn list_unsaved(&mut self, now_ms: i64) -> Vec<Record> {
        if self.open.as_ref().is_some_and(|open| now_ms - open.to_ms >= GAP_MS) {
            self.close();
        }
        self.unsaved.iter().cloned().collect()
    }

    /// These records are saved, or shall not be.
    pub fn forget(&mut self, records: &[Record]) {
        self.unsaved.retain(|record| !records.contains(record));
    }

    /// All records in memory.
    #[must_use]
    pub fn list_all(&self) -> Vec<Record> {
        self.unsaved.iter().chain(&self.open).cloned().collect()
    }

    /// The last seconds, with the newest lock queues. None if PostgreSQL does not answer.
    #[must_use]
    pub fn present(&self, now_ms: i64) -> Option<Record> {
        let to_ms = self.open.as_ref().map(|open| open.to_ms).filter(|to_ms| now_ms - to_ms < GAP_MS)?;
        let mut from_ms = (to_ms - PRESENT_MS).max(self.watched_since_ms);
        let mut summary = Summary::default();
        let is_recent = |sample: &&Record| to_ms - sample.to_ms < PRESENT_MS;
        for sample in self.recent.iter().filter(is_recent) {
            from_ms = from_ms.min(sample.from_ms);
            summary.add(&sample.summary);
        }
        let newest = self.recent.back().filter(is_recent);
        summary.queues = newest.map(|_| self.queues.clone()).unwrap_or_default();
        if now_ms - self.scans.0 < REPORT_LASTS_MS {
            summary.add(&Summary { scans: self.scans.1.clone(), ..Summary::default() });
        }
        if now_ms - self.full_pools.0 < REPORT_LASTS_MS {
            summary.full_pools.clone_from(&self.full_pools.1);
        }
        summary.trim(KEPT_STATEMENTS);
        // The time since the newest sample is not counted yet.
        Some(Record { from_ms, to_ms: newest.map_or(to_ms, |sample| sample.to_ms), follows_start: false, summary })
    }

    /// The databases that have used the CPU or the disk in the last seconds, the busiest first.
    #[must_use]
    pub fn list_working_databases(&self, now_ms: i64) -> Vec<String> {
        let mut databases = BTreeMap::<&str, u64>::new();
        let recent = self.recent.iter().filter(|sample| now_ms - sample.to_ms < PRESENT_MS);
        for share in recent.flat_map(|sample| &sample.summary.applications) {
            *databases.entry(&share.database).or_default() += share.load.of(Cpu) + share.load.of(Disk);
        }
        let mut working = Vec::from_iter(databases.into_iter().filter(|(name, ms)| !name.is_empty() && *ms > 0));
        working.sort_by_key(|(_, ms)| std::cmp::Reverse(*ms));
        working.into_iter().map(|(name, _)| name.to_owned()).collect()
    }

    /// The load since the agent started.
    #[must_use]
    pub fn total(&self) -> &Load {
        &self.total
    }
}

/// Takes the hour and the size of each file, and returns the hours to delete so that `more_bytes` can be added. The oldest go first.
#[must_use]
pub fn decide_expired(files: &[(i64, u64)], now_ms: i64, more_bytes: u64) -> Vec<i64> {
    let mut files = files.to_vec();
    // A clock that was wrong may have left files of the future.
    let distance = |hour: i64| hour.abs_diff(now_ms.div_euclid(HOUR_MS));
    files.sort_by_key(|(hour, _)| distance(*hour));
    let mut bytes = more_bytes;
    files.retain(|(hour, size)| {
        bytes = bytes.saturating_add(*size);
        bytes > MAX_BYTES || distance(*hour) > KEPT_HOURS.unsigned_abs()
    });
    files.into_iter().map(|(hour, _)| hour).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::Backend;

    fn run(recorder: &mut Recorder, second: i64, statements: impl Iterator<Item = String>) {
        let active = Vec::from_iter(statements.map(|statement| Backend { statement, ..Backend::default() }));
        recorder.note_answer(1, second * 1_000);
        recorder.note_sample(Summary::of_sessions(&active, 1_000), None, 1_000);
    }

    #[test]
    fn a_hundred_thousand_different_statements_leave_small_records_that_name_the_heavy_one() {
        let mut recorder = Recorder::default();
        for second in 0..200 {
            let different = (0..500).map(|number| format!("SELECT c{second}_{number}, {}", "x".repeat(280)));
            run(&mut recorder, second, different.chain(["UPDATE heavy".to_owned(), "UPDATE heavy".to_owned()]));
        }
        let records = recorder.list_unsaved(200_000);
        assert_eq!(records.len(), 3);
        for record in records {
            assert_eq!(record.summary.load.of(Cpu), 502 * 60_000);
            assert_eq!(
                (record.summary.statements[0].name.as_str(), record.summary.statements[0].load.total()),
                ("UPDATE heavy", 120_000)
            );
            assert!(serde_json::to_vec(&record).unwrap().len() as u64 * 60 * 25 < MAX_BYTES);
        }
    }

    #[test]
    fn idle_time_is_told_from_silence_and_from_a_restart() {
        let mut recorder = Recorder::default();
        for (generation, second) in [(1, 50), (1, 70), (1, 75), (1, 110), (2, 112), (2, 115), (2, 20)] {
            recorder.note_answer(generation, second * 1_000);
        }
        let spans = recorder.list_all().into_iter().map(|it| (it.from_ms / 1_000, it.to_ms / 1_000, it.follows_start));
        assert_eq!(
            Vec::from_iter(spans),
            [(50, 60, true), (60, 75, false), (110, 110, false), (112, 115, true), (20, 20, false)]
        );
        assert_eq!(recorder.present(50_000), None);
    }

    #[test]
    fn the_present_is_the_average_of_the_last_seconds_and_memory_holds_an_hour() {
        let mut recorder = Recorder::default();
        for second in 0..5_000 {
            run(&mut recorder, second, (0..if second < 4_990 { 9 } else { 2 }).map(|_| String::new()));
        }
        let present = recorder.present(5_000_000).unwrap();
        assert_eq!((present.ms(), present.summary.load.total()), (10_000, 20_000));
        assert_eq!(recorder.list_unsaved(5_000_000).len(), MAX_UNSAVED);
        recorder.note_answer(1, 5_015_000);
        assert_eq!(recorder.present(5_015_000).unwrap().summary, Summary::default());
    }

    #[test]
    fn files_go_when_they_are_old_or_too_large_together() {
        let expired = |files: &[(i64, u64)]| decide_expired(files, 100 * HOUR_MS + 5, 1_000);
        assert_eq!(expired(&[(75, 1), (76, 1), (100, 1), (900, 1)]), [75, 900]);
        assert_eq!(expired(&[(97, 1), (98, 3 << 20), (99, 3 << 20), (100, 3 << 20)]), [98, 97]);
    }
}
