//! Reads and writes the JSON records on a volume. What a damaged record means is up to its reader, so reading tells the cases apart.

use std::{fs, io, path::Path};

use serde::{Serialize, de::DeserializeOwned};

use super::VolumeError;
use crate::volume::local_state::write_durably;

/// What was found at the place of a record.
#[derive(Debug)]
pub enum Stored<T> {
    Found(T),
    Absent,
    /// The file holds something else, and will do so at the next attempt too.
    Damaged(VolumeError),
    /// The file system has failed, which says nothing about the record.
    Unreadable(VolumeError),
}

impl<T: DeserializeOwned> Stored<T> {
    #[must_use]
    pub fn read(path: &Path) -> Self {
        let failed = VolumeError::file("read", path);
        match fs::read(path).map(|text| serde_json::from_slice(&text)) {
            Ok(Ok(record)) => Self::Found(record),
            Ok(Err(error)) => Self::Damaged(failed(error.into())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::Absent,
            Err(error) => Self::Unreadable(failed(error)),
        }
    }

    /// None only if the record is known to be absent.
    pub fn into_result(self) -> Result<Option<T>, VolumeError> {
        match self {
            Self::Found(record) => Ok(Some(record)),
            Self::Absent => Ok(None),
            Self::Damaged(error) | Self::Unreadable(error) => Err(error),
        }
    }

    /// For a reader that is safe without the record, whatever the reason.
    #[must_use]
    pub fn found(self) -> Option<T> {
        self.into_result().ok().flatten()
    }
}

/// Replaces a record in one step. It is on disk when this returns.
pub fn write_record(path: &Path, record: &impl Serialize) -> Result<(), VolumeError> {
    let written = serde_json::to_vec(record).map_err(io::Error::from).and_then(|text| write_durably(path, &text));
    written.map_err(VolumeError::file("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_absent_a_damaged_and_an_unreadable_record_are_told_apart() {
        let volume = tempfile::tempdir().unwrap();
        let path = volume.path().join("record.json");
        assert!(matches!(Stored::<u32>::read(&path), Stored::Absent));
        write_record(&path, &7).unwrap();
        assert!(matches!(Stored::<u32>::read(&path), Stored::Found(7)));
        fs::write(&path, "").unwrap();
        assert!(matches!(Stored::<u32>::read(&path), Stored::Damaged(_)));
        assert!(matches!(Stored::<u32>::read(volume.path()), Stored::Unreadable(_)));
    }
}
