//! Follows the chain of records through whole segments, by the rules of [`WalEnd`]. Pure: it is given one segment after the other, and
//! keeps none.

use std::ops::Range;

use pgherd_core::postgres::lsn::Lsn;

use super::{
    Cursor, PAGE_BYTES, RecordReader, WalEnd,
    end::{Flaw, Halt},
    records::{parse_page_header, u32_at},
};
use crate::headers::{
    PageFlags,
    record::{ALIGNMENT, LINK_AT},
    wal_page::{FLAGS_AT, PAGE_SIZE_AT, TIMELINE_AT},
};

#[derive(Debug)]
pub(crate) struct WalChain {
    pub(crate) end: WalEnd,
    /// Where the reading goes on.
    position: u64,
    reader: RecordReader,
    /// The rest of a record from an earlier segment may come first.
    is_before_first_record: bool,
    limit: Lsn,
    /// The timeline in the last page's header. It never goes back.
    timeline: u32,
    /// No flaw counts before this position.
    trusted: Lsn,
    /// The last valid record before a flaw that did not count.
    before_skip: Option<u64>,
}

impl WalChain {
    /// `span` begins between two records, or with a segment. The chain takes no record that ends behind it.
    pub(crate) fn new(span: Range<Lsn>, segment_bytes: u64) -> Self {
        Self {
            end: WalEnd::at(span.start, segment_bytes),
            position: span.start.0,
            reader: RecordReader::default(),
            is_before_first_record: span.start.0.is_multiple_of(segment_bytes),
            limit: span.end,
            timeline: 0,
            trusted: Lsn::ZERO,
            before_skip: None,
        }
    }

    /// Makes the chain pass the flaws before `trusted`, which lies between two records or begins a segment.
    pub(crate) fn trusting(self, trusted: Lsn) -> Self {
        Self { trusted, ..self }
    }

    /// Where the last valid record begins.
    pub(crate) fn last_record(&self) -> Option<Lsn> {
        self.end.last_record.or(self.before_skip).map(Lsn)
    }

    /// Reads the next segment, which begins at `begin`. Its last record may go on in the segment after it.
    pub(crate) fn read(&mut self, segment: &[u8], begin: Lsn) -> Result<(), Halt> {
        // No packaged PostgreSQL has other pages. They can't be read, which does not make them invalid.
        if u32_at(segment, PAGE_SIZE_AT).is_some_and(|bytes| bytes.is_power_of_two() && bytes as usize != PAGE_BYTES) {
            return Ok(());
        }
        if self.position == begin.0 && begins_with_reset(segment, begin) {
            return Err(Halt::Invalid(Flaw::Reset));
        }
        while let Some(page) = find_page(segment, begin, self.position) {
            self.position = match self.read_page(page, segment) {
                Err(Halt::Invalid(_)) if self.position.max(self.end.lsn.0) < self.trusted.0 => self.skip_flaw(),
                next => next?,
            };
        }
        Ok(())
    }

    fn read_page(&mut self, page: &[u8; PAGE_BYTES], segment: &[u8]) -> Result<u64, Halt> {
        let (magic, before) = (Cursor(page).u16(), self.timeline);
        let flags = Cursor::at(page, FLAGS_AT).u16().unwrap_or_default();
        self.timeline = Cursor::at(page, TIMELINE_AT).u32().unwrap_or_default();
        if magic != Cursor(segment).u16() || flags & !PageFlags::of_page(page).all != 0 || self.timeline < before {
            return Err(Halt::Invalid(Flaw::Page));
        }
        match self.is_before_first_record {
            true => self.skip_continued(page),
            false => self.end.read_records(page, self.position, &mut self.reader, self.limit),
        }
    }

    /// Gives up the rest of the page, and returns where the chain begins anew.
    fn skip_flaw(&mut self) -> u64 {
        let next = (self.position + 1).next_multiple_of(PAGE_BYTES as u64).min(self.trusted.0);
        self.before_skip = self.end.last_record.take().or(self.before_skip);
        (self.reader, self.end.lsn) = (RecordReader::default(), Lsn(next));
        self.is_before_first_record = next.is_multiple_of(PAGE_BYTES as u64);
        next
    }

    /// Returns the position of the page's first record, or that of the next page.
    fn skip_continued(&mut self, page: &[u8]) -> Result<u64, Halt> {
        let (header_bytes, continued_bytes) =
            parse_page_header(page, self.position).ok_or(Halt::Invalid(Flaw::Page))?;
        let first = (header_bytes + continued_bytes).next_multiple_of(ALIGNMENT);
        self.is_before_first_record = first >= PAGE_BYTES;
        let next = self.position + first.min(PAGE_BYTES) as u64;
        if next <= self.trusted.0 {
            self.end.lsn = Lsn(next);
        }
        Ok(next)
    }

    /// Whether this segment has a valid record that was written after the chain's end. Behind the last record of a crashed server there
    /// is none: only zeros, a torn record, or records from the file's earlier use, which link to earlier positions.
    pub(crate) fn has_later_record(&self, segment: &[u8], begin: Lsn) -> bool {
        let end = self.end.lsn;
        let mut offsets = (end.bytes_since(begin) as usize..segment.len()).step_by(ALIGNMENT);
        offsets.any(|offset| {
            let at = begin.0 + offset as u64;
            Cursor::at(segment, offset + LINK_AT).u64().is_some_and(|link| (end.0..at).contains(&link))
                && is_valid_record(segment, begin, at)
        })
    }
}

