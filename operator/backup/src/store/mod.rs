//! The object store: S3 with create-only writes, ranged reads, and multipart uploads that leave nothing behind.
//!
//! An absent object is only what the store itself called absent; every doubt is an error.

mod check;
mod classify;
mod client;
mod connector;
mod create_only;
mod credentials;
mod delete;
mod error;
#[cfg(test)]
pub(crate) mod fake;
mod habits;
mod identity;
mod list;
mod multipart;
mod part_buffers;
mod pod;
mod put;
mod read;
mod retry;
mod time;
mod trust;

use std::{fmt::Debug, sync::Arc};

use aws_sdk_s3::{
    Client,
    error::{ProvideErrorMetadata, SdkError},
};
use jiff::Timestamp;
use pgherd_core::backup::record::StoreConfig;

pub use check::{Finding, Tried, check_store};
use classify::{Request, classify, status};
pub use create_only::CreateOnly;
pub use error::{StoreError, StoreSource};
use habits::Habits;
pub use habits::OLD_VERSIONS;
pub use list::Listing;
pub use multipart::MultipartUpload;
pub use part_buffers::{PartBuffer, PartBuffers};
pub use read::MAX_WHOLE_BYTES;
pub use retry::LONG_PATIENCE;
use retry::Patience;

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
    /// It is in Glacier or Deep Archive, and not known to be restored. [`ObjectStore::is_frozen`] tells for sure.
    pub is_cold: bool,
}

/// A connection to one bucket. Cheap to clone; keys are whole keys, with the configured prefix.
#[derive(Clone, Debug)]
pub struct ObjectStore {
    client: Client,
    bucket: String,
    endpoint: String,
    credentials_origin: Option<Arc<str>>,
    /// What every key of this store begins with, with a slash at its end; may be empty. Whoever may use the store may list below it.
    prefix: String,
    habits: Arc<Habits>,
    /// What is sent is encrypted and authenticated on its way.
    is_tls: bool,
    /// None for requests that are made anew soon by whoever wanted them.
    patience: Option<Patience>,
}

impl ObjectStore {
    /// Prepares a client; nothing is sent yet.
    ///
    /// # Errors
    /// [`StoreError::Config`] for an unusable endpoint or CA file, [`StoreError::CredentialsFile`] for unreadable
    /// credentials, [`StoreError::NoCredentials`] where none are configured and the pod has no identity of its own.
    pub async fn connect(config: &StoreConfig) -> Result<Self, StoreError> {
        let prefix = config.prefix.trim_matches('/');
        Ok(Self {
            client: client::build_client(config)?,
            bucket: config.bucket.clone(),
            endpoint: config.endpoint.clone(),
            credentials_origin: config.credentials_origin.as_deref().map(Arc::from),
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
            habits: Habits::of(&config.endpoint, &config.bucket),
            is_tls: config.endpoint.starts_with("https://"),
            patience: None,
        })
    }

    /// The same store, which takes a request for failed when no answer has begun within ten seconds.
    #[must_use]
    pub fn with_short_patience(&self) -> Self {
        let config = self.client.config().to_builder();
        let client = Client::from_conf(client::shorten_patience(config).build());
        Self { client, patience: None, ..self.clone() }
    }

    /// The bucket's name.
    #[must_use]
    pub fn bucket(&self) -> &str {
        &self.bucket
    }

    /// Asks for one key below the prefix: the bucket exists and the credentials are good. Answers within ten seconds.
    ///
    /// # Errors
    /// [`StoreError`] tells wrong credentials, a missing bucket, an unreachable store and a TLS failure apart.
    pub async fn probe(&self) -> Result<(), StoreError> {
        self.probe_below(&self.prefix).await
    }

    async fn probe_below(&self, prefix: &str) -> Result<(), StoreError> {
        let request = self.client.list_objects_v2().bucket(&self.bucket).prefix(prefix).max_keys(1).customize();
        let answer = request.config_override(client::shorten_patience(aws_sdk_s3::Config::builder())).send().await;
        answer.map(|_| ()).map_err(|error| classify(self.request("LIST", prefix), error))
    }

    /// An object's size in bytes; `None` only when the store said that there is none.
    pub async fn head(&self, key: &str) -> Result<Option<u64>, StoreError> {
        self.retry(|| self.head_once(key)).await
    }

