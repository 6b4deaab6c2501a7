//! One page of a listing, and what it says of each object.

use std::sync::atomic::Ordering;

use aws_sdk_s3::types::{Object, ObjectStorageClass, OptionalObjectAttributes};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;

use super::S3;
use crate::store::{Listing, StoreError, StoredObject, backend::Page};

/// So many folders are checked for objects at a time.
const CONCURRENT: usize = 8;

impl S3 {
    pub(super) async fn list_with_restores(
        &self,
        listing: Listing<'_>,
        token: Option<String>,
    ) -> Result<Page, StoreError> {
        // S3 says which objects were restored from Glacier only when it is asked. Other stores need not know that header, so it is
        // sent only to a bucket that has such objects.
        let has_cold = self.bucket.capabilities.has_cold_objects.load(Ordering::Relaxed);
        let page = self.request_page(listing, token.clone(), has_cold).await?;
        if has_cold || !page.0.iter().any(|object| object.is_cold) {
            return Ok(page);
        }
        self.bucket.capabilities.has_cold_objects.store(true, Ordering::Relaxed);
        self.request_page(listing, token, true).await
    }

    async fn request_page(
        &self,
        listing: Listing<'_>,
        token: Option<String>,
        with_restores: bool,
    ) -> Result<Page, StoreError> {
        let request = self.client.list_objects_v2().bucket(&self.bucket.name).prefix(listing.prefix);
        let request = request
            .set_start_after(listing.after.filter(|_| token.is_none()).map(str::to_owned))
            .set_delimiter(listing.is_shallow.then(|| "/".to_owned()))
            .set_optional_object_attributes(with_restores.then(|| vec![OptionalObjectAttributes::RestoreStatus]))
            .set_continuation_token(token);
        let page = request.send().await.map_err(|error| self.classify("LIST", listing.prefix, error))?;
        let objects = page.contents().iter().filter_map(describe).collect();
        Ok((objects, page.next_continuation_token))
    }

    /// SeaweedFS lists a folder for minutes after its last object was deleted, and sometimes for ever. Retention would take it for a
    /// running backup, and keep all WAL after it.
    pub(super) async fn list_used_folders(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let keep_if_used = |name: String| async move {
            match self.holds_object(&format!("{prefix}{name}/")).await {
                // A folder that these keys may not list is not known to be empty.
                Ok(true) | Err(StoreError::WrongCredentials { .. }) => Ok(Some(name)),
                Ok(false) => Ok(None),
                Err(error) => Err(error),
            }
        };
        let folders = stream::iter(self.request_dirs(prefix).await?);
        let checked: Vec<_> = folders.map(keep_if_used).buffered(CONCURRENT).try_collect().await?;
        Ok(checked.into_iter().flatten().collect())
    }

    /// One key usually shows that a folder is used. Only a whole listing proves that it is empty.
    async fn holds_object(&self, folder: &str) -> Result<bool, StoreError> {
        let request = self.client.list_objects_v2().bucket(&self.bucket.name).prefix(folder);
        let classify = |error| self.classify("LIST", folder, error);
        if !request.clone().max_keys(1).send().await.map_err(classify)?.contents().is_empty() {
            return Ok(true);
        }
        let mut pages = request.into_paginator().send();
        while let Some(page) = pages.next().await {
            if !page.map_err(classify)?.contents().is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn request_dirs(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let request = self.client.list_objects_v2().bucket(&self.bucket.name).prefix(prefix).delimiter("/");
        let mut pages = request.into_paginator().send();
        let mut names = Vec::new();
        while let Some(page) = pages.next().await {
            let page = page.map_err(|error| self.classify("LIST", prefix, error))?;
            let folders = page.common_prefixes().iter().filter_map(|folder| folder.prefix());
            names.extend(
                folders.filter_map(|folder| folder.strip_prefix(prefix)).map(|n| n.trim_end_matches('/').to_owned()),
            );
        }
        Ok(names)
    }
}

fn describe(object: &Object) -> Option<StoredObject> {
    let is_archived =
        matches!(object.storage_class(), Some(ObjectStorageClass::Glacier | ObjectStorageClass::DeepArchive));
    let is_restored = object.restore_status().is_some_and(|status| status.restore_expiry_date().is_some());
    Some(StoredObject {
        key: object.key()?.to_owned(),
        size: u64::try_from(object.size().unwrap_or(0)).unwrap_or(0),
        modified: object.last_modified().and_then(|time| Timestamp::from_second(time.secs()).ok()),
        etag: object.e_tag().map(str::to_owned),
        is_cold: is_archived && !is_restored,
    })
}
