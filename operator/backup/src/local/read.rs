//! Reads a chunk, verifies the pages in it, and sums each file's part.

use std::{fs::File, os::unix::fs::FileExt, sync::Arc};

use pgherd_core::postgres::{lsn::Lsn, page::is_sound};

use super::{
    LocalError,
    chunk::{Chunk, Content, Part, SourceFile},
};
use crate::format::crc;

/// CRC32C of a part of a file.
#[derive(Debug)]
pub(super) struct Sum {
    pub(super) file: Arc<SourceFile>,
    pub(super) crc32c: u32,
    pub(super) length: usize,
    /// The file is complete with it.
    pub(super) last: bool,
}

/// How pages are judged.
#[derive(Clone, Copy, Debug)]
pub(super) struct PageRules {
    pub(super) page_bytes: usize,
    /// Pages that changed since are not judged.
    pub(super) start: Lsn,
}

/// Reads a chunk into a buffer of its length, and verifies the pages in it. Blocks.
pub(super) fn read_chunk(chunk: Chunk, buffer: &mut [u8], rules: PageRules) -> Result<Vec<Sum>, LocalError> {
    let mut sums = Vec::with_capacity(chunk.files);
    let mut rest = buffer;
    for part in chunk.parts {
        let length = match &part {
            Part::Bytes(bytes) => bytes.len(),
            Part::Range { length, .. } => *length,
        };
        let (target, behind) = rest.split_at_mut(length.min(rest.len()));
        rest = behind;
        match part {
            Part::Bytes(bytes) => target.copy_from_slice(&bytes),
            Part::Range { file, offset, .. } => {
                read_range(&file, offset, target, rules)?;
                let last = offset + length as u64 == file.size;
                sums.push(Sum { crc32c: crc::sum(target), file, length, last });
            }
        }
    }
    Ok(sums)
}

/// What the file has there; zeros for what it has lost meanwhile, which WAL replay makes good.
fn read_range(file: &SourceFile, offset: u64, target: &mut [u8], rules: PageRules) -> Result<(), LocalError> {
    let found = match &file.content {
        Content::Known(bytes) => {
            let from = bytes.get(usize::try_from(offset).unwrap_or(usize::MAX)..).unwrap_or_default();
            let length = from.len().min(target.len());
            target.iter_mut().zip(from).for_each(|(to, from)| *to = *from);
            length
        }
        Content::Opened(opened) => {
            let found = read_fully(opened, offset, target).map_err(LocalError::reading(&file.place))?;
            match file.first_page {
                None => found,
                Some(first) => {
                    verify_pages(file, opened, offset, target.get_mut(..found).unwrap_or_default(), first, rules)?
                }
            }
        }
    };
    target.get_mut(found..).unwrap_or_default().fill(0);
    Ok(())
}

/// Judges each whole page; returns how many bytes are of use: fewer when the file was cut off there meanwhile.
fn verify_pages(
    file: &SourceFile,
    opened: &File,
    offset: u64,
    found: &mut [u8],
    first: u32,
    rules: PageRules,
) -> Result<usize, LocalError> {
    let length = found.len();
    for (number, page) in found.chunks_exact_mut(rules.page_bytes).enumerate() {
        let at = offset + (number * rules.page_bytes) as u64;
        let block = first.saturating_add(u32::try_from(at / rules.page_bytes as u64).unwrap_or(u32::MAX));
        if is_sound(page, block, rules.start) {
            continue;
        }
        // The server may be in the middle of writing it: then it has another LSN afterwards.
        if read_fully(opened, at, page).map_err(LocalError::reading(&file.place))? < rules.page_bytes {
            return Ok(number * rules.page_bytes);
        }
        if !is_sound(page, block, rules.start) {
            return Err(LocalError::CorruptPage { path: file.path.clone(), block });
        }
    }
    Ok(length)
}

