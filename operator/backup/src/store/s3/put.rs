//! Writing objects whole, each with its MD5: buckets that lock what comes in ask for a checksum, and this is the one that every store knows
//! (Backblaze B2 refuses `x-amz-checksum-…`).

use std::collections::HashMap;

use aws_sdk_s3::{operation::put_object::builders::PutObjectFluentBuilder, primitives::ByteStream};
use bytes::Bytes;

use super::S3;
use crate::store::{StoreError, backend::Notes, md5::sum_up};

/// What an object is to be.
#[derive(Debug)]
pub(super) struct Payload {
    body: Bytes,
    /// As `Content-MD5` has it.
    sum: String,
    metadata: Option<HashMap<String, String>>,
}

impl Payload {
    pub(super) async fn new(body: Bytes, notes: &Notes) -> Self {
        let metadata = (!notes.is_empty()).then(|| notes.clone().into_iter().collect());
        Self { sum: sum_up(&body).await, body, metadata }
    }
}

impl S3 {
    /// Gives the ETag.
    pub(super) async fn put_once(&self, key: &str, payload: &Payload) -> Result<String, StoreError> {
        let answer = self.build_put(key, payload).send().await;
        require_etag(key, answer.map_err(|error| self.classify("PUT", key, error))?.e_tag())
    }

    pub(super) fn build_put(&self, key: &str, payload: &Payload) -> PutObjectFluentBuilder {
        let request = self.client.put_object().bucket(&self.bucket.name).key(key).content_md5(&payload.sum);
        request.set_metadata(payload.metadata.clone()).body(ByteStream::from(payload.body.clone()))
    }
}

/// What stands between here and the store can say 200 as well, but only a store that has the object names its ETag.
pub(super) fn require_etag(key: &str, etag: Option<&str>) -> Result<String, StoreError> {
    let problem = || "its write was answered without an ETag".to_owned();
    etag.map(str::to_owned).ok_or_else(|| StoreError::Damaged { key: key.to_owned(), problem: problem() })
}
