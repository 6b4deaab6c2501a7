//! What each kind of store must provide. A backend repeats a request for some seconds; [`super::retry`] adds the longer waits.

use std::{collections::BTreeMap, fmt::Debug, ops::Range, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use jiff::Timestamp;
use pgherd_core::backup::record::StoreConfig;

use super::{
    Listing, PutOutcome, StoreError, StoreSource, StoredObject, capabilities::Capabilities, classify::Request,
    throttle::Throttle,
};

/// An object's metadata. The names consist of lower-case letters, digits and hyphens.
pub(crate) type Notes = BTreeMap<String, String>;

/// One page of a listing, and the token of the next page if there is one.
pub(super) type Page<T = StoredObject> = (Vec<T>, Option<String>);

/// What the store says of an object without sending it.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) size: u64,
    pub(super) notes: Notes,
}

/// An answer whose bytes are still to come.
pub(super) struct Body {
    /// How many bytes the store announced.
    pub(super) length: Option<u64>,
    pub(super) notes: Notes,
    pub(super) pieces: BoxStream<'static, Result<Bytes, StoreSource>>,
}

#[async_trait]
pub(super) trait Backend: Debug + Send + Sync {
    /// The same backend, with two attempts within ten seconds for each request.
    fn with_short_timeouts(&self) -> Arc<dyn Backend>;

    fn credentials_expire_at(&self) -> Option<Timestamp>;

    /// Gets the token of a cloud identity, without a request to the store. A backend that needs none, or waits for it by itself, does nothing.
    async fn fetch_token(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// An upload writes its key twice, so the bucket must allow overwrites.
    fn overwrites_to_upload(&self) -> bool {
        false
    }

    /// Lists one key below the bucket's prefix, within ten seconds.
    async fn probe(&self) -> Result<(), StoreError>;

    /// The `Date` of an answer.
    async fn observe_time(&self) -> Result<Option<Timestamp>, StoreError>;

    async fn list_page(&self, listing: Listing<'_>, token: Option<String>) -> Result<Page, StoreError>;

    /// The names of the folders directly below `prefix` that hold an object, in any order.
    async fn list_dirs(&self, prefix: &str) -> Result<Vec<String>, StoreError>;

    /// One page of the same names. It may name empty folders too if that saves requests.
    async fn list_dirs_page(&self, prefix: &str, token: Option<String>) -> Result<Page<String>, StoreError>;

    /// `None` only if the bucket exists and the object does not.
    async fn head(&self, key: &str) -> Result<Option<Head>, StoreError>;

    /// Fails with [`StoreError::NoSuchObject`] only if the bucket exists and the object does not.
    async fn open(&self, key: &str, range: Option<Range<u64>>) -> Result<Body, StoreError>;

    async fn put(&self, key: &str, body: Bytes) -> Result<(), StoreError>;

    async fn put_if_absent(&self, key: &str, body: Bytes, notes: &Notes) -> Result<PutOutcome, StoreError>;

    /// An object that does not exist is no error.
    async fn delete(&self, key: &str) -> Result<(), StoreError>;

    async fn delete_all(&self, keys: &[String]) -> Result<(), StoreError>;

    /// Deletes an empty folder, in a store where folders are more than the beginnings of keys.
    async fn delete_folder(&self, prefix: &str) -> Result<(), StoreError>;

    async fn begin_upload(&self, key: &str) -> Result<Arc<dyn Upload>, StoreError>;

    /// The ids of the open uploads of exactly this key.
    async fn list_uploads(&self, key: &str) -> Result<Vec<String>, StoreError>;

    /// When this has succeeded, the upload is complete or can never be completed.
    async fn abort_upload(&self, key: &str, id: &str) -> Result<(), StoreError>;
}

/// One open multipart upload.
#[async_trait]
pub(super) trait Upload: Debug + Send + Sync {
    fn id(&self) -> &str;

    /// The store may forget it after some hours.
    fn can_expire(&self) -> bool;

    /// Asks the store by this upload's own id whether it is still open. This may need a permission that nothing else needs.
    async fn probe(&self) -> Result<bool, StoreError>;

    /// Parts are numbered from 1.
    async fn put_part(&self, number: u16, body: Bytes) -> Result<Part, StoreError>;

    /// `parts` is sorted.
    async fn complete(&self, parts: &[Part]) -> Result<(), StoreError>;

    /// Completes an upload that has no parts. Of this call and an abort, exactly one takes effect.
    async fn complete_with(&self, body: Bytes) -> Result<(), StoreError>;
}

/// What the store needs to hear of a part when the upload is completed.
#[derive(Clone, Debug)]
pub(super) struct Part {
    pub(super) number: u16,
    pub(super) id: String,
    pub(super) checksum: Option<String>,
}

/// What every backend knows of its bucket.
#[derive(Debug)]
pub(super) struct Bucket {
    pub(super) name: String,
    pub(super) endpoint: String,
    /// What every key of this store begins with, with a slash at its end; may be empty. Whoever may use the store may list below it.
    pub(super) prefix: String,
    pub(super) capabilities: Arc<Capabilities>,
    pub(super) throttle: Arc<Throttle>,
    credentials_origin: Option<String>,
}

impl Bucket {
    pub(super) fn of(config: &StoreConfig) -> Result<Self, StoreError> {
        validate_endpoint(&config.endpoint)?;
        if config.bucket.is_empty() || config.bucket.contains('/') {
            let advice = "give the name alone, without s3://, and what follows the name as the prefix";
            return Err(StoreError::Config(format!("\"{}\" is not a bucket name: {advice}", config.bucket)));
        }
        let prefix = config.prefix.trim_matches('/');
        Ok(Self {
            name: config.bucket.clone(),
            endpoint: config.endpoint.clone(),
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
            capabilities: Capabilities::of(&config.endpoint, &config.bucket),
            throttle: Arc::default(),
            credentials_origin: config.credentials_origin.clone(),
        })
    }

    pub(super) fn request<'a>(&'a self, verb: &'static str, key: &'a str) -> Request<'a> {
        let credentials_origin = self.credentials_origin.as_deref();
        Request { endpoint: &self.endpoint, bucket: &self.name, credentials_origin, verb, key }
    }
}

fn validate_endpoint(endpoint: &str) -> Result<(), StoreError> {
    let error = || StoreError::Config(format!("the endpoint \"{endpoint}\" is not http(s)://host[:port]"));
    let rest = endpoint.strip_prefix("https://").or_else(|| endpoint.strip_prefix("http://")).ok_or_else(error)?;
    let host = rest.trim_end_matches('/');
    let plain = !host.is_empty() && !host.contains(['/', '?', '#', '@', ' ']);
    if plain { Ok(()) } else { Err(error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_scheme_and_a_host() {
        for good in ["https://minio.minio.svc:9000", "http://127.0.0.1:9000/", "https://[::1]:9000"] {
            validate_endpoint(good).unwrap();
        }
        for bad in ["", "minio:9000", "s3://bucket", "https://", "https://user@host", "http://host/path"] {
            assert!(validate_endpoint(bad).is_err(), "{bad}");
        }
    }
}
