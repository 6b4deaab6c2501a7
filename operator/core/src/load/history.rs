//! Collects the samples of an instance into one record for each minute, and decides which files of records stay.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::{
    WaitKind::{Cpu, Disk},
    holders::Holder,
    is_zero,
    locks::LockQueue,
    summary::{Load, Summary, Throttled},
    tables::TableFigures,
};
use crate::agent_api::PoolName;

/// A record never crosses the end of a minute.
pub const MINUTE_MS: i64 = 60_000;
/// The records of one hour share a file.
pub const HOUR_MS: i64 = 60 * MINUTE_MS;
/// The history covers this many whole hours, and the present one.
pub const KEPT_HOURS: i64 = 24;
/// The files are together no larger.
pub const MAX_BYTES: u64 = 16 << 20;
/// The present is the average of this time.
pub const PRESENT_MS: i64 = 10_000;
/// Tables and pools are reported less often than samples, so they count as present for longer.
const REPORT_LASTS_MS: i64 = 20_000;
/// Clients that give up soon are not met waiting by each look, so their queue counts as present for this long.
const RETRY_LASTS_MS: i64 = 4_000;
/// The version of a record. The first format has none.
const VERSION: u32 = 1;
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
    /// Zero in the first format.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub version: u32,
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
    /// An empty record of this release.
    #[must_use]
    pub fn new(from_ms: i64, to_ms: i64) -> Self {
        Self { version: VERSION, from_ms, to_ms, ..Self::default() }
    }

    /// Whether it tells how long statements ran, and has the counters. Otherwise their absence means nothing.
    #[must_use]
    pub fn has_evidence(&self) -> bool {
        self.version >= VERSION
    }

    /// Set if most periods were throttled. The load may look small then, because a paused session that has not read its next statement
    /// yet counts as idle.
    #[must_use]
    pub fn find_throttling(&self) -> Option<Throttled> {
        self.summary.throttled.filter(|throttled| throttled.ms * 2 > self.ms())
    }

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
    /// The history has yielded, because the volume is nearly full.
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
    holders: Vec<Holder>,
    /// The last look at the tables.
    tables: Option<Record>,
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
                self.open = Some(Record::new(minute_ms, now_ms));
            }
            _ => {
                self.close();
                self.open = Some(Record { follows_start, ..Record::new(now_ms, now_ms) });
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
            let is_retried =
                |queue: &LockQueue| queue.is_retried() && to_ms - queue.at.as_millisecond() < RETRY_LASTS_MS;
            if !queues.is_empty() || !self.queues.first().is_some_and(is_retried) {
                self.queues = queues;
            }
        }
        self.holders.clone_from(&summary.holders);
        self.add(&summary);
        self.recent.retain(|sample| to_ms - sample.to_ms < PRESENT_MS);
        self.recent.push_back(Record { summary, ..Record::new(to_ms.saturating_sub_unsigned(ms), to_ms) });
    }

    /// Adds the figures of the tables in the `ms` milliseconds until now.
    pub fn note_tables(&mut self, tables: Vec<TableFigures>, ms: u64, now_ms: i64) {
        let scans = tables.iter().filter_map(TableFigures::to_scans).collect();
        let summary = Summary { tables, scans, ..Summary::default() };
        self.add(&summary);
        self.tables = Some(Record { summary, ..Record::new(now_ms.saturating_sub_unsigned(ms), now_ms) });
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
        summary.holders = newest.map(|_| self.holders.clone()).unwrap_or_default();
        // The time since the newest sample is not counted yet.
        let mut present = Record::new(from_ms, newest.map_or(to_ms, |sample| sample.to_ms));
        let is_current = |look: &&Record| now_ms - look.to_ms < REPORT_LASTS_MS.max(2 * (look.to_ms - look.from_ms));
        if let Some(look) = self.tables.as_ref().filter(is_current) {
            let mut tables = look.summary.clone();
            tables.stretch(look.ms(), present.ms());
            summary.add(&tables);
        }
        if now_ms - self.full_pools.0 < REPORT_LASTS_MS {
            summary.full_pools.clone_from(&self.full_pools.1);
        }
        summary.trim(KEPT_STATEMENTS);
        present.summary = summary;
        Some(present)
    }

    /// The databases that have used the CPU or the disk in the last seconds, or have run short statements, the busiest first.
    #[must_use]
    pub fn list_working_databases(&self, now_ms: i64) -> Vec<String> {
        let mut databases = BTreeMap::<&str, u64>::new();
        let recent = self.recent.iter().filter(|sample| now_ms - sample.to_ms < PRESENT_MS);
        for summary in recent.map(|sample| &sample.summary) {
            let working = summary.applications.iter().map(|it| (it, it.load.of(Cpu) + it.load.of(Disk)));
            for (share, ms) in working.chain(summary.just_ended.iter().map(|it| (it, it.load.total() / 10))) {
                *databases.entry(&share.database).or_default() += ms;
            }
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
        assert_eq!(expired(&[(97, 1), (98, 6 << 20), (99, 6 << 20), (100, 6 << 20)]), [98, 97]);
    }
}
