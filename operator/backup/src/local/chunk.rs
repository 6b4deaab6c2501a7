//! Chunks: pieces of the archives between the walk and the readers. Each is a row of bytes that are known and of ranges of files that are
//! to be read ([`super::read`]), so that several can be read at the same time.

use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

use tokio::sync::mpsc;

use super::LocalError;
use crate::format::{
    frames::FRAME_BYTES,
    tar::{TAR_BLOCK, padding},
};

/// Longest chunk in bytes. Each chunk becomes one frame.
pub(super) const CHUNK_BYTES: usize = FRAME_BYTES;
const ZEROS: [u8; TAR_BLOCK] = [0; TAR_BLOCK];
/// Files that are open for one chunk at most.
const CHUNK_FILES: usize = 64;

/// A file as its header announces it: later changes of its length are not followed.
#[derive(Debug)]
pub(super) struct SourceFile {
    /// Path below the data directory, as the manifest has it.
    pub(super) path: String,
    pub(super) size: u64,
    /// Seconds since 1970.
    pub(super) modified: i64,
    /// Its path, for errors.
    pub(super) place: PathBuf,
    pub(super) content: Content,
    /// Number of the first page in its relation, where pages have checksums.
    pub(super) first_page: Option<u32>,
}

/// Where the bytes of a file come from.
#[derive(Debug)]
pub(super) enum Content {
    Opened(File),
    Known(Vec<u8>),
}

/// A piece of a chunk.
#[derive(Debug)]
pub(super) enum Part {
    Bytes(Vec<u8>),
    Range { file: Arc<SourceFile>, offset: u64, length: usize },
}

/// A piece of an archive.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    pub(super) parts: Vec<Part>,
    pub(super) bytes: usize,
    pub(super) files: usize,
}

/// What the walk hands on.
#[derive(Debug)]
pub(super) enum Step {
    /// An archive begins: `base.tar` or `<oid>.tar`, and the tablespace's path.
    Archive {
        name: String,
        path: String,
    },
    Chunk(Chunk),
}

/// Puts what an archive consists of into chunks and sends them. Waits while nobody takes them.
pub(super) struct ChunkWriter {
    steps: mpsc::Sender<Step>,
    current: Chunk,
    limit: usize,
    page_bytes: usize,
}

impl ChunkWriter {
    /// Chunks of at most `limit` bytes (up to [`CHUNK_BYTES`]) in which no page is cut in two.
    pub(super) fn new(steps: mpsc::Sender<Step>, limit: usize, page_bytes: usize) -> Self {
        let limit = limit.max(page_bytes + TAR_BLOCK).min(CHUNK_BYTES);
        Self { steps, current: Chunk::default(), limit, page_bytes }
    }

    pub(super) fn begin_archive(&mut self, name: String, path: String) -> Result<(), LocalError> {
        self.flush()?;
        self.send(Step::Archive { name, path })
    }

    /// Bytes as they are: headers and padding.
    pub(super) fn push_bytes(&mut self, bytes: &[u8]) -> Result<(), LocalError> {
        if self.current.bytes + bytes.len() > self.limit {
            self.flush()?;
        }
        self.current.bytes += bytes.len();
        match self.current.parts.last_mut() {
            Some(Part::Bytes(last)) => last.extend_from_slice(bytes),
            _ => self.current.parts.push(Part::Bytes(bytes.to_vec())),
        }
        Ok(())
    }

    /// A whole file after its header, with what pads it to a block.
    pub(super) fn push_file(&mut self, file: SourceFile) -> Result<(), LocalError> {
        let file = Arc::new(file);
        let mut offset = 0;
        loop {
            let left = usize::try_from(file.size - offset).unwrap_or(usize::MAX);
            let room = self.limit.saturating_sub(self.current.bytes);
            let length = if left <= room { left } else { room - room % self.page_bytes };
            if (length == 0 && left > 0) || self.current.files >= CHUNK_FILES {
                self.flush()?;
                continue;
            }
            self.current.parts.push(Part::Range { file: Arc::clone(&file), offset, length });
            self.current.bytes += length;
            self.current.files += 1;
            offset += length as u64;
            if offset == file.size {
                break;
            }
        }
        let padding = usize::try_from(padding(file.size)).unwrap_or_default();
        self.push_bytes(ZEROS.get(..padding).unwrap_or_default())
    }

    /// Sends what was collected.
    pub(super) fn flush(&mut self) -> Result<(), LocalError> {
        if self.current.parts.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::take(&mut self.current);
        self.send(Step::Chunk(chunk))
    }

    fn send(&self, step: Step) -> Result<(), LocalError> {
        self.steps.blocking_send(step).map_err(|_| LocalError::Stopped)
    }
}

/// Opens a file that a walk came upon; `None` when it is gone.
pub(super) fn open(place: &Path) -> Result<Option<File>, LocalError> {
    use std::os::unix::fs::OpenOptionsExt;
    // What was a file a moment ago is not to become a link to somewhere else.
    let flags = nix::fcntl::OFlag::O_NOFOLLOW.bits();
    match std::fs::OpenOptions::new().read(true).custom_flags(flags).open(place) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(LocalError::reading(place)(error)),
    }
}