/// Up to the end of the file.
fn read_fully(file: &File, offset: u64, target: &mut [u8]) -> std::io::Result<usize> {
    let mut filled = 0;
    while let Some(rest) = target.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, offset + filled as u64) {
            Ok(0) => break,
            Ok(length) => filled += length,
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::page::checksum;
    use proptest::prelude::*;

    use std::path::{Path, PathBuf};

    use tokio::sync::mpsc;

    use super::*;
    use crate::{
        format::tar::TAR_BLOCK,
        local::chunk::{CHUNK_BYTES, ChunkWriter, Step, open},
    };

    const PAGE: usize = 8192;

    fn page(block: u32, lsn: u32) -> Vec<u8> {
        let mut page = vec![block as u8 + 1; PAGE];
        page[..4].fill(0);
        page[4..8].copy_from_slice(&lsn.to_ne_bytes());
        let sum = checksum(&page, block);
        page[8..10].copy_from_slice(&sum.to_ne_bytes());
        page
    }

    fn source(place: &Path, announced: u64, first_page: Option<u32>) -> SourceFile {
        SourceFile {
            path: "base/5/100".into(),
            size: announced,
            modified: 0,
            place: place.to_owned(),
            content: Content::Opened(open(place).unwrap().unwrap()),
            first_page,
        }
    }

    /// The chunks, and for each file its length and sum.
    type Passed = (Vec<Vec<u8>>, Vec<(u64, u32)>);

    /// Everything that is written, read after `between`.
    fn pass(limit: usize, files: Vec<SourceFile>, between: impl FnOnce()) -> Result<Passed, LocalError> {
        // Nothing reads until all is written, so the queue must never be full.
        let (steps, mut queue) = mpsc::channel(tokio::sync::Semaphore::MAX_PERMITS);
        let mut writer = ChunkWriter::new(steps, limit, PAGE);
        for file in files {
            writer.push_bytes(&[b'h'; TAR_BLOCK])?;
            writer.push_file(file)?;
        }
        writer.flush()?;
        drop(writer);
        between();
        let rules = PageRules { page_bytes: PAGE, start: Lsn(100) };
        let (mut chunks, mut sums, mut sum) = (Vec::new(), Vec::new(), 0);
        while let Ok(Step::Chunk(chunk)) = queue.try_recv() {
            // A frame's buffer still has the bytes of an earlier frame.
            let mut buffer = vec![0xAA; chunk.bytes];
            let parts = read_chunk(chunk, &mut buffer, rules)?;
            chunks.push(buffer);
            for part in parts {
                sum = crc32c::crc32c_combine(sum, part.crc32c, part.length);
                if part.last {
                    sums.push((part.file.size, std::mem::take(&mut sum)));
                }
            }
        }
        Ok((chunks, sums))
    }

    #[test]
    fn a_file_keeps_the_length_of_its_header_whatever_becomes_of_it() {
        let dir = tempfile::tempdir().unwrap();
        let pages: Vec<u8> = (0..40).flat_map(|block| page(block, 50)).collect();
        let announced = pages.len() as u64;
        let place = |name: &str| {
            let place = dir.path().join(name);
            std::fs::write(&place, &pages).unwrap();
            place
        };
        let (shrunk, grown, gone) = (place("shrunk"), place("grown"), place("gone"));
        let files = [&shrunk, &grown, &gone].map(|place| source(place, announced, Some(0))).into();
        let resize = |place: &Path, bytes| File::options().write(true).open(place).unwrap().set_len(bytes).unwrap();
        let between = || {
            resize(&shrunk, 3 * PAGE as u64 + 100);
            resize(&grown, announced + 9 * PAGE as u64);
            std::fs::remove_file(&gone).unwrap();
        };
        let (chunks, sums) = pass(100_000, files, between).unwrap();
        let header = [b'h'; TAR_BLOCK];
        let mut cut = pages.clone();
        cut[3 * PAGE + 100..].fill(0);
        let expected = [&header[..], &cut, &header, &pages, &header, &pages].concat();
        assert!(chunks.concat() == expected);
        let sum = |bytes: &[u8]| (announced, crc32c::crc32c(bytes));
        assert_eq!(sums, [sum(&cut), sum(&pages), sum(&pages)]);
    }

    #[test]
    fn a_page_that_does_not_fit_its_checksum_is_named_and_one_that_changed_since_the_start_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("pages");
        let mut pages: Vec<u8> = (0..40).flat_map(|block| page(131_072 + block, 50)).collect();
        pages[21 * PAGE..22 * PAGE].copy_from_slice(&page(131_072 + 21, 100));
        pages[21 * PAGE + 4000] ^= 1;
        std::fs::write(&place, &pages).unwrap();
        let read = |first| pass(CHUNK_BYTES, vec![source(&place, pages.len() as u64, first)], || ());
        read(Some(131_072)).unwrap();
        read(None).unwrap();
        let mut torn = pages.clone();
        torn[30 * PAGE + 4000] ^= 1;
        std::fs::write(&place, &torn).unwrap();
        let error = read(Some(131_072)).unwrap_err();
        assert!(matches!(&error, LocalError::CorruptPage { block, .. } if *block == 131_072 + 30), "{error:?}");
        read(None).unwrap();
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn chunks_put_together_are_the_archive_and_no_page_is_cut(
            sizes in prop::collection::vec(prop_oneof![0usize..3000, 0usize..300_000], 0..100), limit in 0usize..300_000,
        ) {
            let contents: Vec<Vec<u8>> = sizes.iter().map(|size| (0..*size).map(|n| (n / 7) as u8).collect()).collect();
            let known = |content: &Vec<u8>| SourceFile {
                path: "x".into(),
                size: content.len() as u64,
                modified: 0,
                place: PathBuf::new(),
                content: Content::Known(content.clone()),
                first_page: None,
            };
            let (chunks, sums) = pass(limit, contents.iter().map(known).collect(), || ()).unwrap();
            let mut expected = Vec::new();
            for content in &contents {
                expected.extend_from_slice(&[b'h'; TAR_BLOCK]);
                expected.extend_from_slice(content);
                expected.resize(expected.len().next_multiple_of(TAR_BLOCK), 0);
            }
            prop_assert!(chunks.concat() == expected);
            prop_assert!(chunks.iter().all(|chunk| chunk.len() <= limit.max(PAGE + TAR_BLOCK)));
            let wanted: Vec<_> = contents.iter().map(|content| (content.len() as u64, crc32c::crc32c(content))).collect();
            prop_assert_eq!(sums, wanted);
        }
    }
}
