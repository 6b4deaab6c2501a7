//! Sends the requests of `object_store` over the same connections as those of S3, with the same proxy, CAs, timeouts and retries.

use std::{
    fmt::Debug,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use async_trait::async_trait;
use aws_smithy_runtime_api::client::http::{HttpConnector as _, SharedHttpConnector};
use aws_smithy_types::body::SdkBody;
use backon::{BackoffBuilder, ExponentialBuilder};
use bytes::Bytes;
use http::{HeaderValue, Method, header::DATE};
use http_body_util::{BodyExt, Limited};
use jiff::Timestamp;
use object_store::{
    ClientOptions, RetryConfig,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
        HttpResponseBody, HttpService,
    },
};
use tokio::time::{sleep, timeout};

use super::failure::Failure;
use crate::store::{
    connector::{Limits, parse_date},
    md5::sum_up,
};

/// No answer but an object is longer. A page of a listing has about 1 MB.
const MAX_ANSWER_BYTES: usize = 16 << 20;

/// Adds credentials to requests.
#[async_trait]
pub(super) trait Signer: Debug + Send + Sync {
    /// Returns the [`fingerprint`] of the credentials that it used.
    async fn sign(&self, request: &mut HttpRequest) -> Result<u64, Failure>;

    /// Gets the token that [`Signer::sign`] will use, if a server gives it.
    async fn fetch_token(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// What to change when the store refuses them.
    fn advise(&self) -> String;

    /// When they stop working unless a person replaces them.
    fn expires_at(&self) -> Option<Timestamp> {
        None
    }
}

/// Tells credentials apart without keeping them.
pub(super) fn fingerprint(secret: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    secret.hash(&mut hasher);
    hasher.finish()
}

/// For the crate's clients, because the transport repeats requests itself, each time with fresh credentials.
pub(super) fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// An answer as it came. The crate passes it on among the extensions of its result.
#[derive(Clone, Debug)]
pub(super) struct RawAnswer {
    pub(super) date: Option<Timestamp>,
    pub(super) body: Bytes,
}

#[derive(Clone, Debug)]
pub(super) struct Transport {
    pub(super) connector: SharedHttpConnector,
    pub(super) signer: Option<Arc<dyn Signer>>,
    pub(super) limits: Limits,
}

impl Transport {
    /// Any answer but a success is a [`Failure`].
    pub(super) async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let (mut head, body) = request.into_parts();
        let body = body.collect().await.map_err(Failure::silence)?.to_bytes();
        if head.method == Method::PUT {
            head.headers.insert("content-md5", HeaderValue::try_from(sum_up(&body).await).map_err(Failure::silence)?);
        }
        let request = HttpRequest::from_parts(head, HttpRequestBody::empty());
        timeout(self.limits.for_body(body.len()).total, self.repeat(&request, &body)).await.map_err(Failure::silence)?
    }

    async fn repeat(&self, request: &HttpRequest, body: &Bytes) -> Result<HttpResponse, Failure> {
        let pauses = ExponentialBuilder::default().with_jitter().with_max_times(self.limits.attempts as usize - 1);
        let mut pauses = pauses.with_min_delay(Limits::FIRST_PAUSE / 2).with_max_delay(Limits::LONGEST_PAUSE).build();
        // Only the bytes of an object are too many to be read here.
        let is_download = request.method() == Method::GET && request.uri().query().is_none();
        loop {
            let (signed, used) = self.sign(request).await?;
            let sent =
                timeout(self.limits.for_body(body.len()).attempt, self.send_once(signed, body.clone(), is_download))
                    .await;
            let failure = match sent.unwrap_or_else(|elapsed| Err(Failure::silence(elapsed))) {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            // A key may be replaced, and a token may expire, while a request is on its way.
            let is_refusal = matches!(failure, Failure::Answer { status: 401 | 403, .. });
            let is_outdated = is_refusal && self.sign(request).await?.1 != used;
            match pauses.next().filter(|_| failure.may_pass() || is_outdated) {
                Some(pause) => sleep(pause).await,
                None => return Err(failure),
            }
        }
    }

    async fn sign(&self, request: &HttpRequest) -> Result<(HttpRequest, Option<u64>), Failure> {
        let mut signed = request.clone();
        let used = match &self.signer {
            Some(signer) => Some(signer.sign(&mut signed).await?),
            None => None,
        };
        Ok((signed, used))
    }

    async fn send_once(&self, request: HttpRequest, body: Bytes, is_download: bool) -> Result<HttpResponse, Failure> {
        let mut request = request.map(|_| SdkBody::from(body));
        // The connector refuses extensions that it does not know.
        request.extensions_mut().clear();
        let answer = self.connector.call(request.try_into().map_err(Failure::silence)?).await;
        let (mut head, body) =
            answer.map_err(Failure::silence)?.try_into_http1x().map_err(Failure::silence)?.into_parts();
        if is_download && head.status.is_success() {
            let body = body.map_err(|error| HttpError::new_boxed(HttpErrorKind::Interrupted, error));
            return Ok(HttpResponse::from_parts(head, HttpResponseBody::new(body)));
        }
        let body = timeout(self.limits.attempt, Limited::new(body, MAX_ANSWER_BYTES).collect()).await;
        let body = body.map_err(Failure::silence)?.map_err(Failure::silence)?.to_bytes();
        if !head.status.is_success() {
            return Err(Failure::of_answer(&head, &body));
        }
        let date = head.headers.get(DATE).and_then(|date| parse_date(date.to_str().ok()?));
        head.extensions.insert(RawAnswer { date, body: body.clone() });
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.send(request).await.map_err(|failure| HttpError::new(HttpErrorKind::Unknown, failure))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
