//! What the page headers in pg_wal say of a data directory that has no `pg_control`. It reads no records, and changes nothing.

use std::{fs, path::Path};

use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};

use super::wal_dir::{list, observe_segment_bytes_in, parse_segment_name};

const PAGE_BYTES: usize = 8_192;
/// Where the header of each page has the page's own position (`xlp_pageaddr`).
const ADDRESS_OFFSET: usize = 8;
/// Where the header of a segment's first page has the system identifier (`xlp_sysid`).
const SYSTEM_ID_OFFSET: usize = 24;

/// The newest WAL of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewestWal {
    pub system_id: String,
    pub timeline: TimelineId,
    /// Behind the last byte that is not zero. A primary fills the rest of its last page with zeros.
    pub end: Lsn,
    pub segment_bytes: u64,
}

/// None if no segment has been written, or if one can't be read.
#[must_use]
pub fn observe_newest_wal(pgdata: &Path) -> Option<NewestWal> {
    observe_newest_wal_in(&pgdata.join("pg_wal"))
}

/// The same for a folder of WAL.
#[must_use]
pub fn observe_newest_wal_in(folder: &Path) -> Option<NewestWal> {
    let segment_bytes = observe_segment_bytes_in(folder)?;
    for name in list(folder).iter().rev() {
        let Some((timeline, number)) = parse_segment_name(name, segment_bytes) else { continue };
        let (bytes, start) = (fs::read(folder.join(name)).ok()?, number.checked_mul(segment_bytes)?);
        if let Some(end) = find_end(&bytes, start) {
            let system_id = read_number(&bytes, SYSTEM_ID_OFFSET)?.to_string();
            return Some(NewestWal { system_id, timeline, end, segment_bytes });
        }
    }
    None
}

/// A page that names another position than its own is left over from the segment's earlier use.
fn find_end(segment: &[u8], start: u64) -> Option<Lsn> {
    let pages = segment.chunks(PAGE_BYTES).zip((start..).step_by(PAGE_BYTES));
    let (page, address) =
        pages.take_while(|(page, address)| read_number(page, ADDRESS_OFFSET) == Some(*address)).last()?;
    Some(Lsn(address + page.iter().rposition(|byte| *byte != 0)? as u64 + 1))
}

fn read_number(bytes: &[u8], offset: usize) -> Option<u64> {
    Some(u64::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}
