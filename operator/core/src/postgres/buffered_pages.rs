//! The list of the pages in a primary's buffers: its format, when it is made anew, and what another instance reads for it.
//!
//! The list is only a hint. It assumes PostgreSQL's usual sizes of pages and files, and a wrong list costs only some reads.

use std::{cmp::Reverse, ops::Range, time::Duration};

use super::content::PAGE_BYTES;

/// The list begins with this line. Each field after it is a big-endian number: the count of all buffers in four bytes, then the extents.
pub const HEADER: &[u8] = b"pgherd pages 1\n";
/// The list has at most so many extents, which are those with the most pages. They span 128 GiB.
pub const MAX_EXTENTS: usize = 1 << 18;
/// No list is longer.
pub const MAX_BYTES: usize = HEADER.len() + 4 + MAX_EXTENTS * RECORD_BYTES;

const RECORD_BYTES: usize = 28;
const EXTENT_PAGES: u64 = 64;
/// PostgreSQL splits a table into files of 1 GiB.
const EXTENTS_IN_A_FILE: u32 = 2048;
/// A network volume reads a whole extent about as fast as so many single pages.
const DENSE_FROM: u64 = 4;
/// Fewer new pages than these are read within about two seconds anyway, so they are not worth a list.
const LEAST_NEW_PAGES: u64 = 2048;
/// Full buffers are listed at most this often.
const PAUSE_WHILE_FULL: Duration = Duration::from_secs(60);

/// One fork of a table or an index, with PostgreSQL's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Fork {
    tablespace: u32,
    database: u32,
    file_node: u32,
    kind: u32,
}

/// A piece of 64 pages in a file, and which of them are wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Extent {
    fork: Fork,
    number: u32,
    /// The lowest bit stands for the first page.
    pages: u64,
}

impl Extent {
    fn parse(record: &[u8; RECORD_BYTES]) -> Self {
        let (words, _) = record.as_chunks::<4>();
        let [tablespace, database, file_node, kind, number, high, low] =
            std::array::from_fn(|index| u32::from_be_bytes(words[index]));
        let pages = u64::from(high) << 32 | u64::from(low);
        Self { fork: Fork { tablespace, database, file_node, kind }, number, pages }
    }

    fn count(&self) -> u64 {
        self.pages.count_ones().into()
    }

    /// Its file in the data directory. None in a tablespace that a user has made, because pgherd has no volume for one.
    #[must_use]
    pub fn path(&self) -> Option<String> {
        let Fork { tablespace, database, file_node, kind } = self.fork;
        let folder = match tablespace {
            1663 => format!("base/{database}"),
            1664 => "global".to_owned(),
            _ => return None,
        };
        let suffix = ["", "_fsm", "_vm"].get(kind as usize)?;
        Some(match self.number / EXTENTS_IN_A_FILE {
            0 => format!("{folder}/{file_node}{suffix}"),
            part => format!("{folder}/{file_node}{suffix}.{part}"),
        })
    }

    /// The wanted bytes of that file, with one range for each run of pages.
    pub fn ranges(&self) -> impl Iterator<Item = Range<u64>> + use<> {
        let first = u64::from(self.number % EXTENTS_IN_A_FILE) * EXTENT_PAGES;
        let offset = move |page: u32| (first + u64::from(page)) * PAGE_BYTES;
        let mut left = self.pages;
        std::iter::from_fn(move || {
            let start = left.trailing_zeros();
            let end = start + left.checked_shr(start)?.trailing_ones();
            left &= u64::MAX.unbounded_shl(end);
            Some(offset(start)..offset(end))
        })
    }
}

/// The pages that a primary had in its buffers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BufferedPages {
    buffers: u64,
    extents: Vec<Extent>,
}

impl BufferedPages {
    /// None if the bytes are no list of this format.
    #[must_use]
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let (buffers, records) = bytes.strip_prefix(HEADER)?.split_first_chunk()?;
        let (records, []) = records.as_chunks() else { return None };
        Some(Self {
            buffers: u32::from_be_bytes(*buffers).into(),
            extents: records.iter().map(Extent::parse).collect(),
        })
    }

    /// How many pages it names.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.extents.iter().map(Extent::count).sum()
    }

    /// From now on, each new page pushes another one out.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.count() >= self.buffers - self.buffers / 10 || self.extents.len() >= MAX_EXTENTS
    }

    /// What an instance with so many bytes of `memory` reads into the kernel's cache, in that order.
    ///
    /// If there is room, an extent with several pages is read whole. That is faster, and the primary probably has the pages between
    /// them in its own kernel's cache. The single pages come last, because they are slow to read.
    #[must_use]
    pub fn plan_reads(self, memory: Option<u64>, has_huge_pages: bool) -> Vec<Extent> {
        // Huge pages have a limit of their own.
        let buffers = if has_huge_pages { 0 } else { self.buffers };
        // More would push out what was read first. An eighth of the memory is left for the sessions.
        let beside_buffers = |bytes: u64| ((bytes - bytes / 8) / PAGE_BYTES).saturating_sub(buffers);
        let mut room = memory.map_or(self.buffers * 8, beside_buffers);
        let mut take = |pages: u64| room.checked_sub(pages).map(|left| room = left).is_some();
        let mut extents = self.extents;
        extents.sort_by_key(|extent| Reverse(extent.count()));
        extents.retain(|extent| take(extent.count()));
        for extent in &mut extents {
            if extent.count() >= DENSE_FROM && take(EXTENT_PAGES - extent.count()) {
                extent.pages = u64::MAX;
            }
        }
        extents.sort_by_key(|extent| (extent.pages != u64::MAX, *extent));
        extents
    }
}

