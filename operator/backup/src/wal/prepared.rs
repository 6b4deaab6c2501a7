//! A segment that is written and flushed while PostgreSQL still replays an earlier one.
//!
//! Its file has no name until PostgreSQL asks for it. So nobody sees it earlier, and the file system frees it after a crash.

use std::{
    fs::File,
    io::{self, Write},
    os::unix::fs::FileExt,
    path::Path,
};

use nix::sys::statvfs::statvfs;

use crate::os::{create_unnamed, link_unnamed, widen};

/// Nothing is prepared on a volume with less free room than so many segments.
const SPARE_SEGMENTS: u64 = 32;

#[derive(Debug)]
pub(super) struct Prepared {
    file: File,
    pub(super) bytes: usize,
}

impl Prepared {
    /// Fails on a tight volume, and on a file system that has no files without a name, such as NFS.
    pub(super) fn write(folder: &Path, content: &[u8]) -> io::Result<Self> {
        validate_room(folder, content.len() as u64)?;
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

fn validate_room(folder: &Path, segment_bytes: u64) -> io::Result<()> {
    let volume = statvfs(folder)?;
    let free = widen(volume.blocks_available()).saturating_mul(volume.fragment_size());
    if free / SPARE_SEGMENTS < segment_bytes { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_with_room_for_only_a_few_segments_gets_none_ahead() {
        let folder = std::env::temp_dir();
        let volume = statvfs(&folder).unwrap();
        let free = widen(volume.blocks_available()) * volume.fragment_size();
        assert!(validate_room(&folder, free / 1_000).is_ok());
        assert_eq!(validate_room(&folder, free / 4).unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}
