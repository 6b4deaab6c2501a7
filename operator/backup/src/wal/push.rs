//! Brings WAL files into the archive, create-only: what is there already must be the same.

use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
};

use bytes::Bytes;
use pgherd_core::{
    backup::{
        record::{AGE_SUFFIX, ClusterLocation},
        windows::{Beside, TransferBudget, WalWindow},
    },
    postgres::lsn::Lsn,
};
use pgherd_encryption::keys::Keys;
use tokio::task::spawn_blocking;

use super::{
    WalError, WalName,
    body::{DIGEST_NOTE, encode, fits_digest, render_digest},
    history::{HISTORY_NOTE, parse_history, render_note},
    object::{Names, read_object},
    room::{Taken, UploadRoom},
    segment,
};
use crate::store::{ObjectStore, PutOutcome};

/// The beginning of a segment up to and with its position.
const HEAD_BYTES: usize = 16;

/// Whether a push wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushOutcome {
    /// The file is new in the archive.
    Pushed,
    /// The archive holds the same bytes already.
    AlreadyThere,
}

/// Where a file goes, and what counts as done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Into the archive. A file of this name that is there already must be the same.
    Archive,
    /// The same for segments that PostgreSQL may have recycled. One that the volume no longer has is done if the archive has it.
    Gaps,
    /// As [`Self::Gaps`], for WAL that ends at this position. The archive may have more of the last segment.
    Tail(Lsn),
    /// Under this prefix and not into the archive: it is a segment of a branch that was left.
    Divergent(String),
}

/// Uploads WAL files to one place, within a bound on memory.
#[derive(Clone, Debug)]
pub struct Uploader {
    /// The connection to the store of `location`.
    pub store: ObjectStore,
    /// It carries the system id that the files must have.
    pub location: ClusterLocation,
    /// Its bytes are the size of `room`.
    pub window: WalWindow,
    /// It is shared with the other uploaders of the process.
    pub room: UploadRoom,
}

/// Archives one file under its name, create-only. `location` carries the system id that the file must have.
///
/// # Errors
/// As [`Uploader::push`].
pub async fn push(
    store: &ObjectStore,
    location: &ClusterLocation,
    file: &Path,
    name: &str,
) -> Result<PushOutcome, WalError> {
    Uploader::alone(store, location).push(&Destination::Archive, file, name).await
}

/// A file that is ready for the store.
struct Packed {
    body: Bytes,
    /// An entry of the object's metadata.
    note: Option<(&'static str, String)>,
    _room: Taken,
}

impl Uploader {
    /// One with a room of its own, for a caller that uploads one file at a time.
    #[must_use]
    pub fn alone(store: &ObjectStore, location: &ClusterLocation) -> Self {
        let window = TransferBudget::default().wal(Beside::Server);
        Self { store: store.clone(), location: location.clone(), window, room: UploadRoom::default() }
    }

    /// How many files may be under way at the same time.
    #[must_use]
    pub fn width(&self) -> usize {
        self.window.files.min(self.room.pace.width())
    }

    /// Uploads one file, create-only. A segment takes three requests, and holds memory only during the second one.
    ///
    /// # Errors
    /// [`WalError`]; [`WalError::WalConflict`] when the store holds other bytes under this name.
    pub async fn push(&self, destination: &Destination, file: &Path, name: &str) -> Result<PushOutcome, WalError> {
        let names = match destination {
            Destination::Archive | Destination::Gaps | Destination::Tail(_) => Names::of(&self.location, name),
            Destination::Divergent(prefix) => {
                Names { plain: format!("{prefix}{name}.zst"), sealed: Some(format!("{prefix}{name}.zst{AGE_SUFFIX}")) }
            }
        };
        let end = if let Destination::Tail(end) = destination { Some(*end) } else { None };
        let (parsed, keys) = (WalName::parse(name)?, Keys::of(&self.location.store)?);
        let is_padded = matches!(destination, Destination::Tail(_) | Destination::Divergent(_));
        let pushed = Pushed { uploader: self, keys: &keys, names: &names, file, name, parsed, end, is_padded };
        let present = names.observe(&self.store).await?;
        if present.is_empty() {
            return pushed.create().await;
        }
        // PostgreSQL archives a file again when it did not hear of the success: the same bytes are fine.
        let may_be_recycled = matches!(destination, Destination::Gaps | Destination::Tail(_));
        match pushed.compare(&present).await {
            Err(WalError::File { .. }) if may_be_recycled && !file.exists() => {}
            // Its header shows that the file holds no WAL of this position.
            Err(WalError::Foreign { .. }) if may_be_recycled => {}
            compared => compared?,
        }
        Ok(PushOutcome::AlreadyThere)
    }

