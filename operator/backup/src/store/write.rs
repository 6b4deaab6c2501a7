//! Writing objects whole, and deleting them.

use bytes::Bytes;

use super::{ObjectStore, PutOutcome, StoreError, backend::Notes};

/// versitygw answers so if its volume has room for an object's content, but not for the object's metadata or folder.
const MAY_MEAN_FULL: [&str; 2] = ["InternalError", "ExistingObjectIsDirectory"];
/// This is more than the metadata and the folders of one object need.
const ROOM_PROBE_BYTES: usize = 64 << 10;

impl ObjectStore {
    /// Writes an object, replacing any other.
    pub async fn put(&self, key: &str, body: Bytes) -> Result<(), StoreError> {
        self.retry(|| self.backend.put(key, body.clone())).await
    }

    /// As [`ObjectStore::put`], for a caller that must know whether the store is full. After an answer that leaves this open, it tries
    /// a larger object beside the key, and returns that error instead if it says so.
    pub(crate) async fn put_detecting_full(&self, key: &str, body: Bytes) -> Result<(), StoreError> {
        self.retry(|| async {
            let written = self.backend.put(key, body.clone()).await;
            if matches!(&written, Err(StoreError::Other { code, .. }) if MAY_MEAN_FULL.contains(&code.as_str())) {
                let probe = format!("{}pgherd-check-room", &key[..key.rfind('/').map_or(0, |slash| slash + 1)]);
                match self.backend.put(&probe, vec![0; ROOM_PROBE_BYTES].into()).await {
                    Ok(()) => self.backend.delete(&probe).await?,
                    Err(error) if error.is_full() => return Err(error),
                    Err(error) => tracing::warn!(%error, "it is unknown whether the store is full"),
                }
            }
            written
        })
        .await
    }

    /// Writes an object again that the caller has just written. So a bucket that forbids overwrites refuses a backup before its data is
    /// uploaded, and not at its last object. It sends no request to a store that uploads without an overwrite.
    pub(crate) async fn validate_overwrite(&self, key: &str, body: Bytes) -> Result<(), StoreError> {
        if self.backend.overwrites_to_upload() { self.put(key, body).await } else { Ok(()) }
    }

    /// Writes an object only if there is none of this name.
    ///
    /// A repeated attempt whose first answer was lost finds its own object: whoever must tell that apart compares.
    pub async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<PutOutcome, StoreError> {
        self.put_if_absent_noted(key, body, None).await
    }

    /// As [`ObjectStore::put_if_absent`], with an entry (name, value) of the object's metadata, which the store keeps beside it.
    pub async fn put_if_absent_noted(
        &self,
        key: &str,
        body: Bytes,
        note: Option<(&str, &str)>,
    ) -> Result<PutOutcome, StoreError> {
        let notes = note.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        self.put_if_absent_with_notes(key, body, &notes).await
    }

    pub(crate) async fn put_if_absent_with_notes(
        &self,
        key: &str,
        body: Bytes,
        notes: &Notes,
    ) -> Result<PutOutcome, StoreError> {
        self.retry(|| self.backend.put_if_absent(key, body.clone(), notes)).await
    }

    /// Deletes an object; one that is not there is fine.
    pub async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.backend.delete(key).await
    }

    /// Deletes objects, many at a time; those that are not there are fine.
    ///
    /// # Errors
    /// [`StoreError`] of the first that could not be deleted.
    pub async fn delete_all(&self, keys: &[String]) -> Result<(), StoreError> {
        self.backend.delete_all(keys).await
    }

    /// Deletes the folder `prefix` if it is empty. Most stores have no folders, and nothing to do.
    pub async fn delete_folder(&self, prefix: &str) -> Result<(), StoreError> {
        self.backend.delete_folder(prefix).await
    }
}
