//! One page of a listing, and what it says of each object.

use std::sync::atomic::Ordering;

use aws_sdk_s3::types::{Object, ObjectStorageClass, OptionalObjectAttributes};
use jiff::Timestamp;

use super::{ObjectStore, StoreError, StoredObject, classify::classify};

/// Which keys are listed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Listing<'a> {
    /// They begin with this text.
    pub prefix: &'a str,
    /// They sort after this text. A store may ignore it.
    pub after: Option<&'a str>,
    /// They have no further slash behind the prefix.
    pub is_shallow: bool,
}

impl ObjectStore {
    /// Up to 1,000 objects, and the token of the next page if there is one.
    pub async fn list_objects_page(
        &self,
        listing: Listing<'_>,
        token: Option<String>,
    ) -> Result<(Vec<StoredObject>, Option<String>), StoreError> {
        // S3 says which objects were restored from Glacier only when it is asked. Other stores need not know that header, so it is
        // sent only to a bucket that has such objects.
        let has_cold = self.habits.has_cold_objects.load(Ordering::Relaxed);
        let page = self.request_page(listing, token.clone(), has_cold).await?;
        if has_cold || !page.0.iter().any(|object| object.is_cold) {
            return Ok(page);
        }
        self.habits.has_cold_objects.store(true, Ordering::Relaxed);
        self.request_page(listing, token, true).await
    }

    async fn request_page(
        &self,
        listing: Listing<'_>,
        token: Option<String>,
        with_restores: bool,
    ) -> Result<(Vec<StoredObject>, Option<String>), StoreError> {
        let request = self.client.list_objects_v2().bucket(&self.bucket).prefix(listing.prefix);
        let request = request
            .set_start_after(listing.after.filter(|_| token.is_none()).map(str::to_owned))
            .set_delimiter(listing.is_shallow.then(|| "/".to_owned()))
            .set_optional_object_attributes(with_restores.then(|| vec![OptionalObjectAttributes::RestoreStatus]))
            .set_continuation_token(token.clone());
        let page = request.send().await.map_err(|error| classify(self.request("LIST", listing.prefix), error))?;
        let objects = page.contents().iter().filter_map(describe).collect();
        // A page that leads nowhere new is the last one.
        Ok((objects, page.next_continuation_token.filter(|next| !next.is_empty() && Some(next) != token.as_ref())))
    }

    /// Whether the store refuses to read the object until somebody restores it from an archive class. `None` when there is no such
    /// object. It reads one byte, because some stores serve the objects that they list as [cold](StoredObject::is_cold).
    pub async fn is_frozen(&self, key: &str) -> Result<Option<bool>, StoreError> {
        match self.get_range(key, 0, 1).await {
            // A store that ignores the range sends more than one byte, so it can read the object.
            Ok(_) | Err(StoreError::Damaged { .. }) => Ok(Some(false)),
            Err(error) if error.is_frozen() => Ok(Some(true)),
            Err(StoreError::NoSuchObject(_)) => Ok(None),
            Err(error) => self.confirm_refusal(key, error).await.map(|()| None),
        }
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
