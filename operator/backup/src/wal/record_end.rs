//! Rounds a position up to which a server has flushed down to the end of a whole record. Under asynchronous commits, PostgreSQL flushes
//! only whole pages, and a crash takes the record away that goes on behind them.

use pgherd_core::postgres::{content::PAGE_BYTES, lsn::Lsn};

use super::records::{parse_page_header, record_length};
use crate::headers::record::ALIGNMENT;

/// A search goes back through a record of so many pages, which is 32 MiB.
const MOST_PAGES: usize = 4_096;

/// The end of the last whole record up to `flushed`. A record that ends its segment early is left out, because a reader must see it to
/// pass the empty pages behind it. `read_page` returns the page at a position. None if a page can't be read, or a record is huge.
pub fn find_record_end(flushed: Lsn, segment_bytes: u64, read_page: impl Fn(Lsn) -> Option<Vec<u8>>) -> Option<Lsn> {
    let last = flushed.0.checked_sub(1)? / PAGE_BYTES;
    let is_written =
        |page: u64| Some(parse_page_header(&read_page(Lsn(page * PAGE_BYTES))?, page * PAGE_BYTES).is_some());
    if is_written(last)? {
        return search_back(flushed.0, &read_page);
    }
    let (mut written, mut empty) = (last - last.checked_rem(segment_bytes / PAGE_BYTES)?, last);
    while written + 1 < empty {
        let middle = written.midpoint(empty);
        *(if is_written(middle)? { &mut written } else { &mut empty }) = middle;
    }
    let switch_end = search_back(empty * PAGE_BYTES, &read_page)?;
    search_back(switch_end.0.checked_sub(1)?, &read_page)
}

fn search_back(limit: u64, read_page: &impl Fn(Lsn) -> Option<Vec<u8>>) -> Option<Lsn> {
    for number in (0..limit.div_ceil(PAGE_BYTES)).rev().take(MOST_PAGES) {
        let address = number * PAGE_BYTES;
        let page = read_page(Lsn(address))?;
        let (header_bytes, continued_bytes) = parse_page_header(&page, address)?;
        let first = (header_bytes + continued_bytes).next_multiple_of(ALIGNMENT);
        let ends = std::iter::successors(Some(first), |at| {
            Some((at + record_length(&page, *at)?).next_multiple_of(ALIGNMENT))
        });
        let whole = ends.take_while(|end| *end <= page.len() && address + *end as u64 <= limit);
        if let Some(end) = whole.filter(|end| *end > header_bytes).last() {
            return Some(Lsn(address + end as u64));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::segment_with;

    const SEGMENT: u64 = 1 << 20;
    const BEGIN: u64 = 3 * SEGMENT;

    /// The first of these records begins at 40.
    fn find(lengths: &[usize], flushed: u64) -> Option<u64> {
        let segment = segment_with(BEGIN, 0, lengths);
        let read = |at: Lsn| Some(segment[at.0.checked_sub(BEGIN)? as usize..][..PAGE_BYTES as usize].to_vec());
        find_record_end(Lsn(BEGIN + flushed), SEGMENT, read).map(|end| end.0 - BEGIN)
    }

    #[test]
    fn a_flush_within_a_record_counts_up_to_the_record_before() {
        assert_eq!([1, 2, 3].map(|pages| find(&[32, 30_000], pages * PAGE_BYTES)), [Some(72); 3]);
        assert_eq!(find(&[32, 9_000, 30_000], 2 * PAGE_BYTES), Some(9_096));
        assert_eq!(find(&[30_000], PAGE_BYTES), None, "the segment before can't be read");
    }

    #[test]
    fn a_record_may_end_with_its_page_or_right_behind_a_header() {
        assert_eq!([1, 2].map(|pages| find(&[8_152, 30_000], pages * PAGE_BYTES)), [Some(PAGE_BYTES); 2]);
        assert_eq!(find(&[8_160, 32], PAGE_BYTES + 32), Some(PAGE_BYTES + 32));
    }

    #[test]
    fn a_segment_that_was_ended_early_counts_up_to_the_record_that_ended_it() {
        assert_eq!(find(&[32, 9_000, 24], SEGMENT), Some(9_096));
        assert_eq!(find(&[8_144, 24], SEGMENT), Some(8_184), "that record crosses a page");
    }
}
