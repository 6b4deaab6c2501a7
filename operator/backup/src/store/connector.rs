//! Connections to the store and to the servers that give tokens: through the proxy in `HTTPS_PROXY`, or directly.
//!
//! A proxy may be set for other programs in the pod, and not reach a private store. So until a first answer has come, a request that the
//! proxy fails is tried directly. The way that answered is kept.

use std::{
    env,
    sync::{Arc, OnceLock},
    time::Duration,
};

use aws_smithy_http_client::{
    Connector,
    proxy::ProxyConfig,
    tls::{self, TlsContext, TrustStore, rustls_provider::CryptoMode},
};
use aws_smithy_runtime_api::client::{
    http::{HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector},
    orchestrator::HttpRequest,
};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use pgherd_core::backup::record::StoreConfig;

use super::{
    error::StoreError,
    throttle::Throttle,
    transfer::{PIECE_BYTES, watch},
    trust::build_trust_store,
};

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Leaves time for the direct way within the shortest bound of a request, five seconds.
const PROXY_TIMEOUT: Duration = Duration::from_secs(3);

/// How often and how long one request is tried, on every kind of store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) attempts: u32,
    /// The timeout of one attempt.
    pub(super) attempt: Duration,
    /// The timeout of all attempts together.
    pub(super) total: Duration,
    /// Neither timeout holds for a request with a large body, which [`super::transfer`] gives up only when it has stopped moving.
    pub(super) awaits_uploads: bool,
}

impl Limits {
    pub(super) const USUAL: Self =
        Self { attempts: 6, attempt: Duration::from_secs(120), total: Duration::from_secs(600), awaits_uploads: true };
    /// For a question whose answer must come soon.
    pub(super) const SHORT: Self =
        Self { attempts: 2, attempt: Duration::from_secs(6), total: Duration::from_secs(10), awaits_uploads: false };
    pub(super) const FIRST_PAUSE: Duration = Duration::from_millis(200);
    pub(super) const LONGEST_PAUSE: Duration = Duration::from_secs(20);
    /// A download that sends no byte for this long has broken off.
    pub(super) const SILENCE: Duration = Duration::from_secs(30);

    /// The limits of a request with a body of this length.
    pub(super) fn for_body(self, bytes: usize) -> Self {
        let is_unbounded = self.awaits_uploads && bytes > PIECE_BYTES;
        if is_unbounded { Self { attempt: Duration::MAX, total: Duration::MAX, ..self } } else { self }
    }
}

/// The connections to a store.
pub(super) type Connections = SharedHttpConnector;

pub(super) fn connect_store(config: &StoreConfig, throttle: &Arc<Throttle>) -> Result<Connections, StoreError> {
    let connector = build_connector(build_trust_store(config.ca_file.as_deref())?, find_proxy(&config.endpoint))?;
    Ok(watch(connector, throttle))
}

/// The time in a header `Date`.
pub(super) fn parse_date(date: &str) -> Option<Timestamp> {
    DateTimeParser::new().parse_timestamp(date).ok()
}

/// The proxy of this process, with `NO_PROXY`. Plain HTTP never takes it: a proxy would read the data, or a pod's token.
pub(super) fn find_proxy(address: &str) -> Option<ProxyConfig> {
    let is_set =
        ["HTTPS_PROXY", "https_proxy"].iter().any(|name| env::var_os(name).is_some_and(|value| !value.is_empty()));
    (is_set && address.starts_with("https://")).then(ProxyConfig::from_env)
}

pub(super) fn build_connector(
    trust: TrustStore,
    proxy: Option<ProxyConfig>,
) -> Result<SharedHttpConnector, StoreError> {
    let context = TlsContext::builder().with_trust_store(trust).build();
    let context = context.map_err(|error| StoreError::Config(error.to_string()))?;
    let build = |proxy, timeout| {
        let settings = HttpConnectorSettings::builder().connect_timeout(timeout).build();
        let builder = Connector::builder().tls_provider(tls::Provider::Rustls(CryptoMode::Ring));
        SharedHttpConnector::new(
            builder.tls_context(context.clone()).connector_settings(settings).proxy_config(proxy).build(),
        )
    };
    let direct = build(ProxyConfig::disabled(), CONNECT_TIMEOUT);
    Ok(match proxy {
        None => direct,
        Some(proxy) => {
            SharedHttpConnector::new(TwoWays { proxied: build(proxy, PROXY_TIMEOUT), direct, chosen: Arc::default() })
        }
    })
}

#[derive(Clone, Debug)]
struct TwoWays {
    proxied: SharedHttpConnector,
    direct: SharedHttpConnector,
    chosen: Arc<OnceLock<SharedHttpConnector>>,
}

impl HttpConnector for TwoWays {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        if let Some(chosen) = self.chosen.get() {
            return chosen.call(request);
        }
        let (Self { proxied, direct, chosen }, copy) = (self.clone(), request.try_clone());
        HttpConnectorFuture::new(async move {
            let (way, answer) = match (proxied.call(request).await, copy) {
                (Ok(answer), _) => (proxied, answer),
                (Err(error), None) => return Err(error),
                (Err(error), Some(copy)) => {
                    let answer = direct.call(copy).await.map_err(|_| error)?;
                    tracing::warn!("HTTPS_PROXY failed, and a direct connection is used; name the host in NO_PROXY");
                    (direct, answer)
                }
            };
            chosen.get_or_init(|| way);
            Ok(answer)
        })
    }
}
