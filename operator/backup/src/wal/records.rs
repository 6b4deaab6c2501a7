//! The records of WAL segments, read without I/O and in constant memory. Checks no record's checksum: replay does.

use pgherd_core::postgres::lsn::Lsn;

use super::Cursor;
use crate::headers::{
    record::{ALIGNMENT, RECORD_BYTES},
    wal_page::{ADDRESS_AT, CONTINUES, FLAGS_AT, LONG, LONG_HEADER_BYTES, PAGE_SIZE_AT, REST_AT, SHORT_HEADER_BYTES},
};

/// `XLOG_BLCKSZ` is one of these.
const PAGE_BYTES: std::ops::RangeInclusive<usize> = 1 << 10..=64 << 10;
/// By default so much of a record is kept: enough for its headers, and for a checkpoint or a restore point.
pub(super) const HEAD_BYTES: usize = 128;

/// A record that was read to its end.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    pub begin: Lsn,
    /// Its first bytes, without the headers of pages.
    pub head: &'a [u8],
}

/// Reads consecutive segments. A record that goes on in the next segment comes with that one.
#[derive(Debug)]
pub struct RecordReader {
    begin: u64,
    head: Vec<u8>,
    /// The most bytes that `head` gets.
    head_bytes: usize,
    /// Bytes that the open record lacks; 0 when none is open.
    rest: usize,
    pages_end: Lsn,
}

impl Default for RecordReader {
    fn default() -> Self {
        Self::keeping(HEAD_BYTES)
    }
}

impl RecordReader {
    /// A reader that keeps up to `head_bytes` of each record.
    #[must_use]
    pub fn keeping(head_bytes: usize) -> Self {
        Self { begin: 0, head: Vec::new(), head_bytes, rest: 0, pages_end: Lsn::ZERO }
    }

    /// The end of the last page that had a valid header.
    #[must_use]
    pub fn pages_end(&self) -> Lsn {
        self.pages_end
    }

