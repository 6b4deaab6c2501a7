//! The one walk through the records of the WAL, without I/O and in constant memory. It gives out only records whose checksums are right.
//! [`RecordReader::read`] goes on behind damage, and [`WalEnd`](super::WalEnd) stops there, as PostgreSQL does.

use pgherd_core::postgres::lsn::Lsn;

use super::{Cursor, Flaw};
use crate::{
    format::crc,
    headers::{
        PageFlags,
        record::{ALIGNMENT, CHECKSUM_AT, LINK_AT, RECORD_BYTES},
        wal_page::{
            ADDRESS_AT, CONTINUES, FLAGS_AT, LONG, LONG_HEADER_BYTES, PAGE_SIZE_AT, REST_AT, SHORT_HEADER_BYTES,
        },
    },
};

/// `XLOG_BLCKSZ` is one of these.
const PAGE_BYTES: std::ops::RangeInclusive<usize> = 1 << 10..=64 << 10;
/// By default so much of a record is kept: enough for its headers, and for a checkpoint or a restore point.
const HEAD_BYTES: usize = 128;

/// A record that was read to its end.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    pub begin: Lsn,
    /// Its first bytes, without the headers of pages.
    pub head: &'a [u8],
}

/// A place where a reader has passed over records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    /// The record that begins here fails its checksum.
    Checksum(Lsn),
    /// The next valid record does not follow the one that begins here.
    GapAfter(Lsn),
}

/// Reads consecutive segments. A record that goes on in the next segment comes with that one.
#[derive(Debug, Default)]
pub struct RecordReader {
    /// The address of the present page, and the offset in it at which the reading goes on.
    page: u64,
    at: usize,
    /// Where the present record begins.
    begin: u64,
    head: Vec<u8>,
    /// The most bytes that `head` gets, if that is more than [`HEAD_BYTES`].
    head_bytes: usize,
    /// The bytes that the present record lacks. It is 0 between two records.
    missing_bytes: usize,
    /// The checksum of the bytes after the record's header.
    body_checksum: u32,
    /// Where the record begins that the next one must name.
    previous: Option<u64>,
    pages_end: Lsn,
}

impl RecordReader {
    /// A reader that keeps up to `head_bytes` of each record.
    #[must_use]
    pub fn keeping(head_bytes: usize) -> Self {
        Self { head_bytes, ..Self::default() }
    }

    /// The end of the last page that had a valid header.
    #[must_use]
    pub fn pages_end(&self) -> Lsn {
        self.pages_end
    }

