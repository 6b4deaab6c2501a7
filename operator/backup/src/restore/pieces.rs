//! The pieces of files that a frame holds, and the checksums of those that were written. Pieces come in any order, and at the end they
//! must add up to the checksum of each whole file.

use std::{collections::HashMap, ops::Range};

use super::{RestoreError, plan::Frame};
use crate::format::index::IndexEntry;

/// The part of one file that lies in one frame.
#[derive(Debug)]
pub(super) struct Piece<'a> {
    /// The file's number in its archive.
    pub(super) number: usize,
    pub(super) file: &'a IndexEntry,
    /// Where the piece lies in the file.
    pub(super) in_file: Range<u64>,
    /// Where it lies in the decoded frame.
    pub(super) in_frame: Range<usize>,
}

/// The pieces of a frame, in their order. `files` are sorted by their place in the archive, and do not overlap.
pub(super) fn list_pieces(files: &[IndexEntry], frame: Frame) -> impl Iterator<Item = Piece<'_>> {
    let (begin, end) = (frame.tar_offset, frame.tar_offset + u64::from(frame.decoded));
    let first = files.partition_point(|file| file.offset + file.size <= begin);
    let touched = files.iter().enumerate().skip(first).take_while(move |(_, file)| file.offset < end);
    touched.filter_map(move |(number, file)| {
        let (from, to) = (file.offset.max(begin), (file.offset + file.size).min(end));
        let in_frame = usize::try_from(from - begin).ok()?..usize::try_from(to - begin).ok()?;
        (from < to).then(|| Piece { number, file, in_file: from - file.offset..to - file.offset, in_frame })
    })
}

/// Neighbouring pieces of a file.
#[derive(Debug)]
struct Stretch {
    bytes: Range<u64>,
    crc32c: u32,
}

impl Stretch {
    fn append(&mut self, next: &Self) {
        let length = usize::try_from(next.bytes.end - next.bytes.start).unwrap_or(usize::MAX);
        (self.bytes.end, self.crc32c) = (next.bytes.end, crc32c::crc32c_combine(self.crc32c, next.crc32c, length));
    }
}

/// What was written of each file of one archive. A piece joins the one before it, so a large file takes little memory here.
#[derive(Debug, Default)]
pub(super) struct Written(HashMap<usize, Vec<Stretch>>);

impl Written {
    pub(super) fn add(&mut self, piece: &Piece<'_>, crc32c: u32) {
        let next = Stretch { bytes: piece.in_file.clone(), crc32c };
        // Most files have a single piece.
        let stretches = self.0.entry(piece.number).or_insert_with(|| Vec::with_capacity(1));
        match stretches.iter_mut().rfind(|stretch| stretch.bytes.end == next.bytes.start) {
            Some(before) => before.append(&next),
            None => stretches.push(next),
        }
    }

    /// Checks every file against its checksum.
    pub(super) fn verify(mut self, files: &[IndexEntry]) -> Result<(), RestoreError> {
        for (number, file) in files.iter().enumerate() {
            let mut stretches = self.0.remove(&number).unwrap_or_default();
            stretches.sort_by_key(|stretch| stretch.bytes.start);
            let mut whole = Stretch { bytes: 0..0, crc32c: 0 };
            for stretch in stretches {
                match stretch.bytes.start {
                    start if start != whole.bytes.end => {
                        let problem = format!("{} has a hole at {}", file.path, whole.bytes.end);
                        return Err(RestoreError::Inconsistent(problem));
                    }
                    0 => whole = stretch,
                    _ => whole.append(&stretch),
                }
            }
            if whole.bytes.end != file.size || whole.crc32c != file.crc32c {
                let path = file.path.clone();
                return Err(RestoreError::Damaged { path, expected: file.crc32c, found: whole.crc32c });
            }
        }
        Ok(())
    }
}