    async fn head_once(&self, key: &str) -> Result<Option<u64>, StoreError> {
        match self.client.head_object().bucket(&self.bucket).key(key).send().await {
            Ok(answer) => Ok(Some(u64::try_from(answer.content_length().unwrap_or(0)).unwrap_or(0))),
            // An answer to HEAD has no body, hence no code: a missing bucket looks the same.
            Err(error) if status(&error) == Some(404) => {
                self.probe_below(key).await?;
                Ok(None)
            }
            Err(error) => self.confirm_refusal(key, classify(self.request("HEAD", key), error)).await.map(|()| None),
        }
    }

    /// Passes an error on, unless it was a refusal and there is no such object: Ceph refuses to say so to who may list only a part of the
    /// bucket, while a listing below the key does say it.
    async fn confirm_refusal(&self, key: &str, error: StoreError) -> Result<(), StoreError> {
        if matches!(error, StoreError::WrongCredentials { .. })
            && let Ok((found, _)) = Box::pin(self.observe_page(key, None)).await
            && found.iter().all(|object| object.key != key)
        {
            return Ok(());
        }
        Err(error)
    }

    /// An entry of an object's metadata; `None` when there is no such entry, or no such object.
    pub async fn head_note(&self, key: &str, name: &str) -> Result<Option<String>, StoreError> {
        match self.client.head_object().bucket(&self.bucket).key(key).send().await {
            Ok(answer) => Ok(answer.metadata().and_then(|metadata| metadata.get(name).cloned())),
            Err(error) if status(&error) == Some(404) => Ok(None),
            Err(error) => Err(classify(self.request("HEAD", key), error)),
        }
    }

    /// Keys and sizes below a prefix, sorted by key.
    pub async fn list(&self, prefix: &str) -> Result<Vec<(String, u64)>, StoreError> {
        let objects = self.list_objects(prefix).await?;
        Ok(objects.into_iter().map(|object| (object.key, object.size)).collect())
    }

    /// The objects below a prefix, sorted by key.
    pub async fn list_objects(&self, prefix: &str) -> Result<Vec<StoredObject>, StoreError> {
        self.retry(|| self.try_list_objects(prefix)).await
    }

    async fn try_list_objects(&self, prefix: &str) -> Result<Vec<StoredObject>, StoreError> {
        let (mut objects, mut token) = (Vec::new(), None);
        loop {
            let (page, next) = self.observe_page(prefix, token).await?;
            objects.extend(page);
            if next.is_none() {
                break;
            }
            token = next;
        }
        objects.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(objects)
    }

    /// Keys and sizes below a prefix, as many as the store names at once: 1,000 at most. With what leads to the next ones, if there are any.
    pub async fn list_page(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> Result<(Vec<(String, u64)>, Option<String>), StoreError> {
        let (page, next) = self.observe_page(prefix, token).await?;
        Ok((page.into_iter().map(|object| (object.key, object.size)).collect(), next))
    }

    async fn observe_page(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> Result<(Vec<StoredObject>, Option<String>), StoreError> {
        self.list_objects_page(Listing { prefix, ..Listing::default() }, token).await
    }

    /// Names of the "folders" directly below a prefix that ends with a slash (or is empty), without slashes, sorted.
    pub async fn list_dirs(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let request = self.client.list_objects_v2().bucket(&self.bucket).prefix(prefix).delimiter("/");
        let mut pages = request.into_paginator().send();
        let mut names = Vec::new();
        while let Some(page) = pages.next().await {
            let page = page.map_err(|error| classify(self.request("LIST", prefix), error))?;
            let folders = page.common_prefixes().iter().filter_map(|folder| folder.prefix());
            names.extend(
                folders.filter_map(|folder| folder.strip_prefix(prefix)).map(|n| n.trim_end_matches('/').to_owned()),
            );
        }
        names.sort();
        Ok(names)
    }

    fn request<'a>(&'a self, verb: &'static str, key: &'a str) -> Request<'a> {
        Request {
            endpoint: &self.endpoint,
            bucket: &self.bucket,
            credentials_origin: self.credentials_origin.as_deref(),
            verb,
            key,
        }
    }

    fn classify<E>(
        &self,
        verb: &'static str,
        key: &str,
        error: SdkError<E, aws_smithy_runtime_api::client::orchestrator::HttpResponse>,
    ) -> StoreError
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + Debug + 'static,
    {
        classify(self.request(verb, key), error)
    }
}
