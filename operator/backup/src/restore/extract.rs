//! Decodes frames and writes what they hold into files, in any order. It keeps each piece's CRC32C, so that whole files can be checked at
//! the end. Without a target it only checks.

use std::sync::{Arc, Mutex, PoisonError};

use super::{
    RestoreError,
    pieces::{Written, list_pieces},
    plan::Frame,
    target::Target,
};
use crate::format::{crc, frames::FrameDecoder, index::IndexEntry};

/// Files of one archive that are being written by several threads.
#[derive(Debug)]
pub(super) struct Extraction {
    target: Option<Arc<Target>>,
    /// By their place in the archive, not overlapping.
    files: Vec<IndexEntry>,
    written: Mutex<Written>,
    /// Those that are not in use: as many as frames were ever written at the same time.
    decoders: Mutex<Vec<FrameDecoder>>,
}

impl Extraction {
    pub(super) fn new(target: Option<Arc<Target>>, files: Vec<IndexEntry>, written: Written) -> Self {
        Self { target, files, written: Mutex::new(written), decoders: Mutex::default() }
    }

    /// Decodes a frame of the object `key`, and writes its pieces. Returns their checksums.
    pub(super) fn write_frame(&self, key: &str, frame: Frame, stored: &[u8]) -> Result<Vec<u32>, RestoreError> {
        let damaged = |source| RestoreError::Frame { key: key.to_owned(), offset: frame.offset, source };
        let idle = self.decoders.lock().map_err(died)?.pop();
        let mut decoder = idle.map_or_else(FrameDecoder::new, Ok).map_err(damaged)?;
        let decoded = decoder.decode(stored, frame.decoded as usize).map_err(damaged)?;
        let mut sums = Vec::new();
        for piece in list_pieces(&self.files, frame) {
            let (file, content) = (piece.file, decoded.get(piece.in_frame.clone()).unwrap_or_default());
            if let Some(target) = &self.target {
                target.write_at(&target.open(&file.path, file.mode)?, &file.path, content, piece.in_file.start)?;
            }
            let sum = crc::sum(content);
            self.written.lock().map_err(died)?.add(&piece, sum);
            sums.push(sum);
        }
        self.decoders.lock().map_err(died)?.push(decoder);
        Ok(sums)
    }

    /// Makes the files that have no content, which no frame makes. Then checks every file against its checksum, and gives their number.
    pub(super) fn finish(self) -> Result<u64, RestoreError> {
        if let Some(target) = &self.target {
            for file in self.files.iter().filter(|file| file.size == 0) {
                target.open(&file.path, file.mode)?;
            }
        }
        self.written.into_inner().map_err(died)?.verify(&self.files)?;
        Ok(self.files.len() as u64)
    }
}

/// A poisoned lock means that another thread panicked: then nothing can be trusted.
fn died<T>(_: PoisonError<T>) -> RestoreError {
    RestoreError::Inconsistent("a writer died".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        format::tar::{TarKind, tests::archive},
        restore::writers::Writer,
    };
    use proptest::prelude::*;

    fn entries(files: &[(String, Vec<u8>)]) -> Vec<IndexEntry> {
        let mut offset = 0;
        let entry = |(path, content): &(String, Vec<u8>)| {
            let entry = IndexEntry {
                path: path.clone(),
                kind: TarKind::File,
                mode: 0o600,
                size: content.len() as u64,
                offset: offset + 512,
                crc32c: crc32c::crc32c(content),
            };
            offset += 512 + (content.len() as u64).next_multiple_of(512);
            entry
        };
        files.iter().map(entry).collect()
    }

    /// A frame of these bytes of the archive, and what is stored for it.
    fn compress(bytes: &[u8], tar_offset: usize) -> (Frame, Vec<u8>) {
        let body = zstd::bulk::compress(bytes, 1).unwrap();
        let (stored, decoded) = (u32::try_from(body.len()).unwrap(), u32::try_from(bytes.len()).unwrap());
        (Frame { object: 0, offset: 0, stored, decoded, tar_offset: tar_offset as u64 }, body)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]
        #[test]
        fn files_come_back_whatever_the_order_of_the_frames(
            contents in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..3000), 1..8),
            frame_bytes in 100usize..2500,
            order in any::<prop::sample::Index>(),
        ) {
            let files: Vec<_> = contents.into_iter().enumerate().map(|(i, c)| (format!("d{}/f{i}", i % 3), c)).collect();
            let tar = archive(&files);
            let dir = tempfile::tempdir().unwrap();
            let root = dir.path().join("pgdata");
            let target = Arc::new(Target::prepare(&root, Writer::alone()).unwrap());
            let extraction = Extraction::new(Some(target), entries(&files), Written::default());
            let mut frames: Vec<_> =
                tar.chunks(frame_bytes).enumerate().map(|(number, chunk)| compress(chunk, number * frame_bytes)).collect();
            let middle = order.index(frames.len());
            frames[..middle].reverse();
            for (frame, body) in frames.iter().rev() {
                extraction.write_frame("key", *frame, body).unwrap();
            }
            extraction.finish().unwrap();
            for (path, content) in &files {
                prop_assert_eq!(&std::fs::read(root.join(path)).unwrap(), content);
            }
        }
    }

    #[test]
    fn a_wrong_byte_or_a_missing_frame_is_noticed() {
        let files = vec![("a".to_owned(), vec![1u8; 600]), ("b".to_owned(), vec![2u8; 600])];
        let mut tar = archive(&files);
        let dir = tempfile::tempdir().unwrap();
        let extract = |tar: &[u8], name: &str| {
            let extraction = Extraction::new(
                Some(Arc::new(Target::prepare(&dir.path().join(name), Writer::alone()).unwrap())),
                entries(&files),
                Written::default(),
            );
            let (frame, body) = compress(tar, 0);
            extraction.write_frame("key", frame, &body).unwrap();
            extraction.finish().map(|_| ())
        };
        extract(&tar, "good").unwrap();
        assert!(matches!(extract(&tar[..600], "short"), Err(RestoreError::Damaged { .. })));
        tar[700] ^= 1;
        assert!(matches!(extract(&tar, "flipped"), Err(RestoreError::Damaged { path, .. }) if path == "a"));
    }
}
