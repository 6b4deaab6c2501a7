//! Finds a source's shutdown checkpoint in `pg_wal`. PostgreSQL's own position of received WAL can't tell what follows that record,
//! because it falls back at each restart.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

use pgherd_backup::{
    headers::{record, wal_page},
    wal::{WalEnd, segment_name},
};
use pgherd_core::postgres::{content::PAGE_BYTES, lsn::Lsn, shutdown::Shutdown};

use super::lockout::wal::read_on;

/// The offset of `xl_info` and `xl_rmid` in a record. Both are zero in a shutdown checkpoint.
const KIND_OFFSET: u64 = record::INFO_AT as u64;
const PAGE_HEADER_BYTES: u64 = wal_page::SHORT_HEADER_BYTES as u64;
const SEGMENT_HEADER_BYTES: u64 = wal_page::LONG_HEADER_BYTES as u64;

/// The end of that record, if it is a shutdown checkpoint and no valid record follows it.
pub(crate) fn observe_shutdown_end(pgdata: &Path, stop: &Shutdown, segment_bytes: u64) -> io::Result<Option<Lsn>> {
    let read = |at: Lsn| {
        let (path, mut bytes) = (pgdata.join("pg_wal").join(segment_name(stop.timeline, at, segment_bytes)), [0; 4]);
        match File::open(path).and_then(|file| file.read_exact_at(&mut bytes, at.0 % segment_bytes)) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) => Ok(None),
            read => read.map(|()| Some(bytes)),
        }
    };
    let locate = |offset| locate(stop.checkpoint, offset, segment_bytes);
    let length = read(stop.checkpoint)?.map_or(0, |bytes| u64::from(u32::from_ne_bytes(bytes)));
    if length == 0 || !matches!(read(locate(KIND_OFFSET))?, Some([0, 0, ..])) {
        return Ok(None);
    }
    let end = Lsn(locate(length.next_multiple_of(8) - 1).0.saturating_add(1));
    let (valid, _) = read_on(pgdata, WalEnd::at(stop.checkpoint, segment_bytes), segment_bytes)?;
    Ok((valid.lsn == end).then_some(end))
}

/// The position of a byte of a record that is shorter than a page. The header of the next page may lie before it.
fn locate(record: Lsn, offset: u64, segment_bytes: u64) -> Lsn {
    let at = record.0.saturating_add(offset);
    let is_behind = |bytes: u64| at / bytes > record.0 / bytes;
    let header = match (is_behind(segment_bytes), is_behind(PAGE_BYTES)) {
        (true, _) => SEGMENT_HEADER_BYTES,
        (false, true) => PAGE_HEADER_BYTES,
        (false, false) => 0,
    };
    Lsn(at.saturating_add(header))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_goes_on_behind_the_header_of_the_next_page() {
        let segment = 1 << 20;
        assert_eq!(locate(Lsn(8_176), 15, segment), Lsn(8_191));
        assert_eq!(locate(Lsn(8_176), 16, segment), Lsn(8_192 + 24));
        assert_eq!(locate(Lsn(segment - 8), 16, segment), Lsn(segment + 48));
    }
}
