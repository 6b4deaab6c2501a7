//! Finds out which frames an earlier attempt has written, and takes them out of the plan.
//!
//! The journal's word is enough for a frame that was flushed, if its files are long enough and were last changed before its last line.
//! Every other frame is read back, and must have the checksums of its line. A frame that fails is fetched again.

use std::{
    collections::VecDeque,
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use super::{
    RestoreError,
    journal::{JOURNAL_NAME, Journal, Line, Subject, WrittenFrame, read_lines},
    pieces::{Piece, list_pieces},
    plan::{ArchivePlan, RestorePlan},
    target::Target,
};
use crate::format::{crc, index::IndexEntry};

/// What an earlier attempt has left.
pub(super) struct Recalled {
    /// It has the frames that are kept.
    pub(super) journal: Journal,
    /// The decoded bytes of those frames.
    pub(super) bytes: u64,
}

/// Afterwards `plan` has only the frames that are still to be fetched.
pub(super) fn recall(target: &Target, subject: &Subject, plan: &mut RestorePlan) -> Result<Recalled, RestoreError> {
    let mut journal = Journal::begin(target.root(), subject, plan.bytes)?;
    // Without a journal that can be read, every frame is fetched again.
    let read =
        || File::open(target.root().join(JOURNAL_NAME)).into_iter().flat_map(|it| read_lines(it, subject.seed()));
    let changed_at = find_last_time(read());
    let mut archives = Vec::new();
    for archive in &mut plan.archives {
        archives.push(Remains::observe(target, archive, changed_at)?);
    }
    let mut bytes = 0;
    let mut judge = |frame: WrittenFrame, is_synced: bool| {
        let archive = archives.get_mut(frame.archive);
        let Some(decoded) = archive.map(|it| it.keep(target, &frame, is_synced)).transpose()?.flatten() else {
            return Ok(());
        };
        bytes += decoded;
        journal.append(frame, 0)
    };
    let (mut unsynced, mut judged) = (VecDeque::new(), 0);
    for line in read() {
        match line {
            Line::Frame(frame) => unsynced.push_back(frame),
            Line::Synced(count) => {
                while judged < count
                    && let Some(frame) = unsynced.pop_front()
                {
                    judge(frame, true)?;
                    judged += 1;
                }
            }
        }
    }
    unsynced.into_iter().try_for_each(|frame| judge(frame, false))?;
    archives.into_iter().for_each(Remains::shorten_plan);
    journal.replace_earlier(target)?;
    Ok(Recalled { journal, bytes })
}

/// A moment just before the journal's last frame. The time of the journal's file would not do, because any tool can change that.
fn find_last_time(lines: impl Iterator<Item = Line>) -> Option<SystemTime> {
    let seconds = lines.filter_map(|line| if let Line::Frame(frame) = line { frame.time } else { None }).last()?;
    // File systems take their times from a clock that is slightly behind.
    UNIX_EPOCH.checked_add(Duration::from_secs(seconds.saturating_sub(1)))
}

/// What the target has of one archive.
struct Remains<'a> {
    plan: &'a mut ArchivePlan,
    /// For each file, the bytes for which the journal can speak. That is none if the file has changed since.
    covered: Vec<u64>,
    /// For each frame, whether it is kept.
    is_kept: Vec<bool>,
}

impl<'a> Remains<'a> {
    fn observe(target: &Target, plan: &'a mut ArchivePlan, since: Option<SystemTime>) -> Result<Self, RestoreError> {
        let covered = plan.files.iter().map(|file| observe_file(target, file, since)).collect::<Result<_, _>>()?;
        Ok(Self { covered, is_kept: vec![false; plan.frames.len()], plan })
    }

    /// Keeps the frame if all of its pieces are there, and then gives its decoded bytes.
    fn keep(&mut self, target: &Target, line: &WrittenFrame, is_synced: bool) -> Result<Option<u64>, RestoreError> {
        let ArchivePlan { files, frames, written, .. } = &mut *self.plan;
        let found = frames.binary_search_by_key(&line.at, |frame| frame.tar_offset).ok();
        let Some(number) = found.filter(|number| !self.is_kept[*number]) else { return Ok(None) };
        let pieces: Vec<Piece<'_>> = list_pieces(files, frames[number]).collect();
        if pieces.len() != line.crc32c.len() {
            return Ok(None);
        }
        for (piece, crc32c) in pieces.iter().zip(&line.crc32c) {
            let is_safe = is_synced && piece.in_file.end <= self.covered[piece.number];
            if !is_safe && read_back(target, piece)? != Some(*crc32c) {
                return Ok(None);
            }
        }
        pieces.iter().zip(&line.crc32c).for_each(|(piece, crc32c)| written.add(piece, *crc32c));
        self.is_kept[number] = true;
        Ok(Some(frames[number].decoded.into()))
    }

    fn shorten_plan(self) {
        let mut is_kept = self.is_kept.into_iter();
        self.plan.frames.retain(|_| is_kept.next() != Some(true));
    }
}

/// How many bytes the file has, if it was last changed before `since`. It also cuts off what lies behind the file's end.
fn observe_file(target: &Target, file: &IndexEntry, since: Option<SystemTime>) -> Result<u64, RestoreError> {
    let path = target.locate(&file.path)?;
    let failed = |what, source| RestoreError::File { what, path: path.clone(), source };
    let found = match fs::metadata(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        found => found.map_err(|source| failed("looking at", source))?,
    };
    if found.len() > file.size {
        target.open(&file.path, file.mode)?.set_len(file.size).map_err(|source| failed("cutting", source))?;
    }
    let is_unchanged = found.modified().is_ok_and(|modified| Some(modified) < since);
    Ok(if is_unchanged { found.len() } else { 0 })
}

/// The checksum of what the target has in the place of the piece; none if that can't be read.
fn read_back(target: &Target, piece: &Piece<'_>) -> Result<Option<u32>, RestoreError> {
    let mut bytes = vec![0; piece.in_frame.len()];
    let file = File::open(target.locate(&piece.file.path)?);
    Ok(file.and_then(|file| file.read_exact_at(&mut bytes, piece.in_file.start)).ok().map(|()| crc::sum(&bytes)))
}
