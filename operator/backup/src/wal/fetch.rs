//! Reads WAL files from the archive, and puts them where PostgreSQL wants them.

use std::{
    fs::File,
    io::{self, Write},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use pgherd_core::{backup::record::ClusterLocation, postgres::timeline::TimelineHistory};
use pgherd_encryption::keys::Keys;
use tempfile::NamedTempFile;

use super::{
    WalError, WalName, cut_at_switch,
    history::read_history,
    object::{Names, open_object},
    prepared::Prepared,
    segment,
};
use crate::store::ObjectStore;

/// Begins the name of a file that is being fetched. One that is there at a start is from a fetch that was cut off.
pub const PARTIAL_PREFIX: &str = ".pgherd-fetch-";

/// Whether a fetch found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchOutcome {
    /// The file is in place and flushed.
    Fetched,
    /// The store said that there is no such object.
    Absent,
}

/// What `restore_command` asks for.
#[derive(Clone, Copy, Debug)]
pub struct Delivery<'a> {
    /// The file's name in the archive.
    pub name: &'a str,
    /// Where it appears, whole or not at all.
    pub dest: &'a Path,
    /// The history that is followed now, which may have changed since the segment was fetched ahead.
    pub history: Option<&'a TimelineHistory>,
}

impl Delivery<'_> {
    /// Places as much of the archive's file as is on the history.
    pub(super) async fn complete(self, content: Option<Vec<u8>>) -> Result<FetchOutcome, WalError> {
        let followed = match self.history {
            Some(history) => content.and_then(|content| cut_at_switch(content, self.name, history)),
            None => content,
        };
        let Some(followed) = followed else { return Ok(FetchOutcome::Absent) };
        place(followed, self.dest).await.map(|()| FetchOutcome::Fetched)
    }
}

/// Brings one file from the archive to `dest`, which appears whole and flushed or not at all.
///
/// # Errors
/// [`WalError`] for anything but a sure answer.
pub async fn fetch(
    store: &ObjectStore,
    location: &ClusterLocation,
    name: &str,
    dest: &Path,
) -> Result<FetchOutcome, WalError> {
    Delivery { name, dest, history: None }.complete(read(store, location, name).await?).await
}

/// As [`fetch`], for a recovery along `history`: a segment, or the part of one, that its timeline wrote after it was left is absent.
///
/// # Errors
/// [`WalError`] for anything but a sure answer.
pub async fn fetch_along(
    store: &ObjectStore,
    location: &ClusterLocation,
    history: &TimelineHistory,
    name: &str,
    dest: &Path,
) -> Result<FetchOutcome, WalError> {
    Delivery { name, dest, history: Some(history) }.complete(read(store, location, name).await?).await
}

/// One file of the archive, checked against its name and the system id; `None` only when the store said that there is none.
///
/// # Errors
/// [`WalError`] for anything but a sure answer.
pub async fn read(store: &ObjectStore, location: &ClusterLocation, name: &str) -> Result<Option<Vec<u8>>, WalError> {
    let Some(downloaded) = download(store, location, name).await? else { return Ok(None) };
    downloaded.unpack(location, name).await.map(Some)
}

/// A file of the archive on its way to PostgreSQL.
#[derive(Debug)]
pub(super) enum Downloaded {
    /// As the store has it. It is not checked yet.
    Object { key: String, body: Bytes },
    /// As PostgreSQL wrote it.
    File(Vec<u8>),
    /// The same, on the disk.
    Prepared(Prepared),
}

pub(super) async fn download(
    store: &ObjectStore,
    location: &ClusterLocation,
    name: &str,
) -> Result<Option<Downloaded>, WalError> {
    if let WalName::History(timeline) = WalName::parse(name)? {
        return Ok(read_history(store, location, timeline).await?.map(Downloaded::File));
    }
    let (keys, names) = (Keys::of(&location.store)?, Names::of(location, name));
    for key in names.in_order(&keys) {
        if let Some(body) = store.get(&key).await? {
            return Ok(Some(Downloaded::Object { key, body }));
        }
    }
    Ok(None)
}

impl Downloaded {
    /// Unpacks an object. The result moves to the file system of `folder` if it can, and stays in memory otherwise.
    pub(super) async fn prepare(
        self,
        location: &ClusterLocation,
        name: &str,
        folder: Option<PathBuf>,
    ) -> Result<Self, WalError> {
        if !matches!(self, Self::Object { .. }) {
            return Ok(self);
        }
        let content = self.unpack(location, name).await?;
        let Some(folder) = folder else { return Ok(Self::File(content)) };
        let write = move || match Prepared::write(&folder, &content) {
            Ok(prepared) => Self::Prepared(prepared),
            Err(error) => {
                tracing::debug!(%error, "a segment waits in memory instead of on the disk");
                Self::File(content)
            }
        };
        Ok(tokio::task::spawn_blocking(write).await?)
    }

    pub(super) fn count_bytes(&self) -> usize {
        match self {
            Self::Object { body, .. } => body.len(),
            Self::File(content) => content.len(),
            Self::Prepared(prepared) => prepared.bytes,
        }
    }

    /// The file, checked against its name and the system id.
    pub(super) async fn unpack(self, location: &ClusterLocation, name: &str) -> Result<Vec<u8>, WalError> {
        let (key, body) = match self {
            Self::Object { key, body } => (key, body),
            Self::File(content) => return Ok(content),
            Self::Prepared(prepared) => {
                let content = tokio::task::spawn_blocking(|| prepared.read()).await?;
                return content.map_err(|source| WalError::File { what: "reading", path: name.into(), source });
            }
        };
        let (keys, names) = (Keys::of(&location.store)?, Names::of(location, name));
        let content = open_object(&keys, &names, &key, name, body).await?;
        segment::validate_segment(&content, name, WalName::parse(name)?, &location.system_id)?;
        Ok(content)
    }
}

/// Writes a file that was read from the archive to `dest`, where it appears whole and flushed or not at all, and not
/// after this was given up.
pub async fn place(content: Vec<u8>, dest: &Path) -> Result<(), WalError> {
    let folder = dest.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")).to_owned();
    let failed = |source| WalError::File { what: "writing", path: dest.to_owned(), source };
    let beside = folder.clone();
    let written = tokio::task::spawn_blocking(move || write_beside(&beside, &content)).await?.map_err(failed)?;
    // Not in the task: whoever gave this up asks for another file under the same name, which this one must not replace.
    written.persist(dest).map_err(|error| failed(error.error))?;
    tokio::task::spawn_blocking(move || File::open(folder)?.sync_all()).await?.map_err(failed)
}

/// A file of its own in the folder, flushed; removed when dropped.
fn write_beside(folder: &Path, content: &[u8]) -> io::Result<NamedTempFile> {
    let mut file = tempfile::Builder::new().prefix(PARTIAL_PREFIX).tempfile_in(folder)?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    Ok(file)
}
