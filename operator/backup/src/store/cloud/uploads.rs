//! Uploads that another process can find and abort, as those of S3. The crate lists no uploads, and Azure can't abort one.
//!
//! So an upload begins with a *placeholder*: an empty object under the final key, with the upload's id as a note. Reads and listings
//! hide it. An abort rewrites the placeholder, and [`Upload::complete_with`] replaces it, each on the condition that it is unchanged.
//! The store lets only one of the two happen, which is the fence of a dead backup.

use async_trait::async_trait;
use bytes::Bytes;
use object_store::{PutMode, UpdateVersion, multipart::PartId};
use uuid::Uuid;

use super::{CloudStore, failure::find_status, parse_key, read_notes};
use crate::store::{
    StoreError,
    backend::{Backend, Notes, Part, Upload},
};

/// The note of a placeholder that has the upload's id.
pub(super) const UPLOAD_NOTE: &str = "pgherd-upload";
/// The note of a placeholder whose upload is being aborted.
const ABORTED_NOTE: &str = "pgherd-aborted";
/// An abort reads the placeholder again if another process changed it meanwhile, up to this many times.
const ABORT_ATTEMPTS: usize = 5;

pub(super) struct Placeholder {
    pub(super) id: String,
    is_aborted: bool,
    version: UpdateVersion,
}

#[derive(Debug)]
pub(super) struct CloudUpload {
    store: CloudStore,
    key: String,
    id: String,
    /// The version of the placeholder.
    version: UpdateVersion,
}

impl CloudStore {
    pub(super) async fn open_upload(&self, key: &str) -> Result<CloudUpload, StoreError> {
        let id = self.usual.client.create_multipart(&parse_key(key)?).await;
        let id = id.map_err(|error| self.classify("BEGIN UPLOAD", key, error))?;
        // The uploads of Azure have no ids of their own.
        let id = if id.is_empty() { Uuid::new_v4().simple().to_string() } else { id };
        let notes = Notes::from([(UPLOAD_NOTE.to_owned(), id.clone())]);
        let version = match self.write(key, Bytes::new(), &notes, PutMode::Create).await? {
            Some(version) => version,
            None => match self.find_placeholder(key).await? {
                // The answer to the first attempt was lost.
                Some(found) if found.id == id && !found.is_aborted => found.version,
                _ => {
                    self.discard_parts(key, &id).await?;
                    let problem = "its upload can't begin, because the name is taken".to_owned();
                    return Err(StoreError::Damaged { key: key.to_owned(), problem });
                }
            },
        };
        Ok(CloudUpload { store: self.clone(), key: key.to_owned(), id, version })
    }

    pub(super) async fn find_placeholder(&self, key: &str) -> Result<Option<Placeholder>, StoreError> {
        let Some(found) = self.head_any(key).await?.filter(|found| found.meta.size == 0) else { return Ok(None) };
        let mut notes = read_notes(&found.attributes);
        let version = UpdateVersion { e_tag: found.meta.e_tag, version: found.meta.version };
        let is_aborted = notes.contains_key(ABORTED_NOTE);
        Ok(notes.remove(UPLOAD_NOTE).map(|id| Placeholder { id, is_aborted, version }))
    }

    pub(super) async fn remove_upload(&self, key: &str, id: &str) -> Result<(), StoreError> {
        let notes = Notes::from([(UPLOAD_NOTE, id), (ABORTED_NOTE, "true")].map(|(a, b)| (a.to_owned(), b.to_owned())));
        for _ in 0..ABORT_ATTEMPTS {
            let Some(found) = self.find_placeholder(key).await?.filter(|found| found.id == id) else {
                return self.discard_parts(key, id).await;
            };
            // Azure also discards the blocks of a blob that is written whole.
            if found.is_aborted
                || self.write(key, Bytes::new(), &notes, PutMode::Update(found.version)).await?.is_some()
            {
                // The placeholder goes last, because nothing else leads to the parts.
                self.discard_parts(key, id).await?;
                return self.delete(key).await;
            }
        }
        let problem = "the store refuses every conditional write that would abort its upload".to_owned();
        Err(StoreError::Damaged { key: key.to_owned(), problem })
    }

    async fn discard_parts(&self, key: &str, id: &str) -> Result<(), StoreError> {
        match self.usual.client.abort_multipart(&parse_key(key)?, &id.to_owned()).await {
            Err(error) if find_status(&error) != Some(404) => Err(self.classify("ABORT UPLOAD", key, error)),
            _ => Ok(()),
        }
    }
}

#[async_trait]
impl Upload for CloudUpload {
    fn id(&self) -> &str {
        &self.id
    }

    fn can_expire(&self) -> bool {
        false
    }

    async fn probe(&self) -> Result<bool, StoreError> {
        let found = self.store.find_placeholder(&self.key).await?;
        Ok(found.is_some_and(|found| found.id == self.id && !found.is_aborted))
    }

    async fn put_part(&self, number: u16, body: Bytes) -> Result<Part, StoreError> {
        let Self { store, key, id, .. } = self;
        let part = store.usual.client.put_part(&parse_key(key)?, id, usize::from(number - 1), body.into()).await;
        let part = part.map_err(|error| store.classify("UPLOAD PART", key, error))?;
        Ok(Part { number, id: part.content_id, checksum: None })
    }

    async fn complete(&self, parts: &[Part]) -> Result<(), StoreError> {
        let Self { store, key, id, .. } = self;
        let parts = parts.iter().map(|part| PartId { content_id: part.id.clone() }).collect();
        let completed = store.usual.client.complete_multipart(&parse_key(key)?, id, parts).await;
        completed.map(drop).map_err(|error| store.classify("COMPLETE UPLOAD", key, error))
    }

    async fn complete_with(&self, body: Bytes) -> Result<(), StoreError> {
        let Self { store, key, id, version } = self;
        store.discard_parts(key, id).await?;
        let written = store.write(key, body, &Notes::new(), PutMode::Update(version.clone())).await?;
        written.map(drop).ok_or_else(|| StoreError::Aborted(key.clone()))
    }
}
