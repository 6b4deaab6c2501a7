//! Writing objects whole, and deleting them.

use bytes::Bytes;

use super::{ObjectStore, PutOutcome, StoreError, backend::Notes};

impl ObjectStore {
    /// Writes an object, replacing any other.
    pub async fn put(&self, key: &str, body: Bytes) -> Result<(), StoreError> {
        self.retry(|| self.backend.put(key, body.clone())).await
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
