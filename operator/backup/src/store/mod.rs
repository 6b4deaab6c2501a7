//! The object store: create-only writes, ranged reads, and multipart uploads that leave nothing behind. Each kind of store is a
//! [`Backend`], and nothing outside this folder knows which kind it uses.
//!
//! An absent object is only what the store itself called absent; every doubt is an error.

mod backend;
mod capabilities;
mod check;
mod classify;
mod cloud;
mod connector;
mod error;
#[cfg(test)]
pub(crate) mod fake;
mod list;
mod md5;
mod mounts;
mod multipart;
mod part_buffers;
mod range;
mod read;
mod retry;
mod s3;
mod secret_files;
mod throttle;
mod transfer;
mod trust;
mod write;

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use pgherd_core::backup::record::StoreConfig;
use tokio_util::sync::CancellationToken;

use backend::{Backend, Bucket};
pub use capabilities::CreateOnly;
pub use check::{Finding, Tried, check_store};
pub use error::{StoreError, StoreSource};
pub use list::Listing;
pub use multipart::MultipartUpload;
pub use part_buffers::{PartBuffer, PartBuffers};
pub(crate) use range::RangeReader;
pub use read::MAX_WHOLE_BYTES;
pub use retry::LONG_RETRY_BUDGET;
use retry::{FIRST_TOKEN_TIMEOUT, RetryBudget, USUAL_QUEUEING};

/// Whether a create-only write wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PutOutcome {
    /// The object is new.
    Created,
    /// An object of this name existed and was left alone.
    Exists,
}

/// What a listing says of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredObject {
    pub key: String,
    /// Bytes.
    pub size: u64,
    /// When it was written, by the store's clock.
    pub modified: Option<Timestamp>,
    /// Changes with the content.
    pub etag: Option<String>,
    /// It is in an archive class such as Glacier, and not known to be restored. [`ObjectStore::is_frozen`] tells for sure.
    pub is_cold: bool,
}

/// A connection to one bucket. Cheap to clone; keys are whole keys, with the configured prefix.
#[derive(Clone, Debug)]
pub struct ObjectStore {
    backend: Arc<dyn Backend>,
    bucket: Arc<Bucket>,
    /// None for requests that are made anew soon by whoever wanted them.
    retry_budget: Option<RetryBudget>,
    /// How long a request waits for its turn at a store that has asked to slow down. Then it goes nevertheless.
    queueing: Duration,
}

impl ObjectStore {
    /// Prepares a client; nothing is sent yet.
    ///
    /// # Errors
    /// [`StoreError::Config`] for an unusable endpoint or CA file, [`StoreError::CredentialsFile`] for unreadable
    /// credentials, [`StoreError::NoCredentials`] where none are configured and the pod has no identity of its own.
    pub async fn connect(config: &StoreConfig) -> Result<Self, StoreError> {
        let bucket = Arc::new(Bucket::of(config)?);
        let backend: Arc<dyn Backend> = match &config.cloud {
            None => Arc::new(s3::S3::connect(config, &bucket)?),
            Some(kind) => Arc::new(cloud::CloudStore::connect(config, kind, &bucket)?),
        };
        Ok(Self { backend, bucket, retry_budget: None, queueing: USUAL_QUEUEING })
    }

    /// The same store, which takes a request for failed when no answer has begun within ten seconds.
    #[must_use]
    pub fn with_short_timeouts(&self) -> Self {
        Self {
            backend: self.backend.with_short_timeouts(),
            retry_budget: None,
            queueing: Duration::ZERO,
            ..self.clone()
        }
    }

    /// The bucket's name.
    #[must_use]
    pub fn bucket(&self) -> &str {
        &self.bucket.name
    }

    /// Asks for one key below the prefix: the bucket exists and the credentials are good. Every Job begins with this, so it first
    /// waits up to a minute for the token of a cloud identity. The store has ten seconds.
    ///
    /// # Errors
    /// [`StoreError`] tells wrong credentials, a missing bucket, an unreachable store and a TLS failure apart.
    pub async fn probe(&self) -> Result<(), StoreError> {
        let retrying = self.with_retry_budget(FIRST_TOKEN_TIMEOUT, &CancellationToken::new());
        retrying.retry(|| self.backend.fetch_token()).await?;
        self.backend.probe().await
    }

    /// Now, by the store's clock, in whole seconds. No other clock is compared with the times of objects: a node whose own clock is
    /// ahead would take what is alive for dead, and delete it.
    ///
    /// # Errors
    /// [`StoreError`]; also when the store's answer has no `Date`: then the age of nothing is known.
    pub async fn observe_time(&self) -> Result<Timestamp, StoreError> {
        self.backend.observe_time().await?.ok_or_else(|| StoreError::Other {
            what: self.bucket.request("LIST", &self.bucket.prefix).what(),
            code: "NoDate".to_owned(),
            message: "the answer has no Date by which the age of objects could be told".to_owned(),
            passing: false,
        })
    }

    /// When the credentials stop working unless a person replaces them. Only a SAS token of Azure tells that.
    #[must_use]
    pub fn credentials_expire_at(&self) -> Option<Timestamp> {
        self.backend.credentials_expire_at()
    }

    /// An object's size in bytes; `None` only when the store said that there is none.
    pub async fn head(&self, key: &str) -> Result<Option<u64>, StoreError> {
        Ok(self.retry(|| self.backend.head(key)).await?.map(|head| head.size))
    }

    /// An entry of an object's metadata; `None` when there is no such entry, or no such object.
    pub async fn head_note(&self, key: &str, name: &str) -> Result<Option<String>, StoreError> {
        Ok(self.backend.head(key).await?.and_then(|mut head| head.notes.remove(name)))
    }
}
