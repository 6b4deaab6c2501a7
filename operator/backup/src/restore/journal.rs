//! `.pgherd-journal` in a target: which frames were written, with the checksums of their pieces. A later attempt does not fetch those
//! again. [`super::recall`] reads it, and `docs/developers/store-protocol.md` has its format.
//!
//! A frame's line is appended right after its files were written, so a kill loses nothing but the frames under way. The line may reach
//! the disk before those files do. Only a later line [`Line::Synced`] says that they are safe from a power cut too.

use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Write},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant, UNIX_EPOCH},
};

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::{RestoreError, target::Target};
use crate::format::crc;

/// The journal's name in the target.
pub const JOURNAL_NAME: &str = ".pgherd-journal";
/// The files are flushed after this time, or after this part of the backup, but not for fewer than this many bytes.
const SYNC_EVERY: Duration = Duration::from_secs(30);
const SYNC_PART: u64 = 16;
const SYNC_BYTES: u64 = 16 << 20;

/// What is restored into a target. An attempt continues only the restore of the same subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Subject {
    pub(super) backup_id: String,
    pub(super) manifest_sha256: String,
    /// The place of each tablespace by its OID; none for a place in the data directory.
    pub(super) tablespaces: Vec<(String, Option<PathBuf>)>,
}

impl Subject {
    /// Every checksum of a line begins with this one, so no line counts for another backup.
    pub(super) fn seed(&self) -> u32 {
        crc::sum(self.manifest_sha256.as_bytes())
    }
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Line {
    Frame(WrittenFrame),
    /// The files of so many frames, counted from the journal's beginning, are on disk.
    Synced(u64),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct WrittenFrame {
    /// The archive's number in the backup.
    pub(super) archive: usize,
    /// Where the frame begins in the tar archive.
    pub(super) at: u64,
    /// The checksum of each of its pieces.
    pub(super) crc32c: Vec<u32>,
    /// When the line was written, in seconds since 1970. A stored line can lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) time: Option<u64>,
}

impl Line {
    fn render(&self, seed: u32) -> io::Result<String> {
        let json = serde_json::to_string(self)?;
        Ok(format!("{:08x} {json}\n", crc::append(seed, json.as_bytes())))
    }

    fn parse(text: &str, seed: u32) -> Option<Self> {
        let (sum, json) = text.split_once(' ')?;
        let is_whole = u32::from_str_radix(sum, 16).ok()? == crc::append(seed, json.as_bytes());
        serde_json::from_str(json).ok().filter(|_| is_whole)
    }
}

/// The lines of a journal up to the first one that is torn or can't be read.
pub(super) fn read_lines(journal: File, seed: u32) -> impl Iterator<Item = Line> {
    BufReader::new(journal).lines().map_while(move |text| Line::parse(&text.ok()?, seed))
}

/// A journal that is being written, by several threads.
#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    seed: u32,
    sync_bytes: u64,
    state: Mutex<State>,
    due: Notify,
}

#[derive(Debug)]
struct State {
    file: File,
    frames: u64,
    /// When the last flush began, and how many bytes were written since.
    synced_at: Instant,
    unsynced_bytes: u64,
}

impl Journal {
    /// Begins an empty journal for a backup of `bytes`. An earlier one stays until [`Self::replace_earlier`].
    pub(super) fn begin(root: &Path, subject: &Subject, bytes: u64) -> Result<Self, RestoreError> {
        let path = root.join(format!("{JOURNAL_NAME}.new"));
        let file = File::create(&path).map_err(failed(&path))?;
        let state = Mutex::new(State { file, frames: 0, synced_at: Instant::now(), unsynced_bytes: 0 });
        let sync_bytes = (bytes / SYNC_PART).max(SYNC_BYTES);
        Ok(Self { path, seed: subject.seed(), sync_bytes, state, due: Notify::new() })
    }

    /// From now on this is the target's journal. What it has taken over is flushed first, so no later attempt has to read that again.
    pub(super) fn replace_earlier(&mut self, target: &Target) -> Result<(), RestoreError> {
        if self.lock().frames > 0 {
            self.sync(target)?;
        }
        let path = self.path.with_file_name(JOURNAL_NAME);
        let put_in_place = || {
            self.lock().file.sync_all()?;
            fs::rename(&self.path, &path)?;
            // The earlier journal must not come back, because it may name frames that were found to be lost.
            File::open(target.root())?.sync_all()
        };
        put_in_place().map_err(failed(&path))?;
        self.path = path;
        Ok(())
    }

    /// Notes a frame, for which `bytes` were just written.
    pub(super) fn append(&self, frame: WrittenFrame, bytes: u64) -> Result<(), RestoreError> {
        let mut state = self.lock();
        let time = UNIX_EPOCH.elapsed().ok().map(|since| since.as_secs());
        self.write(&mut state, &Line::Frame(WrittenFrame { time, ..frame }))?;
        state.frames += 1;
        state.unsynced_bytes += bytes;
        if state.unsynced_bytes >= self.sync_bytes || state.synced_at.elapsed() >= SYNC_EVERY {
            (state.synced_at, state.unsynced_bytes) = (Instant::now(), 0);
            self.due.notify_one();
        }
        Ok(())
    }

    /// Returns when it is time for [`Self::sync`].
    pub(super) async fn await_due(&self) {
        self.due.notified().await;
    }

    /// Flushes the target's files, and notes that. Others go on writing meanwhile.
    pub(super) fn sync(&self, target: &Target) -> Result<(), RestoreError> {
        let frames = self.lock().frames;
        target.sync()?;
        self.write(&mut self.lock(), &Line::Synced(frames))
    }

    fn write(&self, state: &mut State, line: &Line) -> Result<(), RestoreError> {
        line.render(self.seed).and_then(|text| state.file.write_all(text.as_bytes())).map_err(failed(&self.path))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> RestoreError {
    move |source| RestoreError::File { what: "writing", path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_keeps_its_form_and_counts_only_whole_and_for_its_own_backup() {
        let line = Line::Frame(WrittenFrame { archive: 0, at: 512, crc32c: vec![1, 2], time: None });
        let text = line.render(7).unwrap();
        assert_eq!(&text[8..], " {\"frame\":{\"archive\":0,\"at\":512,\"crc32c\":[1,2]}}\n");
        assert_eq!(&Line::Synced(3).render(7).unwrap()[8..], " {\"synced\":3}\n");
        let text = text.trim_end();
        assert_eq!(Line::parse(text, 7), Some(line));
        assert_eq!((Line::parse(text, 8), Line::parse(&text.replace("512", "513"), 7)), (None, None));
        assert!((0..text.len()).all(|length| Line::parse(&text[..length], 7).is_none()));
    }
}
