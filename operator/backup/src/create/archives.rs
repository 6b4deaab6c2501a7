//! The tar archives of a backup on their way to the compressors. They pass through the tar scanner, which notes each file's size and
//! CRC32C. These notes are kept compressed; [`super::prove`] compares them with the manifest.

use std::collections::HashSet;

use jiff::Timestamp;
use tokio::sync::watch;

use super::{BackupError, BackupProgress};
use crate::format::{
    frames::{Frame, FrameWriter},
    index::{EntriesWriter, IndexEntry},
    manifest::{FilesSummary, ManifestFile},
    names::render_data_path,
    spool::Spool,
    tar::{HeaderFields, HeaderKind, TarKind, TarPiece, TarScanner},
};

/// A manifest larger than this is refused: about 3.5 million files.
pub(super) const MAX_MANIFEST_BYTES: usize = 512 << 20;
/// A file's line in the manifest has at least so many bytes besides its path.
const MANIFEST_LINE_BYTES: usize = 125;
/// Progress is told in steps of this many bytes.
const PROGRESS_STEP: u64 = 1 << 20;
const BASE: &str = "base";

/// What passed of one archive.
#[derive(Debug)]
pub(super) struct ScannedArchive {
    /// `base` or the tablespace's OID.
    pub(super) name: String,
    /// Where the tablespace was; empty for `base`.
    pub(super) path: String,
    /// As the index has them.
    pub(super) entries: Spool,
    pub(super) tar_bytes: u64,
}

struct OpenArchive {
    name: String,
    path: String,
    scanner: TarScanner,
    entries: EntriesWriter,
    /// A file whose content passes.
    file: Option<IndexEntry>,
}

/// Takes the bytes of one archive after the other.
pub(super) struct Archives<'a> {
    frames: FrameWriter,
    progress: &'a watch::Sender<BackupProgress>,
    untold: u64,
    open: Option<OpenArchive>,
    done: Vec<ScannedArchive>,
    files: FilesSummary,
    /// The manifest will be at least so long. It comes last, which is too late to refuse it.
    manifest_bytes: usize,
    /// Mode, user and group of the source's first file.
    ownership: Option<(u32, u32, u32)>,
}

impl<'a> Archives<'a> {
    pub(super) fn new(frames: FrameWriter, progress: &'a watch::Sender<BackupProgress>) -> Self {
        let files = FilesSummary::default();
        Self { frames, progress, untold: 0, open: None, done: Vec::new(), files, manifest_bytes: 0, ownership: None }
    }

    /// Begins the archive of this name, which is `base.tar` or `<oid>.tar`: nothing else may become part of an object's key.
    pub(super) async fn begin(&mut self, name: &str, path: String) -> Result<(), BackupError> {
        let stem = name.strip_suffix(".tar").filter(|stem| *stem == BASE || stem.parse::<u32>().is_ok());
        let name = stem.ok_or_else(|| BackupError::ArchiveName(name.to_owned()))?.to_owned();
        self.frames.begin_archive(&name).await?;
        let (scanner, entries) = (TarScanner::new(), EntriesWriter::begin()?);
        self.open = Some(OpenArchive { name, path, scanner, entries, file: None });
        Ok(())
    }

    /// The scanner of the open archive, if that is the one of the data directory.
    pub(super) fn base(&self) -> Option<&TarScanner> {
        self.open.as_ref().filter(|archive| archive.name == BASE).map(|archive| &archive.scanner)
    }

    /// The header of a new file that belongs to whoever owns the source's files, and that a group may read if it may read those.
    pub(super) fn describe_file(&self, size: u64) -> HeaderFields {
        let (mode, user, group) = self.ownership.unwrap_or_default();
        let (mode, modified) = (0o600 | (mode & 0o040), Timestamp::now().as_second());
        HeaderFields { kind: HeaderKind::File, mode, user, group, size, modified }
    }

    pub(super) async fn write(&mut self, data: &[u8]) -> Result<(), BackupError> {
        self.scan(data)?;
        Ok(self.frames.write(data).await?)
    }

    /// Takes bytes that the source has compressed already.
    pub(super) async fn write_frame(&mut self, frame: Frame) -> Result<(), BackupError> {
        self.scan(frame.input())?;
        Ok(self.frames.write_frame(frame).await?)
    }

    fn scan(&mut self, mut data: &[u8]) -> Result<(), BackupError> {
        let Some(archive) = &mut self.open else { return Err(BackupError::Interrupted) };
        self.untold += data.len() as u64;
        while let Some(piece) = archive.scanner.next(&mut data)? {
            match piece {
                TarPiece::Entry(entry) if entry.kind == TarKind::File => {
                    self.ownership.get_or_insert_with(|| {
                        let (user, group) = archive.scanner.owner();
                        (entry.mode, user, group)
                    });
                    archive.file = Some(IndexEntry::new(entry));
                }
                TarPiece::Entry(entry) => archive.entries.push(&IndexEntry::new(entry))?,
                TarPiece::Data(_) => {}
                TarPiece::EndOfFile { crc32c } => {
                    let Some(entry) = archive.file.take() else { return Err(BackupError::Interrupted) };
                    let entry = IndexEntry { crc32c, ..entry };
                    archive.entries.push(&entry)?;
                    let path = render_data_path(&archive.name, &entry.path);
                    self.manifest_bytes += MANIFEST_LINE_BYTES + path.len();
                    self.files.add(ManifestFile { path, size: entry.size, crc32c: Some(crc32c) });
                }
            }
        }
        if self.untold >= PROGRESS_STEP {
            self.tell();
        }
        if self.manifest_bytes > MAX_MANIFEST_BYTES { Err(BackupError::TooManyFiles) } else { Ok(()) }
    }

    fn tell(&mut self) {
        let bytes = std::mem::take(&mut self.untold);
        self.progress.send_modify(|progress| progress.bytes_done += bytes);
    }

    /// Ends the open archive, if there is one. Its index leaves out the files in `unlisted`, so that no restore writes them.
    pub(super) async fn end(&mut self, unlisted: HashSet<String>) -> Result<(), BackupError> {
        let Some(OpenArchive { name, path, scanner, entries, file: _ }) = self.open.take() else { return Ok(()) };
        let tar_bytes = scanner.position();
        scanner.finish()?;
        self.frames.end_archive().await?;
        let entries = tokio::task::spawn_blocking(move || entries.finish_without(&unlisted));
        let entries = entries.await.map_err(BackupError::Task)??;
        self.done.push(ScannedArchive { name, path, entries, tar_bytes });
        Ok(())
    }

    pub(super) fn finish(mut self) -> (Vec<ScannedArchive>, FilesSummary) {
        self.tell();
        (self.done, self.files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{
        frames::{FramePool, pipeline},
        tar::tests::header,
    };

    #[tokio::test]
    async fn too_many_files_fail_a_backup_when_they_pass_and_not_at_its_end() {
        let (progress, (frames, _reader)) = (watch::Sender::default(), pipeline(FramePool::new(1, 1).unwrap()));
        let mut archives = Archives::new(frames, &progress);
        archives.begin("base.tar", String::new()).await.unwrap();
        archives.manifest_bytes = MAX_MANIFEST_BYTES - 200;
        archives.write(&header("base/5/1", b'0', 0, "")).await.unwrap();
        let refused = archives.write(&header("base/5/2", b'0', 0, "")).await;
        assert!(matches!(refused, Err(BackupError::TooManyFiles)), "{refused:?}");
    }
}