    /// Makes sure that the archive has no other bytes under this name. Writes nothing.
    pub(super) async fn validate_same(&self, file: &Path, name: &str) -> Result<(), WalError> {
        let (parsed, keys, names) =
            (WalName::parse(name)?, Keys::of(&self.location.store)?, Names::of(&self.location, name));
        let pushed =
            Pushed { uploader: self, keys: &keys, names: &names, file, name, parsed, end: None, is_padded: false };
        pushed.compare(&names.observe(&self.store).await?).await
    }
}

/// A file that bore its name until its last byte was read. Nothing keeps PostgreSQL from recycling a segment that is not marked as ready
/// (on a standby: any): a checkpoint gives it the name of a later one, whose WAL is then written over what is being read.
fn read_named(path: &Path) -> io::Result<Vec<u8>> {
    read_while_named(File::open(path)?, path)
}

fn read_while_named(mut file: File, path: &Path) -> io::Result<Vec<u8>> {
    let opened = file.metadata()?;
    let mut content = Vec::new();
    file.read_to_end(&mut content)?;
    let named = std::fs::metadata(path)?;
    // A second name outlasts the recycling. The later WAL is written from the first page on, so the head shows it.
    let mut head = vec![0; content.len().min(HEAD_BYTES)];
    file.read_exact_at(&mut head, 0)?;
    if (opened.dev(), opened.ino()) != (named.dev(), named.ino()) || !content.starts_with(&head) {
        return Err(io::Error::other("it was recycled while it was read"));
    }
    Ok(content)
}

/// A file on its way to the store.
struct Pushed<'a> {
    uploader: &'a Uploader,
    keys: &'a Keys,
    names: &'a Names,
    file: &'a Path,
    name: &'a str,
    parsed: WalName,
    /// The file holds no WAL from this position on.
    end: Option<Lsn>,
    /// A truncated segment is filled up with zeros. It is the last one of a branch, and what is left of it may have commits.
    is_padded: bool,
}

