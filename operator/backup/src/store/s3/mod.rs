//! Amazon S3 and the stores that speak its API, through aws-sdk-s3.

mod client;
mod create_only;
mod credentials;
mod delete;
mod errors;
mod identity;
mod list;
mod multipart;
mod pod;
mod put;
mod time;

use std::{ops::Range, sync::Arc};

use async_trait::async_trait;
use aws_sdk_s3::{Client, primitives::ByteStream};
use bytes::Bytes;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use pgherd_core::backup::record::StoreConfig;

use self::{errors::status, put::Payload};
use super::{
    Listing, PutOutcome, StoreError, StoreSource,
    backend::{Backend, Body, Bucket, Head, Notes, Page, Upload},
    connector::{Connections, connect_store},
};

#[derive(Clone, Debug)]
pub(super) struct S3 {
    client: Client,
    /// For the requests that carry an object or a part.
    uploads: Client,
    bucket: Arc<Bucket>,
    /// What is sent is encrypted and authenticated on its way.
    is_tls: bool,
}

impl S3 {
    pub(super) fn connect(config: &StoreConfig, bucket: &Arc<Bucket>) -> Result<Self, StoreError> {
        Self::connect_by(config, bucket, connect_store(config, &bucket.throttle)?)
    }

    fn connect_by(config: &StoreConfig, bucket: &Arc<Bucket>, connector: Connections) -> Result<Self, StoreError> {
        let (client, is_tls) = (client::build_client(config, connector)?, config.endpoint.starts_with("https://"));
        Ok(Self { uploads: client::await_uploads(&client), client, bucket: Arc::clone(bucket), is_tls })
    }

    async fn probe_below(&self, prefix: &str) -> Result<(), StoreError> {
        let request = self.client.list_objects_v2().bucket(&self.bucket.name).prefix(prefix).max_keys(1).customize();
        let answer = request.config_override(client::shorten_timeouts(aws_sdk_s3::Config::builder())).send().await;
        answer.map(|_| ()).map_err(|error| self.classify("LIST", prefix, error))
    }

    /// Whether an error is a refusal although there is no such object. Ceph refuses to say so to who may list only a part of the
    /// bucket, while a listing below the key does say it.
    async fn hides_absence(&self, key: &str, error: &StoreError) -> bool {
        let listing = Listing { prefix: key, ..Listing::default() };
        matches!(error, StoreError::WrongCredentials { .. })
            && self.list_page(listing, None).await.is_ok_and(|(found, _)| found.iter().all(|object| object.key != key))
    }
}

#[async_trait]
impl Backend for S3 {
    fn with_short_timeouts(&self) -> Arc<dyn Backend> {
        let config = client::shorten_timeouts(self.client.config().to_builder());
        let client = Client::from_conf(config.build());
        Arc::new(Self { uploads: client.clone(), client, ..self.clone() })
    }

    fn credentials_expire_at(&self) -> Option<Timestamp> {
        None
    }

    async fn probe(&self) -> Result<(), StoreError> {
        self.probe_below(&self.bucket.prefix).await
    }

    async fn observe_time(&self) -> Result<Option<Timestamp>, StoreError> {
        self.request_date().await
    }

    async fn list_page(&self, listing: Listing<'_>, token: Option<String>) -> Result<Page, StoreError> {
        self.list_with_restores(listing, token).await
    }

    async fn list_dirs(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        self.list_used_folders(prefix).await
    }

    async fn list_dirs_page(&self, prefix: &str, token: Option<String>) -> Result<Page<String>, StoreError> {
        self.request_dirs_page(prefix, token).await
    }

    async fn head(&self, key: &str) -> Result<Option<Head>, StoreError> {
        match self.client.head_object().bucket(&self.bucket.name).key(key).send().await {
            Ok(answer) => Ok(Some(Head {
                size: u64::try_from(answer.content_length().unwrap_or(0)).unwrap_or(0),
                notes: answer.metadata.into_iter().flatten().collect(),
            })),
            // An answer to HEAD has no body, hence no code: a missing bucket looks the same.
            Err(error) if status(&error) == Some(404) => self.probe_below(key).await.map(|()| None),
            Err(error) => {
                let error = self.classify("HEAD", key, error);
                if self.hides_absence(key, &error).await { Ok(None) } else { Err(error) }
            }
        }
    }

    async fn open(&self, key: &str, range: Option<Range<u64>>) -> Result<Body, StoreError> {
        let range = range.map(|range| format!("bytes={}-{}", range.start, range.end - 1));
        let answer = match self.client.get_object().bucket(&self.bucket.name).key(key).set_range(range).send().await {
            Ok(answer) => answer,
            Err(error) => {
                let error = self.classify("GET", key, error);
                let is_absent = self.hides_absence(key, &error).await;
                return Err(if is_absent { StoreError::NoSuchObject(key.to_owned()) } else { error });
            }
        };
        let next = |mut body: ByteStream| async move { Some((body.next().await?.map_err(StoreSource::from), body)) };
        Ok(Body {
            length: answer.content_length.and_then(|length| u64::try_from(length).ok()),
            notes: answer.metadata.into_iter().flatten().collect(),
            pieces: stream::unfold(answer.body, next).boxed(),
        })
    }

    async fn put(&self, key: &str, body: Bytes) -> Result<(), StoreError> {
        self.put_once(key, &Payload::new(body, &Notes::new()).await).await.map(drop)
    }

    async fn put_if_absent(&self, key: &str, body: Bytes, notes: &Notes) -> Result<PutOutcome, StoreError> {
        self.try_put_if_absent(key, &Payload::new(body, notes).await).await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.delete_one(key).await
    }

    async fn delete_all(&self, keys: &[String]) -> Result<(), StoreError> {
        self.delete_in_batches(keys).await
    }

    async fn delete_folder(&self, _: &str) -> Result<(), StoreError> {
        Ok(())
    }

    async fn begin_upload(&self, key: &str) -> Result<Arc<dyn Upload>, StoreError> {
        Ok(Arc::new(self.open_upload(key).await?))
    }

    async fn list_uploads(&self, key: &str) -> Result<Vec<String>, StoreError> {
        self.request_uploads(key).await
    }

    async fn abort_upload(&self, key: &str, id: &str) -> Result<(), StoreError> {
        self.abort_until_gone(key, id).await
    }
}