    /// Visits each record that ends in the segment at `begin`, except one whose start this reader has not seen.
    pub fn read(&mut self, segment: &[u8], begin: Lsn, visit: impl FnMut(Record<'_>)) {
        let page_bytes = u32_at(segment, PAGE_SIZE_AT).and_then(|bytes| usize::try_from(bytes).ok());
        let Some(page_bytes) = page_bytes.filter(|bytes| bytes.is_power_of_two() && PAGE_BYTES.contains(bytes)) else {
            return;
        };
        self.read_pages(segment, begin, page_bytes, visit);
    }

    /// The same for consecutive pages from `begin` on.
    pub(super) fn read_pages(
        &mut self,
        pages: &[u8],
        begin: Lsn,
        page_bytes: usize,
        mut visit: impl FnMut(Record<'_>),
    ) {
        for (number, page) in pages.chunks_exact(page_bytes).enumerate() {
            let address = begin.0.saturating_add((number * page_bytes) as u64);
            let Some((header, rest)) = parse_page_header(page, address) else { break };
            self.pages_end = Lsn(address.saturating_add(page_bytes as u64));
            if rest > 0 && rest == self.rest {
                self.take(page, header, &mut visit);
            } else {
                // After a crash PostgreSQL gives up a record that it had written in part.
                self.rest = 0;
            }
            let mut at = (header + rest).next_multiple_of(ALIGNMENT);
            while let Some(length) = record_length(page, at) {
                (self.begin, self.rest) = (address.saturating_add(at as u64), length);
                self.head.clear();
                self.take(page, at, &mut visit);
                at = (at + length).next_multiple_of(ALIGNMENT);
            }
        }
    }

    /// Adds what the page has of the open record.
    fn take(&mut self, page: &[u8], at: usize, visit: &mut impl FnMut(Record<'_>)) {
        let here = self.rest.min(page.len() - at);
        self.head.extend_from_slice(&page[at..at + here.min(self.head_bytes - self.head.len())]);
        self.rest -= here;
        if self.rest == 0 {
            visit(Record { begin: Lsn(self.begin), head: &self.head });
        }
    }
}

/// Where the last record begins that lies wholly in the segment at `begin`. Behind a switch of segments there are none.
#[must_use]
pub fn last_record(segment: &[u8], begin: Lsn) -> Option<Lsn> {
    let mut last = None;
    RecordReader::default().read(segment, begin, |record| last = Some(record.begin));
    last
}

/// Bytes of the header, and of the rest of a record from the page before. None for a page that is not of this position, such as one
/// that was never written.
pub(super) fn parse_page_header(page: &[u8], address: u64) -> Option<(usize, usize)> {
    if Cursor::at(page, ADDRESS_AT).u64()? != address {
        return None;
    }
    let info = Cursor::at(page, FLAGS_AT).u16()?;
    let header = if info & LONG == 0 { SHORT_HEADER_BYTES } else { LONG_HEADER_BYTES };
    let rest = if info & CONTINUES == 0 { 0 } else { usize::try_from(u32_at(page, REST_AT)?).ok()? };
    Some((header, rest))
}

/// `xl_tot_len` of the record that begins there; None where none does.
pub(super) fn record_length(page: &[u8], at: usize) -> Option<usize> {
    let length = usize::try_from(u32_at(page, at)?).ok()?;
    (length >= RECORD_BYTES).then_some(length)
}

pub(super) fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at.checked_add(4)?)?.try_into().ok()?))
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wal::segment::tests::segment;

    const PAGE: usize = 8192;
    const BEGIN: u64 = 0x30_0000;

    /// A segment of 1 MiB with records of these lengths from `first` on, and zeros behind them.
    pub(crate) fn segment_with(begin: u64, continues: usize, lengths: &[usize]) -> Vec<u8> {
        let mut bytes = segment(1, begin, 77);
        bytes[36..40].copy_from_slice(&u32::try_from(PAGE).unwrap().to_le_bytes());
        let (mut at, mut rest) = (0, continues);
        let mut open_page = |at: &mut usize, rest: usize| {
            if *at > 0 {
                bytes[*at + 8..*at + 16].copy_from_slice(&(begin + *at as u64).to_le_bytes());
            }
            let info = u16::from(rest > 0) | if *at == 0 { LONG } else { 0 };
            bytes[*at + 2..*at + 4].copy_from_slice(&info.to_le_bytes());
            bytes[*at + 16..*at + 20].copy_from_slice(&u32::try_from(rest).unwrap().to_le_bytes());
            *at += if *at == 0 { LONG_HEADER_BYTES } else { SHORT_HEADER_BYTES };
        };
        let mut starts = Vec::new();
        open_page(&mut at, rest);
        for length in std::iter::once(None).chain(lengths.iter().copied().map(Some)) {
            if let Some(length) = length {
                if at % PAGE == 0 && at < 1 << 20 {
                    open_page(&mut at, 0);
                }
                if at >= 1 << 20 {
                    break;
                }
                starts.push((at, length));
                rest = length;
            }
            while at < 1 << 20 && rest > PAGE - at % PAGE {
                rest -= PAGE - at % PAGE;
                at = (at / PAGE + 1) * PAGE;
                if at < 1 << 20 {
                    open_page(&mut at, rest);
                }
            }
            at = (at + rest).next_multiple_of(ALIGNMENT);
        }
        for (start, length) in starts {
            bytes[start..start + 4].copy_from_slice(&u32::try_from(length).unwrap().to_le_bytes());
        }
        bytes
    }

    fn last(continues: usize, lengths: &[usize]) -> Option<u64> {
        last_record(&segment_with(BEGIN, continues, lengths), Lsn(BEGIN)).map(|lsn| lsn.0 - BEGIN)
    }

    #[test]
    fn the_last_whole_record_is_found() {
        assert_eq!(last(0, &[]), None);
        assert_eq!(last(0, &[24]), Some(40));
        assert_eq!(last(0, &[30, 24]), Some(72));
        assert_eq!(last(100, &[24]), Some(144), "behind what continues");
        assert_eq!(last(0, &[9000, 24]), Some(8192 + 24 + 848), "over a page's end");
        assert_eq!(last(0, &[8192 - 40, 24]), Some(8192 + 24), "to a page's end");
        assert_eq!(last(0, &[24, 2 << 20]), Some(40), "one that goes on in the next segment");
        assert_eq!(last(2 << 20, &[]), None, "one that goes through");
        assert_eq!(last_record(&[0; 1 << 20], Lsn(BEGIN)), None);
    }

    #[test]
    fn a_record_is_joined_across_segments_unless_it_was_given_up() {
        let (next, room) = (BEGIN + (1 << 20), 128 * (PAGE - 24) - 16);
        let begins = |continues| {
            let (mut reader, mut found) = (RecordReader::default(), Vec::new());
            reader.read(&segment_with(BEGIN, 0, &[room + 16]), Lsn(BEGIN), |record| found.push(record.begin.0));
            reader.read(&segment_with(next, continues, &[24]), Lsn(next), |record| found.push(record.begin.0));
            found
        };
        assert_eq!(begins(16), [BEGIN + 40, next + 56]);
        assert_eq!(begins(0), [next + 40]);
    }

    proptest! {
        #[test]
        fn whatever_a_segment_holds_never_panics(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..40),
            lengths in prop::collection::vec(24usize..30_000, 0..40), begin in any::<u64>(), cut in 0usize..1 << 20,
        ) {
            let mut bytes = segment_with(BEGIN, 0, &lengths);
            bytes.truncate(cut);
            for (at, byte) in changes.into_iter().filter(|_| cut > 0) {
                let at = at.index(cut.min(40));
                bytes[at] = byte;
            }
            let _ = last_record(&bytes, Lsn(begin));
            if let Some(found) = last_record(&bytes, Lsn(BEGIN)) {
                prop_assert!(found.0 < BEGIN + cut as u64);
            }
        }
    }
}
