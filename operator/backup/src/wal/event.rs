//! The WAL records that carry a time. The layouts are those of `xlogrecord.h`, `xact.h` and `pg_control.h` in PostgreSQL 15 to 19.

use std::ops::Range;

use jiff::Timestamp;
use pgherd_core::postgres::{lsn::Lsn, version::CheckpointLayout};

use super::records::{Record, RecordReader};
use crate::headers::{
    manager::{TABLESPACE, TRANSACTION, XLOG},
    record::{INFO_AT, LONG_DATA, MANAGER_AT, OPERATION, ORIGIN, RECORD_BYTES, SHORT_DATA, TOP_TRANSACTION},
    transaction::{self, ABORT, ABORT_PREPARED, COMMIT, COMMIT_PREPARED, PREPARE},
    xlog,
};

/// PostgreSQL counts microseconds from the year 2000.
const EPOCH_MICROSECONDS: i64 = 946_684_800_000_000;

/// A record that was written at `time` or later, by the primary's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event<'a> {
    pub time: Timestamp,
    pub kind: EventKind<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind<'a> {
    /// A commit, or any step of a two-phase commit: its client relies on it.
    Commit,
    /// A restore point, with its name.
    RestorePoint(&'a [u8]),
    /// Its time is that of its start, which can be minutes before the records around it.
    Checkpoint,
    /// A rollback, or a promotion.
    Other,
}

impl<'a> Event<'a> {
    /// None for a record without a time.
    #[must_use]
    pub fn parse(record: Record<'a>) -> Option<Self> {
        let (manager, operation) = find_operation(record)?;
        let data = find_main_data(record.head.get(RECORD_BYTES..)?)?;
        let number = |at: usize| Some(i64::from_le_bytes(data.get(at..at + 8)?.try_into().ok()?));
        let time = |at| Timestamp::from_microsecond(number(at)?.checked_add(EPOCH_MICROSECONDS)?).ok();
        let (time, kind) = match (manager, operation) {
            (TRANSACTION, COMMIT | COMMIT_PREPARED | ABORT_PREPARED) => (time(0)?, EventKind::Commit),
            (TRANSACTION, PREPARE) => (time(transaction::PREPARED_TIME_AT)?, EventKind::Commit),
            (TRANSACTION, ABORT) | (XLOG, xlog::END_OF_RECOVERY) => (time(0)?, EventKind::Other),
            (XLOG, xlog::RESTORE_POINT) => {
                (time(0)?, EventKind::RestorePoint(data.get(xlog::POINT_NAME_AT..)?.split(|byte| *byte == 0).next()?))
            }
            (XLOG, xlog::SHUTDOWN_CHECKPOINT | xlog::ONLINE_CHECKPOINT) => {
                let seconds = number(CheckpointLayout::of_size(data.len())?.time_at)?;
                (Timestamp::from_second(seconds).ok()?, EventKind::Checkpoint)
            }
            _ => return None,
        };
        Some(Self { time, kind })
    }
}

/// None for the records of other resource managers.
fn find_operation(record: Record<'_>) -> Option<(u8, u8)> {
    match (*record.head.get(MANAGER_AT)?, *record.head.get(INFO_AT)?) {
        (manager @ (XLOG | TABLESPACE), info) => Some((manager, info & OPERATION)),
        (TRANSACTION, info) => Some((TRANSACTION, info & transaction::OPERATION)),
        _ => None,
    }
}

/// Whether the record is an [`EventKind::Commit`].
pub(super) fn is_commit(record: Record<'_>) -> bool {
    matches!(find_operation(record), Some((TRANSACTION, COMMIT | PREPARE | COMMIT_PREPARED | ABORT_PREPARED)))
}

/// Whether the record ends its segment early.
pub(super) fn is_switch(record: Record<'_>) -> bool {
    find_operation(record) == Some((XLOG, xlog::SWITCH))
}

pub(crate) fn creates_tablespace(record: Record<'_>) -> bool {
    find_operation(record) == Some((TABLESPACE, xlog::CREATE_TABLESPACE))
}

/// Skips the headers of a record that refers to no block.
pub(super) fn find_main_data(mut body: &[u8]) -> Option<&[u8]> {
    loop {
        body = match body {
            [SHORT_DATA, _, data @ ..] | [LONG_DATA, _, _, _, _, data @ ..] => return Some(data),
            [ORIGIN, _, _, rest @ ..] | [TOP_TRANSACTION, _, _, _, _, rest @ ..] => rest,
            _ => return None,
        };
    }
}

/// The latest time in the segment at `begin`. WAL up to its end has every commit that was acknowledged before then.
#[must_use]
pub fn last_time(segment: &[u8], begin: Lsn) -> Option<Timestamp> {
    let mut last = None;
    RecordReader::default()
        .read(segment, begin, |record| last = last.max(Event::parse(record).map(|event| event.time)));
    last
}

/// The time of the last commit that begins within `range` in the segment at `begin`.
#[must_use]
pub fn last_commit(segment: &[u8], begin: Lsn, range: &Range<Lsn>) -> Option<Timestamp> {
    let mut last = None;
    RecordReader::default().read(segment, begin, |record| {
        let commit =
            Event::parse(record).filter(|event| event.kind == EventKind::Commit && range.contains(&record.begin));
        last = commit.map(|event| event.time).or(last);
    });
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_checkpoint_is_found_in_each_known_layout() {
        let time = |bytes: u8, time_at: usize| {
            let mut data = vec![0; usize::from(bytes)];
            data[time_at..time_at + 8].copy_from_slice(&1_798_326_881_i64.to_le_bytes());
            let head = [&[0; RECORD_BYTES][..], &[255, bytes], &data].concat();
            Event::parse(Record { begin: Lsn(0), head: &head }).map(|event| event.time.to_string())
        };
        assert_eq!(time(88, 64).as_deref(), Some("2026-12-26T23:14:41Z"));
        assert_eq!(time(96, 72).as_deref(), Some("2026-12-26T23:14:41Z"));
        assert_eq!(time(100, 72), None);
    }
}
