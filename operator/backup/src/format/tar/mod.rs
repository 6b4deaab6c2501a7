//! A read-only scanner for the tar archives that PostgreSQL sends (plain ustar), fed with pieces of any size.
//!
//! It names the entries and computes the CRC32C of each file while the bytes pass; it keeps no file content. It accepts
//! no path that leads out of the data directory.

mod header;
mod render;

use serde::{Deserialize, Serialize};

use super::crc;
pub use header::validate_path;
use header::{parse_header, parse_owner};
pub(crate) use render::{HeaderFields, HeaderKind, render_header};

/// Size of a header, and what content is padded to.
pub(crate) const TAR_BLOCK: usize = 512;
/// What ends an archive.
pub(crate) static END_MARK: [u8; 2 * TAR_BLOCK] = [0; 2 * TAR_BLOCK];

/// What an entry is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TarKind {
    /// A regular file.
    File,
    Directory,
    /// A symbolic link to this place.
    Symlink(String),
}

/// An entry of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TarEntry {
    /// Relative path without a slash at its end and without `.` and `..`.
    pub path: String,
    pub kind: TarKind,
    /// Permission bits.
    pub mode: u32,
    /// Bytes of content; zero for anything but a file.
    pub size: u64,
    /// Where the content begins in the archive.
    pub offset: u64,
}

/// What the scanner found in the input.
#[derive(Debug, PartialEq, Eq)]
pub enum TarPiece<'a> {
    /// An entry begins.
    Entry(TarEntry),
    /// Content of the file that began last; never empty.
    Data(&'a [u8]),
    /// The file that began last is complete.
    EndOfFile {
        /// CRC32C of its content.
        crc32c: u32,
    },
}

/// Why an archive is not acceptable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TarError {
    /// A header's checksum is wrong: this is not a tar archive or it is damaged.
    #[error("the tar header at byte {offset} is damaged")]
    Header {
        /// The position in the archive.
        offset: u64,
    },
    /// A number in a header is not a number.
    #[error("the tar header at byte {offset} has a malformed {field}")]
    Number {
        /// The position in the archive.
        offset: u64,
        field: &'static str,
    },
    /// The path is absolute, leads upwards, or is empty.
    #[error("the archive holds the unsafe path \"{0}\"")]
    UnsafePath(String),
    /// The path is not UTF-8.
    #[error("the archive holds a path that is not UTF-8: \"{0}\"")]
    NotUtf8(String),
    /// A kind of entry that PostgreSQL does not send.
    #[error("the archive holds \"{path}\" of the unknown type {kind:#04x}")]
    Kind {
        /// The entry.
        path: String,
        /// Its type flag.
        kind: u8,
    },
    /// Bytes follow the end mark.
    #[error("the archive goes on behind its end")]
    BehindEnd,
    /// The archive stops before its end mark.
    #[error("the archive ends early, after {0} bytes")]
    Truncated(u64),
}

#[derive(Debug)]
enum State {
    Header,
    Data { left: u64, padding: u64, crc32c: u32 },
    Padding(u64),
    End,
}

/// The scanner. Give it the archive's bytes in order, then call [`TarScanner::finish`].
#[derive(Debug)]
pub struct TarScanner {
    state: State,
    header: Box<[u8; TAR_BLOCK]>,
    filled: usize,
    zero_blocks: u8,
    position: u64,
}

impl Default for TarScanner {
    fn default() -> Self {
        Self::new()
    }
}

impl TarScanner {
    /// A scanner at the start of an archive.
    #[must_use]
    pub fn new() -> Self {
        Self { state: State::Header, header: Box::new([0; TAR_BLOCK]), filled: 0, zero_blocks: 0, position: 0 }
    }

    /// Bytes consumed so far.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Whether a header or the end mark comes next. It holds once [`Self::next`] has returned `None`.
    pub(crate) fn is_between_entries(&self) -> bool {
        matches!(self.state, State::Header) && self.filled == 0 && self.zero_blocks == 0
    }

