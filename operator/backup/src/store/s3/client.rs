//! The S3 client: ring-only HTTPS, timeouts, retries with jitter, no checksum trailers that older stores refuse.

use std::time::Duration;

use aws_credential_types::provider::SharedCredentialsProvider;
use aws_sdk_s3::{
    Client,
    config::{
        BehaviorVersion, IdentityCache, Region, RequestChecksumCalculation, ResponseChecksumValidation,
        StalledStreamProtectionConfig,
        retry::{RetryConfig, RetryPartition},
        timeout::TimeoutConfig,
    },
};
use aws_smithy_runtime_api::client::{
    http::http_client_fn,
    interceptors::context::InterceptorContext,
    retries::classifiers::{ClassifyRetry, RetryAction},
};
use aws_smithy_types::retry::ErrorKind;
use pgherd_core::backup::record::StoreConfig;

use super::{credentials::FileCredentials, pod::PodCredentials};
use crate::store::{
    StoreError,
    connector::{CONNECT_TIMEOUT, Connections, Limits},
    secret_files::SecretFiles,
};

/// Cloudflare R2 and Google allow one write a second for each key.
const PAUSE_AFTER_429: Duration = Duration::from_millis(1_100);

/// Repeats a request that the store has refused with 429 Too Many Requests. The SDK does not, because Amazon never answers so.
#[derive(Debug)]
struct TooManyRequests;

impl ClassifyRetry for TooManyRequests {
    fn classify_retry(&self, context: &InterceptorContext) -> RetryAction {
        match context.response().map(|response| response.status().as_u16()) {
            Some(429) => RetryAction::retryable_error_with_explicit_delay(ErrorKind::ThrottlingError, PAUSE_AFTER_429),
            _ => RetryAction::NoActionIndicated,
        }
    }

    fn name(&self) -> &'static str {
        "too many requests"
    }
}

/// Builds the client; nothing is sent.
///
/// # Errors
/// [`StoreError::Config`], [`StoreError::CredentialsFile`] and [`StoreError::NoCredentials`].
pub(super) fn build_client(config: &StoreConfig, connector: Connections) -> Result<Client, StoreError> {
    let retries = RetryConfig::standard()
        .with_max_attempts(Limits::USUAL.attempts)
        .with_initial_backoff(Limits::FIRST_PAUSE)
        .with_max_backoff(Limits::LONGEST_PAUSE);
    let stalled = StalledStreamProtectionConfig::enabled().upload_enabled(false).grace_period(Limits::SILENCE).build();
    let settings = build_identity(config)?
        .behavior_version(BehaviorVersion::v2026_01_12())
        .endpoint_url(config.endpoint.trim_end_matches('/'))
        .force_path_style(config.path_style)
        .region(Region::new(config.region.clone().unwrap_or_else(|| "us-east-1".to_owned())))
        .identity_cache(IdentityCache::no_cache())
        .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
        .response_checksum_validation(ResponseChecksumValidation::WhenRequired)
        .retry_config(retries)
        .retry_classifier(TooManyRequests)
        // By default a whole process has one budget of retries, and a store that is down would spend it for all others.
        .retry_partition(RetryPartition::new(config.endpoint.clone()))
        .timeout_config(build_timeouts(Limits::USUAL))
        .stalled_stream_protection(stalled)
        .http_client(http_client_fn(move |_, _| connector.clone()))
        .build();
    Ok(Client::from_conf(settings))
}

/// The same client for requests with a large body; see [`Limits::awaits_uploads`].
pub(super) fn await_uploads(client: &Client) -> Client {
    let timeouts = TimeoutConfig::builder().connect_timeout(CONNECT_TIMEOUT);
    let timeouts = timeouts.disable_operation_attempt_timeout().disable_operation_timeout().build();
    Client::from_conf(client.config().to_builder().timeout_config(timeouts).build())
}

/// Who signs the requests: whoever the files say, or the pod itself.
fn build_identity(config: &StoreConfig) -> Result<aws_sdk_s3::config::Builder, StoreError> {
    let settings = aws_sdk_s3::Config::builder();
    if config.credentials_dir.is_empty() {
        let credentials = PodCredentials::find()?;
        return Ok(settings.credentials_provider(SharedCredentialsProvider::new(credentials)));
    }
    let credentials = FileCredentials::new(SecretFiles::of(config), config.credential_keys.clone());
    // Unreadable files are told at once and by name, not at the first request.
    credentials.read()?;
    let settings = settings.retry_classifier(credentials.clone());
    Ok(settings.credentials_provider(SharedCredentialsProvider::new(credentials)))
}

/// For a question whose answer must come soon: two attempts within ten seconds.
pub(super) fn shorten_timeouts(config: aws_sdk_s3::config::Builder) -> aws_sdk_s3::config::Builder {
    let retries = RetryConfig::standard().with_max_attempts(Limits::SHORT.attempts);
    config.retry_config(retries).timeout_config(build_timeouts(Limits::SHORT))
}

fn build_timeouts(limits: Limits) -> TimeoutConfig {
    let timeouts = TimeoutConfig::builder().connect_timeout(CONNECT_TIMEOUT);
    timeouts.operation_attempt_timeout(limits.attempt).operation_timeout(limits.total).build()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::connector::connect_store;
    use aws_sdk_s3::presigning::PresigningConfig;

    #[tokio::test]
    async fn the_bucket_is_in_the_path_or_in_the_host_and_a_region_need_not_be_named() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["accessKeyId", "secretAccessKey"] {
            std::fs::write(dir.path().join(name), "x").unwrap();
        }
        for (path_style, region, begin, scope) in [
            (true, None, "https://store.example:9000/bucket/a/b?", "us-east-1"),
            (false, None, "https://bucket.store.example:9000/a/b?", "us-east-1"),
            (false, Some("eu-west-3"), "https://bucket.store.example:9000/a/b?", "eu-west-3"),
        ] {
            let config = StoreConfig {
                endpoint: "https://store.example:9000".to_owned(),
                bucket: "bucket".to_owned(),
                prefix: String::new(),
                region: region.map(str::to_owned),
                path_style,
                cloud: None,
                credentials_dir: dir.path().to_str().unwrap().to_owned(),
                credential_keys: None,
                credentials_origin: None,
                ca_file: None,
                encryption: None,
            };
            let client = build_client(&config, connect_store(&config, &Default::default()).unwrap());
            let hour = PresigningConfig::expires_in(Duration::from_secs(3600)).unwrap();
            let request = client.unwrap().get_object().bucket("bucket").key("a/b").presigned(hour).await.unwrap();
            let uri = request.uri();
            assert!(uri.starts_with(begin) && uri.contains(&format!("%2F{scope}%2Fs3%2F")), "{uri}");
        }
    }
}
