//! What the files and page headers in pg_wal say of a data directory on which no server runs. It reads no records, and changes nothing.

use std::{fs, os::unix::fs::FileExt, path::Path};

use pgherd_backup::{
    headers::wal_page::{ADDRESS_AT, SYSTEM_ID_AT},
    wal::PAGE_BYTES,
};
use pgherd_core::postgres::{lsn::Lsn, segment::Segment, timeline::TimelineId};

use super::{
    VolumeError,
    folders::list_names,
    wal_dir::{is_segment_name, parse_segment_name, read_segment_bytes},
};

const SMALLEST_SEGMENT_BYTES: u64 = 1 << 20;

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
    read_newest_wal(folder).ok()?
}

/// None only if no segment has been written in this folder.
pub fn read_newest_wal(folder: &Path) -> Result<Option<NewestWal>, VolumeError> {
    read_segment_bytes(folder)?.filter(|bytes| *bytes > 0).map_or(Ok(None), |bytes| read_newest_of_size(folder, bytes))
}

/// The same if the size of a segment is known. The files don't tell it if all of them are truncated.
pub fn read_newest_of_size(folder: &Path, segment_bytes: u64) -> Result<Option<NewestWal>, VolumeError> {
    for name in list_names(folder)?.iter().rev() {
        let Some((timeline, number)) = parse_segment_name(name, segment_bytes) else { continue };
        let path = folder.join(name);
        let bytes = fs::read(&path).map_err(VolumeError::file("read", &path))?;
        let end = number.checked_mul(segment_bytes).and_then(|start| find_end(&bytes, start));
        if let Some((end, system_id)) = end.zip(read_number(&bytes, SYSTEM_ID_AT)) {
            return Ok(Some(NewestWal { system_id: system_id.to_string(), timeline, end, segment_bytes }));
        }
    }
    Ok(None)
}

/// Whether a segment in this folder is truncated. PostgreSQL gives a file the name of a segment only once it has its full size.
pub fn has_truncated_segment(folder: &Path) -> Result<bool, VolumeError> {
    let names = list_names(folder)?.into_iter().filter(|name| is_segment_name(name));
    let sizes: Vec<u64> = names.filter_map(|name| Some(fs::metadata(folder.join(name)).ok()?.len())).collect();
    Ok(sizes.iter().any(|size| !size.is_power_of_two() || *size < SMALLEST_SEGMENT_BYTES || *size != sizes[0]))
}

/// Whether PostgreSQL has renamed this file for later use, and has not written to it since.
#[must_use]
pub fn is_recycled(path: &Path, segment: Segment) -> bool {
    let mut address = [0; 8];
    let is_read = fs::File::open(path).and_then(|file| file.read_exact_at(&mut address, ADDRESS_AT as u64)).is_ok();
    let address = u64::from_ne_bytes(address);
    is_read && address.is_multiple_of(segment.bytes) && (1..segment.begin().0).contains(&address)
}

/// A page that names another position than its own is left over from the segment's earlier use.
fn find_end(segment: &[u8], start: u64) -> Option<Lsn> {
    let pages = segment.chunks(PAGE_BYTES).zip((start..).step_by(PAGE_BYTES));
    let (page, address) = pages.take_while(|(page, address)| read_number(page, ADDRESS_AT) == Some(*address)).last()?;
    Some(Lsn(address + page.iter().rposition(|byte| *byte != 0)? as u64 + 1))
}

fn read_number(bytes: &[u8], offset: usize) -> Option<u64> {
    Some(u64::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_that_cannot_be_read_is_an_error_and_a_folder_without_segments_is_not() {
        let folder = tempfile::tempdir().unwrap();
        for empty in [folder.path(), &folder.path().join("missing")] {
            assert_eq!(read_newest_wal(empty).unwrap(), None);
        }
        fs::write(folder.path().join("000000010000000000000001"), vec![0; 1 << 20]).unwrap();
        assert_eq!(read_newest_wal(folder.path()).unwrap(), None);
        // Even root can't read a directory as a file.
        fs::create_dir(folder.path().join("000000010000000000000002")).unwrap();
        assert!(read_newest_wal(folder.path()).is_err());
    }
}
