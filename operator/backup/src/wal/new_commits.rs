//! Looks for commits in the WAL that a primary has just flushed. It runs several times a second, so it reads little where there are many.

use std::ops::Range;

use pgherd_core::{
    cluster::mark::NewCommits,
    postgres::{
        content::{PAGE_BYTES, WalPoint},
        lsn::Lsn,
        timeline::TimelineHistory,
    },
};

use super::{Damage, RecordReader, event::is_switch, open_transactions::OpenTransactions};

/// So much is read at a time. A search that has found a commit ends after two pieces.
const PIECE_BYTES: u64 = 64 << 10;
/// A search reads no more than this.
const MOST_BYTES: u64 = 32 << 20;

/// The searches of one server. A transaction can begin in one of them, and commit in a later one.
#[derive(Debug, Default)]
pub struct CommitSearch {
    /// What was open where the last search began and ended. The next one usually begins at one of these positions.
    known: Vec<(Lsn, OpenTransactions)>,
}

impl CommitSearch {
    /// Searches `range`, which begins with a record. `read` returns so many bytes from a position on, all within one segment.
    pub fn find_new_commits(
        &mut self,
        history: &TimelineHistory,
        range: &Range<Lsn>,
        segment_bytes: u64,
        read: impl Fn(Lsn, u64) -> Option<Vec<u8>>,
    ) -> NewCommits {
        self.known.retain(|(position, _)| *position == range.start);
        self.known.truncate(1);
        let mut open = self.known.first().map(|(_, open)| open.clone()).unwrap_or_default();
        let found = read_commits(&mut open, history, range, segment_bytes, read);
        if found != NewCommits::Unknown {
            self.known.push((range.end, open));
        }
        found
    }
}

fn read_commits(
    open: &mut OpenTransactions,
    history: &TimelineHistory,
    range: &Range<Lsn>,
    segment_bytes: u64,
    read: impl Fn(Lsn, u64) -> Option<Vec<u8>>,
) -> NewCommits {
    let (mut reader, mut found, mut ends_with_commit) = (RecordReader::default(), NewCommits::None, false);
    let (mut at, mut bytes_read) = (range.start.0 - range.start.0 % PAGE_BYTES, 0);
    while at < range.end.0 && range.start < range.end {
        let is_busy = found != NewCommits::None && bytes_read >= 2 * PIECE_BYTES;
        let segment_end = (at + 1).next_multiple_of(segment_bytes);
        let end = (at + PIECE_BYTES).min(segment_end).min(range.end.0.next_multiple_of(PAGE_BYTES));
        if is_busy || bytes_read >= MOST_BYTES {
            return NewCommits::Unknown;
        }
        let Some(pages) = read(Lsn(at), end - at) else { return NewCommits::Unknown };
        let (mut is_switched, mut is_damaged) = (false, false);
        reader.search_pages(&pages, Lsn(at), PAGE_BYTES as usize, |record| match record {
            Ok(record) if range.contains(&record.begin) => {
                if ends_with_commit {
                    found = NewCommits::Until(WalPoint::before_record(history.timeline, record.begin).lsn);
                }
                (ends_with_commit, is_switched) = (open.is_clients_commit(record), is_switch(record));
            }
            Ok(_) => {}
            Err(Damage::Checksum(at) | Damage::GapAfter(at)) => is_damaged |= at < range.end,
        });
        if is_damaged || (!is_switched && reader.pages_end() < Lsn(end)) {
            return NewCommits::Unknown;
        }
        bytes_read += end - at;
        at = if is_switched { segment_end } else { end };
    }
    match WalPoint::of_flush(history, range.end) {
        _ if !ends_with_commit => found,
        Some(end) => NewCommits::Until(end.lsn),
        None => NewCommits::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::timeline::TimelineId;

    use super::*;
    use crate::wal::{segment_with, sign};

    const SEGMENT: u64 = 1 << 20;
    const BEGIN: u64 = 3 * SEGMENT;
    /// The bytes `xl_info` and `xl_rmid` of a record.
    const CHECKPOINT: [u8; 2] = [0x10, 0];
    const SWITCH: [u8; 2] = [0x40, 0];
    const COMMIT: [u8; 2] = [0x80, 1];
    const PREPARE: [u8; 2] = [0x10, 1];
    const ABORT: [u8; 2] = [0x20, 1];

    /// Each record has 40 bytes, as many as the header before the first one.
    fn build_segment(begin: u64, records: &[[u8; 2]]) -> Vec<u8> {
        let mut segment = segment_with(begin, 0, &vec![40; records.len()]);
        for (index, kind) in records.iter().enumerate() {
            segment[40 * (index + 1) + 16..][..2].copy_from_slice(kind);
        }
        sign(segment)
    }

    fn search(wal: &[u8], from: u64, to: u64) -> NewCommits {
        let read = |at: Lsn, bytes: u64| Some(wal.get((at.0 - BEGIN) as usize..)?.get(..bytes as usize)?.to_vec());
        let (history, range) = (TimelineHistory::root(TimelineId(1)), Lsn(BEGIN + from)..Lsn(BEGIN + to));
        CommitSearch::default().find_new_commits(&history, &range, SEGMENT, read)
    }

    #[test]
    fn only_commits_and_prepared_transactions_within_the_range_count() {
        let wal = build_segment(BEGIN, &[COMMIT, CHECKPOINT, ABORT, PREPARE, CHECKPOINT]);
        let until = |end| NewCommits::Until(Lsn(BEGIN + end));
        assert_eq!([search(&wal, 40, 80), search(&wal, 40, 160)], [until(80); 2]);
        assert_eq!([search(&wal, 80, 160), search(&wal, 200, 240), search(&wal, 80, 80)], [NewCommits::None; 3]);
        assert_eq!(search(&wal, 80, 240), until(200));
    }

    #[test]
    fn a_damaged_record_may_have_been_a_commit_unless_it_lies_behind_the_range() {
        let mut wal = build_segment(BEGIN, &[CHECKPOINT, COMMIT]);
        wal[80 + 17] ^= 2;
        assert_eq!([search(&wal, 40, 80), search(&wal, 40, 120)], [NewCommits::None, NewCommits::Unknown]);
    }

    #[test]
    fn pages_may_be_missing_only_behind_a_switch() {
        let next = build_segment(BEGIN + SEGMENT, &[CHECKPOINT]);
        for (last, expected) in [(SWITCH, NewCommits::None), (CHECKPOINT, NewCommits::Unknown)] {
            let wal = sign([build_segment(BEGIN, &[CHECKPOINT, last]), next.clone()].concat());
            assert_eq!(search(&wal, 40, SEGMENT + 80), expected);
        }
        let without_next = build_segment(BEGIN, &[CHECKPOINT, SWITCH]);
        assert_eq!(search(&without_next, 40, SEGMENT), NewCommits::None);
        assert_eq!(search(&without_next, 40, SEGMENT + 80), NewCommits::Unknown);
    }
}
