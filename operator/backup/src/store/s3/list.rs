//! One page of a listing, and what it says of each object.

use std::sync::atomic::Ordering;

use aws_sdk_s3::{
    operation::list_objects_v2::ListObjectsV2Output,
    types::{Object, ObjectStorageClass, OptionalObjectAttributes},
};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;

use super::S3;
use crate::store::{Listing, StoreError, StoredObject, backend::Page};

/// So many folders are checked for objects at a time.
const CONCURRENT: usize = 8;
/// A token that begins like this is pgherd's own, and has the last key of a page. No token of a store has a line break.
const AFTER_KEY: &str = "after\n";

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
        let (page, next) = self.send(listing, token, with_restores).await?;
        Ok((page.contents.into_iter().flatten().filter_map(describe).collect(), next))
    }

    /// One page, and the token of the next one. Some stores call a page truncated and give no token, so its last key then takes that place.
    async fn send(
        &self,
        listing: Listing<'_>,
        token: Option<String>,
        with_restores: bool,
    ) -> Result<(ListObjectsV2Output, Option<String>), StoreError> {
        let (after, token) = match token.as_deref() {
            Some(token) => token.strip_prefix(AFTER_KEY).map_or((None, Some(token)), |key| (Some(key), None)),
            None => (listing.after, None),
        };
        let request = self.client.list_objects_v2().bucket(&self.bucket.name).prefix(listing.prefix);
        let request = request
            .set_start_after(after.map(str::to_owned))
            .set_delimiter(listing.is_shallow.then(|| "/".to_owned()))
            .set_max_keys(listing.page_size.map(i32::from))
            .set_optional_object_attributes(with_restores.then(|| vec![OptionalObjectAttributes::RestoreStatus]))
            .set_continuation_token(token.map(str::to_owned));
        let page = request.send().await.map_err(|error| self.classify("LIST", listing.prefix, error))?;
        let next = page.next_continuation_token.clone().filter(|next| !next.is_empty() && Some(next.as_str()) != token);
        if next.is_some() || page.is_truncated != Some(true) {
            return Ok((page, next));
        }
        let keys = page.contents().iter().filter_map(Object::key).map(str::to_owned);
        let folders =
            page.common_prefixes().iter().filter_map(|folder| Some(format!("{}{}", folder.prefix()?, char::MAX)));
        match keys.chain(folders).max().filter(|last| Some(last.as_str()) > after) {
            Some(last) => Ok((page, Some(format!("{AFTER_KEY}{last}")))),
            None => Err(StoreError::listing_without_end(listing.prefix)),
        }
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
        let (mut listing, mut token) = (Listing { prefix: folder, page_size: Some(1), ..Listing::default() }, None);
        loop {
            let (page, next) = self.send(listing, token, false).await?;
            let is_whole = listing.page_size.take().is_none();
            if !page.contents().is_empty() || (is_whole && next.is_none()) {
                return Ok(!page.contents().is_empty());
            }
            token = if is_whole { next } else { None };
        }
    }

    async fn request_dirs(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let (mut names, mut token) = self.request_dirs_page(prefix, None).await?;
        while token.is_some() {
            let (more, next) = self.request_dirs_page(prefix, token).await?;
            names.extend(more);
            token = next;
        }
        Ok(names)
    }

    pub(super) async fn request_dirs_page(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> Result<Page<String>, StoreError> {
        let (page, next) = self.send(Listing { prefix, is_shallow: true, ..Listing::default() }, token, false).await?;
        let folders = page.common_prefixes().iter().filter_map(|folder| folder.prefix()?.strip_prefix(prefix));
        Ok((folders.map(|name| name.trim_end_matches('/').to_owned()).collect(), next))
    }
}

fn describe(object: Object) -> Option<StoredObject> {
    let is_archived =
        matches!(object.storage_class(), Some(ObjectStorageClass::Glacier | ObjectStorageClass::DeepArchive));
    let is_restored = object.restore_status().is_some_and(|status| status.restore_expiry_date().is_some());
    Some(StoredObject {
        size: u64::try_from(object.size().unwrap_or(0)).unwrap_or(0),
        modified: object.last_modified().and_then(|time| Timestamp::from_second(time.secs()).ok()),
        key: object.key?,
        etag: object.e_tag,
        is_cold: is_archived && !is_restored,
    })
}
