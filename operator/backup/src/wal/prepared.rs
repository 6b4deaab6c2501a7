//! A segment that is written and flushed while PostgreSQL still replays an earlier one.
//!
//! Its file has no name until PostgreSQL asks for it. So nobody sees it earlier, and the file system frees it after a crash.

use std::{
    fs::File,
    io::{self, Write},
    os::unix::fs::FileExt,
    path::Path,
};

use crate::os::{create_unnamed, link_unnamed, observe_free_bytes};

/// Segments that are fetched ahead leave room for so many others on the volume.
const SPARE_SEGMENTS: u64 = 32;

#[derive(Debug)]
pub(super) struct Prepared {
    file: File,
    pub(super) bytes: usize,
}

impl Prepared {
    /// Fails on a tight volume, and on a file system that has no files without a name, such as NFS.
    pub(super) fn write(folder: &Path, content: &[u8]) -> io::Result<Self> {
        if count_room(folder, content.len() as u64)? == 0 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let mut file = create_unnamed(folder)?;
        file.write_all(content)?;
        file.sync_all()?;
        Ok(Self { file, bytes: content.len() })
    }

    /// Fails if `dest` exists. The name is not flushed, because PostgreSQL renames the file next, and flushes that.
    pub(super) fn link(&self, dest: &Path) -> io::Result<()> {
        link_unnamed(&self.file, dest)
    }

    pub(super) fn read(self) -> io::Result<Vec<u8>> {
        let mut content = vec![0; self.bytes];
        self.file.read_exact_at(&mut content, 0).map(|()| content)
    }
}

/// How many segments may be written ahead to the folder's volume.
pub(super) fn count_room(folder: &Path, segment_bytes: u64) -> io::Result<u64> {
    Ok((observe_free_bytes(folder)? / segment_bytes.max(1)).saturating_sub(SPARE_SEGMENTS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_with_room_for_only_a_few_segments_gets_none_ahead() {
        let folder = std::env::temp_dir();
        let free = observe_free_bytes(&folder).unwrap();
        assert!(count_room(&folder, free / 1_000).unwrap() > 0);
        assert_eq!(count_room(&folder, free / 4).unwrap(), 0);
    }
}
