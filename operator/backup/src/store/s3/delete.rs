//! Deleting objects: one, or as many as one request takes. Where the bucket keeps versions a deletion only hides an object, and says so.

use std::sync::atomic::Ordering;

use aws_sdk_s3::types::{Delete, DeletedObject, Error, ObjectIdentifier};
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;

use super::{S3, errors::status};
use crate::store::{StoreError, md5::sum_up_now};

/// One request deletes no more objects than this.
const BATCH: usize = 1000;

impl S3 {
    /// Deletes an object; one that is not there is fine.
    pub(super) async fn delete_one(&self, key: &str) -> Result<(), StoreError> {
        match self.client.delete_object().bucket(&self.bucket.name).key(key).send().await {
            Ok(answer) => {
                self.note_version(answer.delete_marker(), answer.version_id());
                Ok(())
            }
            Err(error) => match self.classify("DELETE", key, error) {
                StoreError::NoSuchObject(_) => Ok(()),
                error => Err(error),
            },
        }
    }

    /// Deletes objects, many by one request; those that are not there are fine. What the store does not delete so is deleted
    /// one by one.
    ///
    /// # Errors
    /// [`StoreError`] of the first that could not be deleted.
    pub(super) async fn delete_in_batches(&self, keys: &[String]) -> Result<(), StoreError> {
        for batch in keys.chunks(BATCH) {
            for key in self.delete_batch(batch).await? {
                self.delete_one(&key).await?;
            }
        }
        Ok(())
    }

    /// Gives the keys that are left.
    async fn delete_batch(&self, keys: &[String]) -> Result<Vec<String>, StoreError> {
        let [first, _, ..] = keys else { return Ok(keys.to_vec()) };
        let name = |key: &String| ObjectIdentifier::builder().key(key).build();
        let objects = keys.iter().map(name).collect::<Result<Vec<_>, _>>();
        let delete = objects.and_then(|objects| Delete::builder().set_objects(Some(objects)).build());
        let delete = delete.map_err(|error| StoreError::Config(error.to_string()))?;
        let request = self.client.delete_objects().bucket(&self.bucket.name).delete(delete);
        match request.customize().mutate_request(replace_checksum).send().await {
            // The answer is 200 whatever became of each object.
            Ok(answer) => {
                let marker = |object: &DeletedObject| object.delete_marker() == Some(true);
                if let Some(hidden) = answer.deleted().iter().find(|object| marker(object)) {
                    self.note_version(hidden.delete_marker(), hidden.delete_marker_version_id());
                }
                Ok(find_left(keys, answer.errors()))
            }
            // Not every store knows the request, or takes the checksum that this one has.
            Err(error) if matches!(status(&error), Some(400 | 405 | 411 | 501)) => Ok(keys.to_vec()),
            Err(error) => Err(self.classify("DELETE", first, error)),
        }
    }

    /// A marker of the version "null" took the object's place: versioning is suspended, and the object is gone.
    fn note_version(&self, is_marker: Option<bool>, marker: Option<&str>) {
        if is_marker == Some(true) && marker.is_some_and(|version| version != "null") {
            self.bucket.capabilities.keeps_versions.store(true, Ordering::Relaxed);
        }
    }
}

/// The SDK gives this request a CRC32, which OVH has refused. Every store takes an MD5.
fn replace_checksum(request: &mut HttpRequest) {
    if let Some(sum) = request.body().bytes().map(sum_up_now) {
        request.headers_mut().remove("x-amz-checksum-crc32");
        request.headers_mut().remove("x-amz-sdk-checksum-algorithm");
        request.headers_mut().insert("content-md5", sum);
    }
}

/// Of the keys those that the store complains about; all of them where it does not say which it means.
fn find_left(keys: &[String], errors: &[Error]) -> Vec<String> {
    let is_left = |key: &&String| errors.iter().any(|error| error.key() == Some(key.as_str()));
    let left: Vec<String> = keys.iter().filter(is_left).cloned().collect();
    if left.len() < errors.len() { keys.to_vec() } else { left }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_store_complains_about_is_left_and_nothing_else_is_ever_named() {
        let keys = ["a", "b", "c"].map(str::to_owned);
        let error = |key: Option<&str>| Error::builder().set_key(key.map(str::to_owned)).code("InternalError").build();
        assert_eq!(find_left(&keys, &[]), [""; 0]);
        assert_eq!(find_left(&keys, &[error(Some("b"))]), ["b"]);
        assert_eq!(find_left(&keys, &[error(Some("b")), error(None)]), keys);
        assert_eq!(find_left(&keys, &[error(Some("another"))]), keys);
    }
}