    /// [`Self::is_between_entries`] can't turn true before so many more bytes, at least one, have passed.
    pub(crate) fn bytes_to_border(&self) -> u64 {
        match self.state {
            State::Header => (TAR_BLOCK - self.filled) as u64,
            State::Data { left, padding, .. } => left.saturating_add(padding).max(1),
            State::Padding(left) => left.max(1),
            State::End => u64::MAX,
        }
    }

    /// The numbers of the user and the group of the entry that [`Self::next`] has just returned.
    pub(crate) fn owner(&self) -> (u32, u32) {
        parse_owner(&self.header)
    }

    /// Takes from the front of `input` up to the next piece; `None` when the input is used up.
    ///
    /// # Errors
    /// [`TarError`]; the scanner is of no use afterwards.
    pub fn next<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<TarPiece<'a>>, TarError> {
        loop {
            match &mut self.state {
                State::Data { left: 0, padding, crc32c } => {
                    let crc32c = *crc32c;
                    self.state = State::Padding(*padding);
                    return Ok(Some(TarPiece::EndOfFile { crc32c }));
                }
                State::Padding(0) => self.state = State::Header,
                _ if input.is_empty() => return Ok(None),
                State::Data { left, crc32c, .. } => {
                    let data = take(input, *left);
                    *left -= data.len() as u64;
                    *crc32c = crc::append(*crc32c, data);
                    self.position += data.len() as u64;
                    return Ok(Some(TarPiece::Data(data)));
                }
                State::Padding(left) => {
                    let skipped = take(input, *left).len() as u64;
                    *left -= skipped;
                    self.position += skipped;
                }
                State::Header => {
                    if let Some(entry) = self.take_header(input)? {
                        return Ok(Some(TarPiece::Entry(entry)));
                    }
                }
                State::End => {
                    if input.iter().any(|byte| *byte != 0) {
                        return Err(TarError::BehindEnd);
                    }
                    self.position += input.len() as u64;
                    *input = &[];
                }
            }
        }
    }

    /// Checks that the archive came to its end mark of two zero blocks.
    pub fn finish(self) -> Result<(), TarError> {
        match self.state {
            State::End if self.position.is_multiple_of(TAR_BLOCK as u64) => Ok(()),
            _ => Err(TarError::Truncated(self.position)),
        }
    }

    fn take_header(&mut self, input: &mut &[u8]) -> Result<Option<TarEntry>, TarError> {
        let piece = take(input, (TAR_BLOCK - self.filled) as u64);
        if let Some(space) = self.header.get_mut(self.filled..self.filled + piece.len()) {
            space.copy_from_slice(piece);
        }
        self.filled += piece.len();
        self.position += piece.len() as u64;
        if self.filled < TAR_BLOCK {
            return Ok(None);
        }
        self.filled = 0;
        if self.header.iter().all(|byte| *byte == 0) {
            self.zero_blocks += 1;
            if self.zero_blocks == 2 {
                self.state = State::End;
            }
            return Ok(None);
        }
        if self.zero_blocks != 0 {
            return Err(TarError::BehindEnd);
        }
        let entry = parse_header(&self.header, self.position)?;
        if entry.path.is_empty() {
            // `./`, with which `tar -C folder -c .` begins.
            return Ok(None);
        }
        let padding = padding(entry.size);
        if entry.kind == TarKind::File {
            self.state = State::Data { left: entry.size, padding, crc32c: 0 };
        }
        Ok(Some(entry))
    }
}

/// Zeros between the end of a file of `size` bytes and the next header.
pub(crate) fn padding(size: u64) -> u64 {
    size.wrapping_neg() % TAR_BLOCK as u64
}

fn take<'a>(input: &mut &'a [u8], limit: u64) -> &'a [u8] {
    let length = usize::try_from(limit).unwrap_or(usize::MAX).min(input.len());
    let (taken, rest) = input.split_at(length);
    *input = rest;
    taken
}

#[cfg(test)]
pub(crate) mod tests;
