//! Writes WAL that a follower has streamed into pg_wal, where its PostgreSQL finds it at the next try. That server also puts segments from
//! the archive there, so no file is ever replaced.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
};

use pgherd_core::postgres::{lsn::Lsn, segment::Segment, timeline::TimelineHistory};

use super::{VolumeError, local_state::sync_folder};
use crate::base::file_work::remove_stale;

/// PostgreSQL deletes files with this prefix after a crash.
const UNFINISHED: &str = "xlogtemp.pgherd";

/// Where WAL goes.
pub struct Destination<'a> {
    pub pg_wal: &'a Path,
    pub history: &'a TimelineHistory,
    pub segment_bytes: u64,
    /// WAL before this position is only compared with what pg_wal has.
    pub replayed: Lsn,
}

/// What has become of some WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placing {
    Done,
    /// The follower has replayed other WAL in that place, so nothing behind it was written.
    Differs,
}

impl Destination<'_> {
    /// Writes the WAL that begins at `from`, and flushes it.
    pub fn place(&self, mut from: Lsn, mut wal: &[u8]) -> Result<Placing, VolumeError> {
        while !wal.is_empty() {
            let segment = Segment::on(self.history, from, self.segment_bytes);
            let end = segment.end();
            let (part, rest) = split(wal, end.bytes_since(from));
            // PostgreSQL may have removed a segment that it has replayed whole.
            if end > self.replayed {
                let placing =
                    self.write(segment, from, part).map_err(VolumeError::file("write WAL into", self.pg_wal))?;
                if placing == Placing::Differs {
                    return Ok(placing);
                }
            }
            (from, wal) = (end, rest);
        }
        Ok(Placing::Done)
    }

    fn write(&self, segment: Segment, from: Lsn, part: &[u8]) -> io::Result<Placing> {
        let (file, offset) = (self.open(segment)?, from.bytes_since(segment.begin()));
        let (known, new) = split(part, self.replayed.bytes_since(from));
        let mut own = vec![0; known.len()];
        file.read_exact_at(&mut own, offset)?;
        if own != known {
            return Ok(Placing::Differs);
        }
        file.write_all_at(new, offset + known.len() as u64)?;
        file.sync_data().map(|()| Placing::Done)
    }

    fn open(&self, segment: Segment) -> io::Result<File> {
        let path = self.pg_wal.join(segment.to_string());
        if !path.try_exists()? {
            // The source has archived this segment, or will. Without the mark, a promoted standby would archive it as its own.
            fs::write(self.pg_wal.join(format!("archive_status/{segment}.done")), "")?;
            self.create(segment, &path)?;
        }
        OpenOptions::new().read(true).write(true).open(path)
    }

    /// PostgreSQL prefers the file of the newest timeline, also after a restart. So that file has the WAL before the fork from the start.
    fn create(&self, segment: Segment, path: &Path) -> io::Result<()> {
        let unfinished = self.pg_wal.join(UNFINISHED);
        remove_stale(&unfinished)?;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished)?;
        let within = segment.begin()..segment.end();
        for entry in self.history.ancestors.iter().rev().filter(|entry| within.contains(&entry.switch_lsn)) {
            let earlier = self.pg_wal.join(Segment::at(entry.timeline, within.start, self.segment_bytes).to_string());
            if earlier.try_exists()? {
                io::copy(&mut File::open(earlier)?.take(entry.switch_lsn.bytes_since(within.start)), &mut file)?;
                break;
            }
        }
        file.set_len(self.segment_bytes)?;
        file.sync_all()?;
        match fs::hard_link(&unfinished, path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => remove_stale(&unfinished)?,
        }
        sync_folder(self.pg_wal)
    }
}

/// The first `count` bytes, as far as there are so many, and the rest.
fn split(bytes: &[u8], count: u64) -> (&[u8], &[u8]) {
    bytes.split_at(usize::try_from(count).map_or(bytes.len(), |count| count.min(bytes.len())))
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::timeline::TimelineId;

    use super::*;

    const BYTES: u64 = 1 << 20;

    #[test]
    fn a_new_timeline_begins_with_the_wal_before_its_fork_and_replayed_wal_is_never_changed() {
        let folder = tempfile::tempdir().unwrap();
        let (pg_wal, first) = (folder.path(), TimelineHistory::root(TimelineId(1)));
        fs::create_dir(pg_wal.join("archive_status")).unwrap();
        let place = |history, replayed, from, wal: &[u8]| {
            Destination { pg_wal, history, segment_bytes: BYTES, replayed: Lsn(replayed) }
                .place(Lsn(from), wal)
                .unwrap()
        };
        let read = |name: &str| fs::read(pg_wal.join(name)).unwrap();

        assert_eq!(place(&first, BYTES, 2 * BYTES - 2, b"abcdefgh"), Placing::Done);
        assert!(read("000000010000000000000001").ends_with(b"\0ab"));
        assert!(read("000000010000000000000002").starts_with(b"cdefgh\0"));
        assert!(pg_wal.join("archive_status/000000010000000000000002.done").exists());

        let (second, replayed) = (first.fork(Lsn(2 * BYTES + 4), TimelineId(2)), 2 * BYTES + 3);
        assert_eq!(place(&second, replayed, 2 * BYTES, b"cXefYZ"), Placing::Differs);
        assert!(read("000000020000000000000002").starts_with(b"cdef\0"));
        assert_eq!(place(&second, replayed, 2 * BYTES, b"cdefYZ"), Placing::Done);
        assert!(read("000000020000000000000002").starts_with(b"cdefYZ\0"));
    }
}