    /// Visits each valid record that ends in the segment at `begin`, except one whose start this reader has not seen.
    pub fn read(&mut self, segment: &[u8], begin: Lsn, mut visit: impl FnMut(Record<'_>)) {
        self.search(segment, begin, |record| record.into_iter().for_each(&mut visit));
    }

    /// The same for a search that must not miss a record: it is also told of damage.
    pub(crate) fn search(&mut self, segment: &[u8], begin: Lsn, visit: impl FnMut(Result<Record<'_>, Damage>)) {
        let page_bytes = u32_at(segment, PAGE_SIZE_AT).and_then(|bytes| usize::try_from(bytes).ok());
        if let Some(page_bytes) = page_bytes.filter(|bytes| bytes.is_power_of_two() && PAGE_BYTES.contains(bytes)) {
            self.search_pages(segment, begin, page_bytes, visit);
        }
    }

    /// The same for consecutive pages from `begin` on.
    pub(super) fn search_pages(
        &mut self,
        pages: &[u8],
        begin: Lsn,
        page_bytes: usize,
        mut visit: impl FnMut(Result<Record<'_>, Damage>),
    ) {
        for (number, page) in pages.chunks_exact(page_bytes).enumerate() {
            if self.enter(page, begin.0.saturating_add((number * page_bytes) as u64)) == Err(Flaw::Page) {
                break;
            }
            loop {
                match (self.advance(page, self.previous), self.previous) {
                    (Ok(true), _) => {}
                    (Err(Flaw::Link), Some(previous)) => visit(Err(Damage::GapAfter(Lsn(previous)))),
                    (Err(Flaw::Checksum), _) => {
                        visit(Err(Damage::Checksum(Lsn(self.begin))));
                        self.previous = None;
                        continue;
                    }
                    _ => break,
                }
                self.previous = Some(self.begin);
                visit(Ok(self.record()));
            }
        }
    }

    /// Begins to read a page at `position`. After [`Flaw::Continuation`], the reader is at the page's first own record.
    pub(super) fn enter(&mut self, page: &[u8], position: u64) -> Result<(), Flaw> {
        let offset = (position % page.len() as u64) as usize;
        self.page = position - offset as u64;
        let (header_bytes, continued_bytes) = parse_page_header(page, self.page).ok_or(Flaw::Page)?;
        (self.at, self.pages_end) = (offset.max(header_bytes), Lsn(self.page.saturating_add(page.len() as u64)));
        // After a crash PostgreSQL gives up a record that it had written in part.
        if Cursor::at(page, FLAGS_AT).u16().is_some_and(|it| it & PageFlags::of_page(page).overwrites_record != 0) {
            self.missing_bytes = 0;
        }
        if offset == 0 && continued_bytes != self.missing_bytes {
            (self.at, self.missing_bytes) = ((header_bytes + continued_bytes).next_multiple_of(ALIGNMENT), 0);
            return Err(Flaw::Continuation);
        }
        Ok(())
    }

    /// Reads to the end of the next record, which must name the one at `previous`. False if the page ends first.
    pub(super) fn advance(&mut self, page: &[u8], previous: Option<u64>) -> Result<bool, Flaw> {
        let Some(rest) = page.get(self.at..).filter(|rest| !rest.is_empty()) else { return Ok(false) };
        if self.missing_bytes == 0 {
            self.missing_bytes = record_length(rest, 0).ok_or(Flaw::NoRecord)?;
            (self.begin, self.body_checksum) = (self.position().0, 0);
            self.head.clear();
        }
        let own = &rest[..self.missing_bytes.min(rest.len())];
        let of_header = RECORD_BYTES.saturating_sub(self.head.len()).min(own.len());
        self.body_checksum = crc::append(self.body_checksum, &own[of_header..]);
        self.head.extend_from_slice(&own[..own.len().min(self.head_bytes.max(HEAD_BYTES) - self.head.len())]);
        self.missing_bytes -= own.len();
        self.at = (self.at + own.len()).next_multiple_of(ALIGNMENT);
        if self.missing_bytes > 0 {
            Ok(false)
        } else if u32_at(&self.head, CHECKSUM_AT) != Some(crc::append(self.body_checksum, &self.head[..CHECKSUM_AT])) {
            Err(Flaw::Checksum)
        } else if previous.is_some() && Cursor::at(&self.head, LINK_AT).u64() != previous {
            Err(Flaw::Link)
        } else {
            Ok(true)
        }
    }

    /// The record that [`Self::advance`] has read.
    pub(super) fn record(&self) -> Record<'_> {
        Record { begin: Lsn(self.begin), head: &self.head }
    }

    /// Where the reading goes on.
    pub(super) fn position(&self) -> Lsn {
        Lsn(self.page.saturating_add(self.at as u64))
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

    /// Links the records of consecutive segments, and gives them their checksums. No record's header may cross the end of a page.
    pub(crate) fn sign(mut wal: Vec<u8>) -> Vec<u8> {
        let begin = Cursor::at(&wal, ADDRESS_AT).u64().unwrap();
        let (mut reader, mut previous) = (RecordReader::keeping(usize::MAX), begin - 24);
        for (page, address) in wal.clone().chunks_exact(PAGE).zip((begin..).step_by(PAGE)) {
            let is_written = reader.enter(page, address) != Err(Flaw::Page);
            while is_written && matches!(reader.advance(page, None), Ok(true) | Err(Flaw::Checksum)) {
                let header = &mut wal[usize::try_from(reader.begin - begin).unwrap()..][..RECORD_BYTES];
                header[LINK_AT..][..8].copy_from_slice(&previous.to_le_bytes());
                let body_checksum = crc32c::crc32c(&reader.head[RECORD_BYTES..]);
                let checksum = crc32c::crc32c_append(body_checksum, &header[..CHECKSUM_AT]);
                header[CHECKSUM_AT..].copy_from_slice(&checksum.to_le_bytes());
                previous = reader.begin;
            }
        }
        wal
    }

    fn last(continues: usize, lengths: &[usize]) -> Option<u64> {
        last_record(&sign(segment_with(BEGIN, continues, lengths)), Lsn(BEGIN)).map(|lsn| lsn.0 - BEGIN)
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
            let wal = sign([segment_with(BEGIN, 0, &[room + 16]), segment_with(next, continues, &[24])].concat());
            reader.read(&wal[..1 << 20], Lsn(BEGIN), |record| found.push(record.begin.0));
            reader.read(&wal[1 << 20..], Lsn(next), |record| found.push(record.begin.0));
            found
        };
        assert_eq!(begins(16), [BEGIN + 40, next + 56]);
        assert_eq!(begins(0), [next + 40]);
    }

    /// The records begin at 40, at 72, and at 9,096 on the second page.
    #[test]
    fn a_change_of_any_byte_of_a_record_is_reported_and_the_record_is_left_out() {
        let segment = sign(segment_with(BEGIN, 0, &[32, 9_000, 24]));
        let search = |segment: &[u8]| {
            let mut found = Vec::new();
            RecordReader::default().search(segment, Lsn(BEGIN), |it| found.push(it.map(|it| it.begin.0 - BEGIN)));
            found
        };
        assert_eq!(search(&segment), [Ok(40), Ok(72), Ok(9_096)]);
        for at in (72..PAGE).chain(PAGE + SHORT_HEADER_BYTES..9_096) {
            let mut changed = segment[..2 * PAGE].to_vec();
            changed[at] ^= 1;
            let is_length = at < 76;
            let damage = if is_length { Damage::GapAfter(Lsn(BEGIN + 40)) } else { Damage::Checksum(Lsn(BEGIN + 72)) };
            assert_eq!(search(&changed), [Ok(40), Err(damage), Ok(9_096)], "byte {at}");
        }
    }

    proptest! {
        #[test]
        fn whatever_a_segment_holds_never_panics(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..40),
            lengths in prop::collection::vec(24usize..30_000, 0..40), begin in any::<u64>(), cut in 0usize..1 << 20,
        ) {
            let mut bytes = sign(segment_with(BEGIN, 0, &lengths));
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
