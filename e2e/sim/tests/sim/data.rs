//! A data directory as PostgreSQL fills it: WAL as a list of records on timelines, and how much of it is on disk. Pure data; where it lies is in
//! [`crate::volume`], time and processes are in [`crate::postgres`].

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::postgres::{
    lsn::Lsn,
    timeline::{HistoryEntry, TimelineHistory, TimelineId},
};

/// What a record does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum What {
    /// A transaction of the workload.
    Insert(u64),
    /// A transaction with many savepoints is open from here until the next [`What::Other`].
    Savepoints,
    /// A checkpoint, the end of a recovery and the like, with the number of the occasion: no two are the same bytes.
    Other(u64),
}

/// A record of WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) timeline: u32,
    pub(crate) end: Lsn,
    pub(crate) what: What,
}

/// Bytes of a segment of WAL.
pub(crate) const SEGMENT_BYTES: u64 = 1 << 24;
/// Where the WAL of a new cluster begins.
const FIRST: Lsn = Lsn(0x100_0000);

/// What initdb, a copy or a restore makes.
#[derive(Clone, Debug)]
pub(crate) struct DataDir {
    pub(crate) system_id: String,
    pub(crate) wal: Vec<Record>,
    /// Records that are on disk.
    pub(crate) flushed: usize,
    /// Records that are replayed (standby).
    pub(crate) replayed: usize,
    pub(crate) history: TimelineHistory,
    /// Physical slots, with whether they are in use.
    pub(crate) slots: BTreeMap<String, bool>,
    /// Where the shutdown checkpoint begins, when the last server on it was a primary that stopped cleanly.
    pub(crate) shut_down_at: Option<Lsn>,
    /// An unlogged table has rows. No copy has them, and any recovery deletes them.
    pub(crate) has_unlogged_rows: bool,
}

impl DataDir {
    pub(crate) fn initdb(system_id: &str) -> Self {
        Self {
            system_id: system_id.to_owned(),
            wal: Vec::new(),
            flushed: 0,
            replayed: 0,
            history: TimelineHistory::root(TimelineId(1)),
            slots: BTreeMap::new(),
            shut_down_at: None,
            has_unlogged_rows: false,
        }
    }

    /// A copy has what is on the source's disk.
    pub(crate) fn copied(source: &Self) -> Self {
        let wal = source.wal[..source.flushed].to_vec();
        let (flushed, replayed) = (wal.len(), wal.len());
        Self {
            system_id: source.system_id.clone(),
            wal,
            flushed,
            replayed,
            history: source.history.clone(),
            slots: BTreeMap::new(),
            shut_down_at: None,
            has_unlogged_rows: false,
        }
    }

    /// The end of the first `count` records.
    pub(crate) fn lsn_at(&self, count: usize) -> Lsn {
        count.checked_sub(1).and_then(|last| self.wal.get(last)).map_or(FIRST, |record| record.end)
    }

    pub(crate) fn flushed_lsn(&self) -> Lsn {
        self.lsn_at(self.flushed)
    }

    pub(crate) fn append(&mut self, what: What, bytes: u64) -> Lsn {
        let end = Lsn(self.lsn_at(self.wal.len()).0 + bytes);
        self.wal.push(Record { timeline: self.history.timeline.0, end, what });
        end
    }

    /// The machine or the server died: what was not flushed is gone. Afterwards everything there is gets replayed.
    pub(crate) fn crash(&mut self) {
        self.wal.truncate(self.flushed);
        self.replayed = self.replayed.min(self.flushed);
        self.slots.values_mut().for_each(|active| *active = false);
    }

    /// A promotion by a server that knows of timelines up to `highest`. An end-of-recovery record begins its own one.
    pub(crate) fn switch_above(&mut self, highest: TimelineId, occasion: u64) {
        let switch_lsn = self.lsn_at(self.wal.len());
        self.history.ancestors.push(HistoryEntry { timeline: self.history.timeline, switch_lsn });
        self.history.timeline = TimelineId(highest.0 + 1);
        self.append(What::Other(occasion), 56);
        self.flushed = self.wal.len();
        self.replayed = self.wal.len();
    }

    /// The bytes of a timeline's segment from one position to another, as far as anybody can tell them from others; None where pg_wal has no such
    /// segment.
    pub(crate) fn read(&self, timeline: TimelineId, from: Lsn, upto: Lsn) -> Option<Vec<u8>> {
        let left_at = |of: TimelineId| self.history.ancestors.iter().find(|entry| entry.timeline == of);
        let begun = self.history.ancestors.iter().rev().find(|entry| entry.timeline < timeline);
        let begun = begun.map_or(FIRST, |entry| entry.switch_lsn);
        let end = match left_at(timeline) {
            Some(entry) => entry.switch_lsn,
            None if timeline == self.history.timeline => self.flushed_lsn(),
            None => return None,
        };
        let segment = |lsn: u64| lsn / SEGMENT_BYTES;
        if !(segment(begun.0)..=segment(end.0.saturating_sub(1))).contains(&segment(from.0))
            || upto > self.flushed_lsn()
        {
            return None;
        }
        let here = |index: &usize| self.wal[*index].end > from && self.lsn_at(*index) < upto;
        let records: Vec<&Record> = (0..self.flushed).filter(here).map(|index| &self.wal[index]).collect();
        Some(format!("{records:?}").into_bytes())
    }

    /// The WAL ends within a transaction with many savepoints.
    pub(crate) fn ends_in_savepoints(&self) -> bool {
        self.wal.iter().map(|record| record.what).rfind(|what| !matches!(what, What::Insert(_)))
            == Some(What::Savepoints)
    }

    pub(crate) fn ids(&self) -> BTreeSet<u64> {
        ids_of(&self.wal)
    }
}

/// The transactions in these records.
pub(crate) fn ids_of(records: &[Record]) -> BTreeSet<u64> {
    let id = |record: &Record| match record.what {
        What::Insert(id) => Some(id),
        What::Savepoints | What::Other(_) => None,
    };
    records.iter().filter_map(id).collect()
}
