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
        let request = self.uploads.put_object().bucket(&self.bucket.name).key(key).content_md5(&payload.sum);
        request.set_metadata(payload.metadata.clone()).body(ByteStream::from(payload.body.clone()))
    }
}

/// What stands between here and the store can say 200 as well, but only a store that has the object names its ETag.
pub(super) fn require_etag(key: &str, etag: Option<&str>) -> Result<String, StoreError> {
    let problem = || "its write was answered without an ETag".to_owned();
    etag.map(str::to_owned).ok_or_else(|| StoreError::Damaged { key: key.to_owned(), problem: problem() })
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering::SeqCst},
        },
        time::Duration,
    };

    use aws_smithy_runtime_api::client::{
        http::{HttpConnector, HttpConnectorFuture, SharedHttpConnector},
        orchestrator::{HttpRequest, HttpResponse},
    };
    use futures::{StreamExt, TryStreamExt, stream};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::store::{
        LONG_RETRY_BUDGET, ObjectStore,
        fake::FakeStore,
        transfer::{PIECE_BYTES, tests::SlowConnection, watch},
    };

    async fn connect_by(fake: &FakeStore, connector: impl HttpConnector + 'static) -> ObjectStore {
        let store = fake.connect().await;
        let connector = watch(SharedHttpConnector::new(connector), &store.bucket.throttle);
        let backend = Arc::new(S3::connect_by(&fake.location().store, &store.bucket, connector).unwrap());
        ObjectStore { backend, ..store }
    }

    /// Serves eight requests at a time, each in a second, and tells all others to slow down.
    #[derive(Clone, Debug, Default)]
    struct BusyStore {
        running: Arc<AtomicUsize>,
        refused: Arc<AtomicUsize>,
    }

    impl HttpConnector for BusyStore {
        fn call(&self, _: HttpRequest) -> HttpConnectorFuture {
            let Self { running, refused } = self.clone();
            HttpConnectorFuture::new(async move {
                if running.load(SeqCst) >= 8 {
                    refused.fetch_add(1, SeqCst);
                    let body = "<Error><Code>SlowDown</Code></Error>";
                    return Ok(HttpResponse::new(503.try_into().unwrap(), body.into()));
                }
                running.fetch_add(1, SeqCst);
                tokio::time::sleep(Duration::from_secs(1)).await;
                running.fetch_sub(1, SeqCst);
                let mut answer = HttpResponse::new(200.try_into().unwrap(), "".into());
                answer.headers_mut().insert("etag", "\"1\"");
                Ok(answer)
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_says_slow_down_gets_fewer_requests() {
        let (fake, busy) = (FakeStore::start(), BusyStore::default());
        let store =
            connect_by(&fake, busy.clone()).await.with_retry_budget(LONG_RETRY_BUDGET, &CancellationToken::new());
        let write = async |count| {
            let writes = stream::iter(0..count).map(|_| store.put("key", Bytes::new())).buffer_unordered(48);
            writes.try_collect::<Vec<()>>().await.unwrap();
            busy.refused.swap(0, SeqCst)
        };
        write(200).await;
        let refused = write(200).await;
        assert!(refused < 100, "{refused} requests were refused");
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_over_a_slow_connection_outlasts_every_timeout() {
        let fake = FakeStore::start();
        let store = connect_by(&fake, SlowConnection(usize::MAX)).await;
        store.put("key", vec![0; 20 * PIECE_BYTES].into()).await.unwrap();
    }
}
