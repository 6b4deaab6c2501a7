//! The object of a WAL file. It has one of two names, plain or encrypted, and readers know both.

use bytes::Bytes;
use pgherd_core::backup::record::ClusterLocation;
use pgherd_encryption::{age, keys::Keys};

use super::{WalError, WalName, body::decode};
use crate::store::{ObjectStore, StoreError};

/// The two names that one file can have in the archive.
pub(super) struct Names {
    pub(super) plain: String,
    /// None for a file that is never encrypted.
    pub(super) sealed: Option<String>,
}

impl Names {
    pub(super) fn of(location: &ClusterLocation, name: &str) -> Self {
        Self { plain: location.wal_key(name), sealed: location.sealed_wal_key(name) }
    }

    /// The one to write, or to look at first.
    pub(super) fn preferred(&self, keys: &Keys) -> &str {
        self.sealed.as_ref().filter(|_| keys.seals()).unwrap_or(&self.plain)
    }

    /// All of them, with the preferred one first.
    pub(super) fn in_order(&self, keys: &Keys) -> Vec<String> {
        let mut all: Vec<String> = self.sealed.iter().chain([&self.plain]).cloned().collect();
        all.sort_by_key(|key| key != self.preferred(keys));
        all
    }

    pub(super) fn is_sealed(&self, key: &str) -> bool {
        self.sealed.as_deref() == Some(key)
    }

    /// Which of them are in the store.
    pub(super) async fn observe(&self, store: &ObjectStore) -> Result<Vec<String>, StoreError> {
        // The one begins with the other: one request tells of both, and proves that the bucket is there.
        let present = store.list(&self.plain).await?.into_iter().map(|(key, _)| key);
        Ok(present.filter(|key| *key == self.plain || self.is_sealed(key)).collect())
    }
}

/// Whether the archive holds a file of this name, plain or encrypted.
///
/// # Errors
/// [`WalError`] for anything but a sure answer.
pub async fn is_archived(store: &ObjectStore, location: &ClusterLocation, name: &str) -> Result<bool, WalError> {
    WalName::parse(name)?;
    Ok(!Names::of(location, name).observe(store).await?.is_empty())
}

/// The file that an object holds; `None` when the store said that there is none.
pub(super) async fn read_object(
    store: &ObjectStore,
    keys: &Keys,
    names: &Names,
    key: &str,
    name: &str,
) -> Result<Option<Vec<u8>>, WalError> {
    let Some(body) = store.get(key).await? else { return Ok(None) };
    open_object(keys, names, key, name, body).await.map(Some)
}

/// Decrypts and decompresses the bytes of an object.
pub(super) async fn open_object(
    keys: &Keys,
    names: &Names,
    key: &str,
    name: &str,
    body: Bytes,
) -> Result<Vec<u8>, WalError> {
    let identities = match names.is_sealed(key) {
        true => Some(keys.identities(&format!("the object {key}"), &[])?),
        false => None,
    };
    let (key, name) = (key.to_owned(), name.to_owned());
    let finish = move || {
        let body = match identities {
            Some(identities) => {
                age::open(identities.all(), body.into()).map_err(|error| identities.explain(&key, &[], error))?
            }
            None => body.into(),
        };
        decode(&key, &name, body)
    };
    tokio::task::spawn_blocking(finish).await?
}
