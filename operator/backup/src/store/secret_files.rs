//! The files of a mounted Secret. They are read for every request, so a rotated Secret needs no restart.

use std::{fs, io, path::PathBuf};

use pgherd_core::{backup::record::StoreConfig, text_file};

use super::{
    error::StoreError,
    mounts::{explain_no_folder, is_mounted, render_absolute},
};

/// A credentials file is missing or unreadable.
#[derive(Debug, thiserror::Error)]
#[error("reading {}", path.display())]
pub(super) struct CredentialsFileError {
    pub(super) path: PathBuf,
    /// The folder has no file at all.
    is_empty: bool,
    #[source]
    pub(super) source: io::Error,
}

impl From<CredentialsFileError> for StoreError {
    fn from(error: CredentialsFileError) -> Self {
        Self::CredentialsFile { path: error.path, is_empty: error.is_empty, source: error.source }
    }
}

impl CredentialsFileError {
    /// For an error that a library has wrapped, and only lends.
    pub(super) fn to_store_error(&self) -> StoreError {
        let source = io::Error::new(self.source.kind(), self.source.to_string());
        StoreError::CredentialsFile { path: self.path.clone(), is_empty: self.is_empty, source }
    }
}

/// A folder with a file for each key.
#[derive(Clone, Debug)]
pub(super) struct SecretFiles {
    folder: PathBuf,
    /// Where the files come from, for error messages.
    origin: Option<String>,
}

impl SecretFiles {
    pub(super) fn new(folder: PathBuf, origin: Option<String>) -> Self {
        Self { folder, origin }
    }

    pub(super) fn of(config: &StoreConfig) -> Self {
        Self::new(PathBuf::from(&config.credentials_dir), config.credentials_origin.clone())
    }

    /// The text of the first of these files that is there.
    pub(super) fn find(&self, names: &[&str]) -> Result<Option<String>, CredentialsFileError> {
        for name in names {
            let path = self.folder.join(name);
            // A line end is easily added by hand; it is never part of a key.
            let decode = |bytes: Vec<u8>| Ok(text_file::decode(&bytes).map_err(io::Error::other)?.trim().to_owned());
            match fs::read(&path).and_then(decode) {
                Ok(text) => return Ok(Some(text)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(source) => return Err(CredentialsFileError { path, is_empty: false, source }),
            }
        }
        Ok(None)
    }

    /// Names what was looked for and what is there. An absent Secret is mounted as an empty folder.
    pub(super) fn explain_missing(&self, names: &[&str], advice: &str) -> CredentialsFileError {
        let files = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut there: Vec<String> = files.map(|file| file.file_name().to_string_lossy().into_owned()).collect();
        // What a kubelet keeps beside the keys.
        there.retain(|name| !name.starts_with(".."));
        there.sort();
        let (origin, wanted) = (self.origin(), names.join(" or "));
        let message = match there.as_slice() {
            _ if !self.folder.exists() => explain_no_folder(&self.folder, "credentialsSecretRef"),
            [] => format!("{origin} is missing or empty: it needs the key {wanted}"),
            _ => format!("{origin} has no key {wanted}, only {}: {advice}", there.join(", ")),
        };
        let path = self.folder.join(names.first().copied().unwrap_or_default());
        CredentialsFileError {
            path,
            is_empty: there.is_empty(),
            source: io::Error::new(io::ErrorKind::NotFound, message),
        }
    }

    /// For a file whose text is unusable. `problem` follows the Secret's name, and must not quote the text.
    pub(super) fn refuse(&self, problem: &str) -> CredentialsFileError {
        let source = io::Error::new(io::ErrorKind::InvalidData, format!("{} {problem}", self.origin()));
        CredentialsFileError { path: self.folder.clone(), is_empty: false, source }
    }

    fn origin(&self) -> String {
        match &self.origin {
            Some(origin) => origin.clone(),
            None if is_mounted(&self.folder) => "the Secret of the store".to_owned(),
            None => format!("the folder {}", render_absolute(&self.folder)),
        }
    }
}