impl Pushed<'_> {
    async fn create(&self) -> Result<PushOutcome, WalError> {
        let (store, key) = (&self.uploader.store, self.names.preferred(self.keys).to_owned());
        let outcome = {
            let Packed { body, note, _room } = self.pack(&key).await?;
            let note = note.as_ref().map(|(name, value)| (*name, value.as_str()));
            self.uploader.room.pace.watch(Box::pin(store.put_if_absent_noted(&key, body, note))).await?
        };
        if outcome == PutOutcome::Created && self.names.sealed.is_none() {
            return Ok(PushOutcome::Pushed);
        }
        // Create-only holds for one name; who wrote under the other one meanwhile sees this one, as this one is seen here.
        let mut others = self.names.observe(store).await?;
        match outcome {
            PutOutcome::Created => others.retain(|found| *found != key),
            PutOutcome::Exists if !others.contains(&key) => return Err(WalError::WalConflict { key }),
            PutOutcome::Exists => {}
        }
        self.compare(&others).await?;
        Ok(if outcome == PutOutcome::Created { PushOutcome::Pushed } else { PushOutcome::AlreadyThere })
    }

    async fn pack(&self, key: &str) -> Result<Packed, WalError> {
        let (content, mut room) = self.read(1).await?;
        let (keys, is_sealed, parsed) = (self.keys.clone(), self.names.is_sealed(key), self.parsed);
        let (key, name) = (key.to_owned(), self.name.to_owned());
        let pack = move || {
            let note = match parsed {
                WalName::History(_) => Some((HISTORY_NOTE, render_note(&name, &content))),
                _ if is_sealed => Some((DIGEST_NOTE, render_digest(&content)?)),
                _ => None,
            };
            let body = encode(&key, &name, &content, keys.recipients())?;
            drop(content);
            room.shrink_to(body.len() as u64);
            Ok::<_, WalError>(Packed { body, note, _room: room })
        };
        spawn_blocking(pack).await?
    }

    /// Waits for room for so many copies of the file. Then reads it, and checks that it is what its name says.
    async fn read(&self, copies: u64) -> Result<(Vec<u8>, Taken), WalError> {
        let (Uploader { location, window, room, .. }, path) = (self.uploader, self.file.to_owned());
        let unreadable = |path: &Path, source| WalError::File { what: "reading", path: path.to_owned(), source };
        let bytes = tokio::fs::metadata(&path).await.map_err(|source| unreadable(&path, source))?.len();
        let room = room.take(bytes.saturating_mul(copies), window.bytes).await;
        let (keys, name, system_id) = (self.keys.clone(), self.name.to_owned(), location.system_id.clone());
        let (parsed, is_padded) = (self.parsed, self.is_padded);
        let read = move || {
            keys.validate_pair()?;
            let mut content = read_named(&path).map_err(|source| unreadable(&path, source))?;
            if is_padded {
                segment::pad(&mut content);
            }
            if let WalName::History(timeline) = parsed {
                parse_history(timeline, &content)
                    .map_err(|problem| WalError::Foreign { name: name.clone(), problem })?;
            }
            segment::validate_segment(&content, &name, parsed, &system_id)?;
            Ok::<_, WalError>((content, room))
        };
        spawn_blocking(read).await?
    }

    /// Every one of the objects must hold the same bytes as the file.
    async fn compare(&self, present: &[String]) -> Result<(), WalError> {
        for key in present {
            // The other copies are the object, and the file that is unpacked from it.
            let (content, mut room) = self.read(3).await?;
            room.shrink_to(content.len() as u64 * 3);
            if !self.is_same(key, &content).await? {
                return Err(WalError::WalConflict { key: key.clone() });
            }
        }
        Ok(())
    }

    async fn is_same(&self, key: &str, content: &[u8]) -> Result<bool, WalError> {
        let (store, written) = (&self.uploader.store, self.find_written(content));
        if self.names.is_sealed(key) {
            let digest = store.head_note(key, DIGEST_NOTE).await?;
            let same = digest.and_then(|digest| fits_digest(&digest, content));
            // A digest tells nothing about a part of the file.
            if let Some(same) = same.filter(|same| *same || written.is_none()) {
                return Ok(same);
            }
            if !self.keys.has_identity() {
                return Err(WalError::Unproven { key: key.to_owned() });
            }
        }
        let archived = read_object(store, self.keys, self.names, key, self.name).await?;
        Ok(archived
            .is_some_and(|archived| written.map_or(archived == content, |written| archived.starts_with(written))))
    }

    /// The part of a segment that was written, if the WAL ends within it.
    fn find_written<'c>(&self, content: &'c [u8]) -> Option<&'c [u8]> {
        let WalName::Segment { log, segment, .. } = self.parsed else { return None };
        let begin = Lsn((u64::from(log) << 32) + u64::from(segment) * content.len() as u64);
        let bytes = usize::try_from(self.end?.bytes_since(begin)).ok()?;
        content.get(..bytes).filter(|written| written.len() < content.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{store::fake::FakeStore, wal::segment_with};

    #[tokio::test]
    async fn every_upload_into_the_archive_compares_what_the_volume_has() {
        const NAME: &str = "000000010000000000000003";
        const BEGIN: u64 = 3 << 20;
        let (fake, dir) = (FakeStore::start(), tempfile::tempdir().unwrap());
        let location = ClusterLocation { system_id: "77".to_owned(), ..fake.location() };
        let (uploader, file) = (Uploader::alone(&fake.connect().await, &location), dir.path().join(NAME));
        std::fs::write(&file, segment_with(BEGIN, 0, &[32, 32])).unwrap();
        uploader.push(&Destination::Archive, &file, NAME).await.unwrap();
        // Its first record is the same, and ends 72 bytes into the segment.
        std::fs::write(&file, segment_with(BEGIN, 0, &[32, 48])).unwrap();
        for destination in [Destination::Archive, Destination::Gaps, Destination::Tail(Lsn(BEGIN + 120))] {
            let outcome = uploader.push(&destination, &file, NAME).await;
            assert!(matches!(outcome, Err(WalError::WalConflict { .. })), "{destination:?}: {outcome:?}");
        }
        let shorter = uploader.push(&Destination::Tail(Lsn(BEGIN + 72)), &file, NAME).await;
        assert_eq!(shorter.unwrap(), PushOutcome::AlreadyThere);
        std::fs::remove_file(&file).unwrap();
        assert_eq!(uploader.push(&Destination::Gaps, &file, NAME).await.unwrap(), PushOutcome::AlreadyThere);
    }

    #[test]
    fn a_segment_that_is_recycled_while_it_is_read_is_not_taken() {
        let dir = tempfile::tempdir().unwrap();
        let (path, later) = (dir.path().join("000000010000000000000003"), dir.path().join("000000010000000000000009"));
        std::fs::write(&path, "what it held").unwrap();
        assert_eq!(read_named(&path).unwrap(), b"what it held");
        let opened = File::open(&path).unwrap();
        std::fs::rename(&path, &later).unwrap();
        std::fs::write(&later, "what is later").unwrap();
        assert_eq!(read_while_named(opened, &path).unwrap_err().kind(), io::ErrorKind::NotFound);
        let opened = File::open(&later).unwrap();
        std::fs::write(&path, "another").unwrap();
        std::fs::rename(&path, &later).unwrap();
        assert!(read_while_named(opened, &later).unwrap_err().to_string().contains("recycled"));
    }
}