/// What a primary remembers of the last time that it listed its buffers. The default stands for no list.
#[derive(Clone, Copy, Debug, Default)]
pub struct Listing {
    /// PostgreSQL's count of all pages that have entered its buffers.
    pub allocated: u64,
    /// How many pages the list has.
    pub pages: u64,
    /// See [`BufferedPages::is_full`].
    pub is_full: bool,
    /// How long it took.
    pub took: Duration,
    /// How many attempts have failed since.
    pub failures: u32,
}

impl Listing {
    /// Whether the buffers are to be listed again. A cluster whose buffers stay the same makes no listing.
    /// Unless a switchover waits for it (`is_urgent`), listing takes at most a hundredth of one processor.
    /// After failures, the pause grows from a minute to about an hour, because the cause may be an image that lacks `pg_buffercache`.
    #[must_use]
    pub fn is_outdated(&self, allocated: u64, age: Duration, is_urgent: bool) -> bool {
        // A crash resets the count.
        let new = allocated.checked_sub(self.allocated).unwrap_or(allocated);
        let backoff = Duration::from_mins((1 << self.failures.min(6)) - 1);
        let pause = (self.took * 100).max(backoff).max(if self.is_full { PAUSE_WHILE_FULL } else { Duration::ZERO });
        new >= LEAST_NEW_PAGES && (is_urgent || (new >= self.pages / 10 && age >= pause))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: Fork = Fork { tablespace: 1663, database: 5, file_node: 7, kind: 0 };

    fn plan(masks: &[u64], buffers: u64, memory_pages: Option<u64>) -> Vec<(u32, u64)> {
        let extents = (0..).zip(masks).map(|(number, &pages)| Extent { fork: TABLE, number, pages }).collect();
        let reads = BufferedPages { buffers, extents }.plan_reads(memory_pages.map(|pages| pages * PAGE_BYTES), false);
        reads.iter().map(|extent| (extent.number, extent.count())).collect()
    }

    #[test]
    fn a_list_names_files_and_runs_of_pages_and_a_damaged_one_is_refused() {
        let words = [16, 1663, 5, 7, 2, 2049, 1 << 31, 0b1101].map(u32::to_be_bytes);
        let bytes = [HEADER, words.as_flattened()].concat();
        let [extent] = BufferedPages::parse(&bytes).unwrap().extents[..] else { unreachable!() };
        assert_eq!(extent.path().unwrap(), "base/5/7_vm.1");
        let pages = |extent: Extent| Vec::from_iter(extent.ranges().map(|it| (it.start / 8192, it.end / 8192)));
        assert_eq!(pages(extent), [(64, 65), (66, 68), (127, 128)]);
        assert_eq!(pages(Extent { pages: u64::MAX, ..extent }), [(64, 128)]);
        for damaged in [&bytes[1..], &bytes[..bytes.len() - 1], HEADER, b""] {
            assert_eq!(BufferedPages::parse(damaged), None);
        }
    }

    #[test]
    fn dense_extents_are_read_whole_and_first_and_the_reads_fit_into_the_memory() {
        let masks = [0b1, 0b1111, 0xffff];
        assert_eq!(plan(&masks, 21, None), [(1, 64), (2, 64), (0, 1)]);
        assert_eq!(plan(&masks, 21, Some(128)), [(2, 64), (0, 1), (1, 4)]);
        for memory in 21..200 {
            let read: u64 = plan(&masks, 21, Some(memory)).iter().map(|(_, pages)| pages).sum();
            assert!(read + 21 <= memory, "{read} pages in a memory of {memory}");
        }
    }

    #[test]
    fn buffers_are_listed_again_only_after_they_have_changed() {
        let (second, day) = (Duration::from_secs(1), Duration::from_secs(86_400));
        assert!(!Listing::default().is_outdated(2_000, day, true), "a small database needs no list");
        let last = Listing { allocated: 90_000, pages: 50_000, took: second / 10, ..Listing::default() };
        assert!(!last.is_outdated(90_100, day, true));
        assert!(!last.is_outdated(93_000, day, false) && last.is_outdated(93_000, second, true));
        assert!(!last.is_outdated(96_000, second, false) && last.is_outdated(96_000, 10 * second, false));
        assert!(!Listing { is_full: true, ..last }.is_outdated(96_000, 10 * second, false));
        assert!(last.is_outdated(6_000, day, false), "the count was reset");
    }

    #[test]
    fn a_failed_listing_is_repeated_after_a_growing_pause() {
        let minutes = [0, 1, 2, 6, u32::MAX].map(|failures| {
            let last = Listing { failures, ..Listing::default() };
            (0..100).find(|&minutes| last.is_outdated(90_000, Duration::from_mins(minutes), false))
        });
        assert_eq!(minutes, [0, 1, 3, 63, 63].map(Some));
    }

    #[test]
    fn buffers_in_huge_pages_take_nothing_of_the_memory() {
        let list = || BufferedPages { buffers: 128, extents: vec![Extent { fork: TABLE, number: 0, pages: 1 }] };
        assert_eq!([false, true].map(|is_huge| list().plan_reads(Some(128 * PAGE_BYTES), is_huge).len()), [0, 1]);
    }
}
