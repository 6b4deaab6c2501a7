//! Finds the end of the valid WAL by the rules of PostgreSQL's recovery: a record counts if it is whole, matches its checksum, and names
//! the record before it. The last segment of a server can end in a torn record, and in leftovers from the file's earlier use.

use std::io;

use jiff::Timestamp;
use pgherd_core::postgres::lsn::Lsn;

use super::{Event, EventKind, PAGE_BYTES, RecordReader, event::is_switch};

/// How far WAL is known to be valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalEnd {
    /// The end of the last valid record. A promotion begins its timeline here.
    pub lsn: Lsn,
    /// The time of the last commit among the records that were read.
    pub last_commit: Option<Timestamp>,
    /// Where the last valid record begins.
    pub(super) last_record: Option<u64>,
    segment_bytes: u64,
}

/// Why the WAL is not valid beyond a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Flaw {
    #[error("a page is empty, or has a wrong header")]
    Page,
    #[error("a page does not continue the page before it")]
    Continuation,
    #[error("the next record is missing")]
    NoRecord,
    #[error("the next record fails its checksum")]
    Checksum,
    #[error("the next record belongs to another history")]
    Link,
    #[error("the WAL was reset there, as pg_resetwal does")]
    Reset,
}

/// Why a reader does not go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Halt {
    Invalid(Flaw),
    /// The next record is valid, and ends behind the reader's limit.
    Limit,
}

impl WalEnd {
    /// Begins at a position between two records, up to which the WAL is known to be valid.
    #[must_use]
    pub fn at(lsn: Lsn, segment_bytes: u64) -> Self {
        Self { lsn, last_commit: None, last_record: None, segment_bytes: segment_bytes.max(1) }
    }

    /// Reads on to the end. `read_page` returns the page at a position, or None if there is no file for it.
    ///
    /// # Errors
    /// Those of `read_page`.
    pub fn advance(
        &mut self,
        mut read_page: impl FnMut(Lsn) -> io::Result<Option<[u8; PAGE_BYTES]>>,
    ) -> io::Result<()> {
        let (mut position, mut reader) = (self.lsn.0, RecordReader::default());
        while let Some(page) = read_page(Lsn(position - position % PAGE_BYTES as u64))?
            && let Ok(next) = self.read_records(&page, position, &mut reader, Lsn(u64::MAX))
        {
            position = next;
        }
        Ok(())
    }

    /// Reads one page from `position` on. It takes no record that ends behind `limit`. Returns the position of the next page.
    pub(super) fn read_records(
        &mut self,
        page: &[u8; PAGE_BYTES],
        position: u64,
        reader: &mut RecordReader,
        limit: Lsn,
    ) -> Result<u64, Halt> {
        reader.enter(page, position).map_err(Halt::Invalid)?;
        while reader.advance(page, self.last_record).map_err(Halt::Invalid)? {
            if reader.position() > limit {
                return Err(Halt::Limit);
            }
            let record = reader.record();
            (self.lsn, self.last_record) = (reader.position(), Some(record.begin.0));
            let event = Event::parse(record);
            self.last_commit = event.filter(|it| it.kind == EventKind::Commit).map(|it| it.time).or(self.last_commit);
            if is_switch(record) {
                self.lsn = Lsn(self.lsn.0.next_multiple_of(self.segment_bytes));
                return Ok(self.lsn.0);
            }
        }
        position.saturating_add(1).checked_next_multiple_of(PAGE_BYTES as u64).ok_or(Halt::Limit)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wal::{segment_with, sign};

    const BEGIN: u64 = 0x30_0000;
    const SEGMENT_BYTES: u64 = 1 << 20;

    /// The end as an offset in the segment.
    fn find_end(segment: &[u8], from: u64) -> u64 {
        let mut end = WalEnd::at(Lsn(BEGIN + from), SEGMENT_BYTES);
        let page = |at: Lsn| segment.get(usize::try_from(at.0 - BEGIN).unwrap()..)?.first_chunk().copied();
        end.advance(|at| Ok(page(at))).unwrap();
        end.lsn.0 - BEGIN
    }

    /// The records end at 72, at 9,096 on the second page, and at 9,120.
    fn three_records() -> Vec<u8> {
        sign(segment_with(BEGIN, 0, &[30, 9_000, 24]))
    }

    #[test]
    fn the_end_is_the_same_from_wherever_the_search_begins() {
        assert_eq!([0, 40, 72, 9_096, 9_120].map(|from| find_end(&three_records(), from)), [9_120; 5]);
    }

    #[test]
    fn the_wal_ends_before_a_torn_record() {
        for (what, at) in [("its content", 8_500), ("the address of its second page", PAGE_BYTES + 10)] {
            let mut torn = three_records();
            torn[at] ^= 1;
            assert_eq!(find_end(&torn, 0), 72, "{what}");
        }
        assert_eq!(find_end(&three_records()[..PAGE_BYTES], 0), 72, "its second page is missing");
    }

    #[test]
    fn a_whole_record_from_an_earlier_use_of_the_file_does_not_count() {
        let mut recycled = three_records();
        recycled.copy_within(40..72, 9_120);
        assert_eq!(find_end(&recycled, 0), 9_120);
    }

    #[test]
    fn a_record_that_was_given_up_after_a_crash_is_skipped_by_the_flag_of_its_version() {
        let mut segment = segment_with(BEGIN, 0, &[30, PAGE_BYTES - 72, 24]);
        segment[72..76].copy_from_slice(&9_000_u32.to_le_bytes());
        let mut find = |magic: u16, flags: u8| {
            segment[PAGE_BYTES..][..2].copy_from_slice(&magic.to_le_bytes());
            segment[PAGE_BYTES + 2] = flags;
            find_end(&sign(segment.clone()), 0)
        };
        assert_eq!([0, 0x04, 0x08].map(|flags| find(0xD118, flags)), [72, 72, 8_240], "PostgreSQL 18");
        assert_eq!([0, 0x04, 0x08].map(|flags| find(0xD122, flags)), [72, 8_240, 72], "PostgreSQL 19");
    }

    #[test]
    fn a_switch_ends_with_its_segment() {
        let mut segment = segment_with(BEGIN, 0, &[24]);
        segment[56..58].copy_from_slice(&[0x40, 0]);
        assert_eq!(find_end(&sign(segment), 0), SEGMENT_BYTES);
    }

    proptest! {
        #[test]
        fn damage_never_leads_to_an_end_within_a_record(changes in prop::collection::vec((prop_oneof![0..100_usize, 0..9_200_usize], any::<u8>()), 1..9)) {
            let mut segment = three_records();
            for (at, byte) in changes {
                segment[at] = byte;
            }
            prop_assert!([0, 72, 9_096, 9_120].contains(&find_end(&segment, 0)));
        }
    }
}