/// Whether a segment begins with a record that has no predecessor. Only initdb and `pg_resetwal` write one. Its first page is enough.
#[must_use]
pub fn begins_with_reset(segment: &[u8], begin: Lsn) -> bool {
    let Some((header_bytes, 0)) = parse_page_header(segment, begin.0) else { return false };
    Cursor::at(segment, header_bytes + LINK_AT).u64() == Some(0) && is_valid_record(segment, begin, begin.0)
}

fn is_valid_record(segment: &[u8], begin: Lsn, at: u64) -> bool {
    let (mut end, mut position, mut reader) = (WalEnd::at(Lsn(at), segment.len() as u64), at, RecordReader::default());
    while let Some(page) = find_page(segment, begin, position) {
        match end.read_records(page, position, &mut reader, Lsn(at)) {
            Ok(next) => position = next,
            Err(halt) => return halt == Halt::Limit,
        }
    }
    false
}

fn find_page(segment: &[u8], begin: Lsn, position: u64) -> Option<&[u8; PAGE_BYTES]> {
    segment.as_chunks().0.get(usize::try_from(position.checked_sub(begin.0)?).ok()? / PAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wal::{segment_with, sign};

    const BEGIN: Lsn = Lsn(0x30_0000);

    fn build(continued_bytes: usize, lengths: &[usize]) -> Vec<u8> {
        let mut segment = segment_with(BEGIN.0, continued_bytes, lengths);
        for page in (PAGE_BYTES..segment.len()).step_by(PAGE_BYTES) {
            segment.copy_within(0..2, page);
            segment.copy_within(4..8, page + 4);
        }
        sign(segment)
    }

    /// How the reading ends, where the valid records end, and whether a later one follows.
    fn read(segment: &[u8]) -> (Result<(), Halt>, u64, bool) {
        let mut chain = WalChain::new(BEGIN..Lsn(u64::MAX), 1 << 20);
        (chain.read(segment, BEGIN), chain.end.lsn.0 - BEGIN.0, chain.has_later_record(segment, BEGIN))
    }

    #[test]
    fn records_may_come_from_the_segment_before_and_go_on_in_the_next_one() {
        assert_eq!(read(&build(9_000, &[32, 2 << 20])), (Ok(()), 9_096, false));
        assert_eq!(read(&build(2 << 20, &[])), (Ok(()), 0, false));
    }

    #[test]
    fn damage_has_a_later_record_and_the_end_of_a_crashed_server_has_none() {
        for (at, flaw) in [(8_500, Flaw::Checksum), (PAGE_BYTES, Flaw::Page), (72, Flaw::Continuation)] {
            for (lengths, goes_on) in [(&[32, 9_000, 24][..], true), (&[32, 9_000], false)] {
                let mut segment = build(0, lengths);
                segment[at] ^= 1;
                assert_eq!(read(&segment), (Err(Halt::Invalid(flaw)), 72, goes_on));
            }
        }
        let mut recycled = build(0, &[32, 32]);
        recycled.copy_within(40..104, 104);
        assert_eq!(read(&recycled), (Err(Halt::Invalid(Flaw::Link)), 104, false));
    }

    /// The records end at 72, at 104, at 136, at 9,160 on the second page, and at 9,184.
    #[test]
    fn a_flaw_counts_only_from_the_position_that_postgres_has_reached() {
        let read = |flawed: &[usize], trusted: u64| {
            let mut segment = build(0, &[32, 32, 32, 9_000, 24]);
            for at in flawed {
                segment[at + 4] ^= 1;
            }
            let mut chain = WalChain::new(BEGIN..Lsn(u64::MAX), 1 << 20).trusting(Lsn(BEGIN.0 + trusted));
            let halt = chain.read(&segment, BEGIN).unwrap_err();
            (halt, chain.end.lsn.0 - BEGIN.0, chain.last_record().unwrap().0 - BEGIN.0)
        };
        let (damaged, whole) = (Halt::Invalid(Flaw::Checksum), (Halt::Invalid(Flaw::NoRecord), 9_184, 9_160));
        assert_eq!([0, 72].map(|trusted| read(&[72], trusted)), [(damaged, 72, 40); 2]);
        assert_eq!([104, 9_160, 9_184].map(|trusted| read(&[72], trusted)), [whole; 3]);
        assert_eq!(read(&[72, 9_160], 9_160), (damaged, 9_160, 40));
        assert_eq!(read(&[136], PAGE_BYTES as u64), (damaged, 136, 104), "PostgreSQL has only asked for that page");
    }

    proptest! {
        #[test]
        fn damage_never_leads_the_chain_into_a_record(changes in prop::collection::vec((prop_oneof![0..100_usize, 0..9_200_usize], any::<u8>()), 1..9)) {
            let mut segment = build(0, &[32, 9_000, 24]);
            segment.truncate(3 * PAGE_BYTES);
            for (at, byte) in changes {
                segment[at] = byte;
            }
            prop_assert!([0, 72, 9_096, 9_120].contains(&read(&segment).1));
        }
    }
}
