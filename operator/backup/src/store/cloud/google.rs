//! The client of Google Cloud Storage, and its credentials: the key file of a service account, or a token of the metadata server.

use std::{
    env,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use async_trait::async_trait;
use http::{HeaderValue, Uri, header::AUTHORIZATION, uri::Authority};
use object_store::{
    client::HttpRequest,
    gcp::{GcpCredential, GcpCredentialProvider, GoogleCloudStorageBuilder},
};
use pgherd_core::backup::record::StoreConfig;

use super::{
    Client,
    failure::Failure,
    transport::{Signer, Transport, fingerprint, no_retries},
};
use crate::store::{
    StoreError,
    connector::{Limits, build_connector},
    secret_files::{CredentialsFileError, SecretFiles},
};

/// pgherd's own name, then the usual names of such a file.
const KEY_FILES: [&str; 4] = ["serviceAccountKey", "key.json", "credentials.json", "gcsCredentials"];
/// Names another metadata server, as it does for Google's own libraries.
const METADATA_VARIABLE: &str = "GCE_METADATA_HOST";
const METADATA_ADDRESS: &str = "169.254.169.254";
const ROLE: &str = "the role roles/storage.objectUser on this bucket";

/// Tokens outlive a connection, so that each new one need not ask for another.
static FROM_METADATA: OnceLock<GcpCredentialProvider> = OnceLock::new();

pub(super) fn render_service(config: &StoreConfig) -> Result<String, StoreError> {
    if !config.path_style {
        let message = "Google's own API has the bucket in the path: leave out pathStyle (by hand --virtual-hosted)";
        return Err(StoreError::Config(message.to_owned()));
    }
    Ok(config.endpoint.trim_end_matches('/').to_owned())
}

pub(super) fn build_client(
    service: &str,
    bucket: &str,
    transport: &Transport,
) -> object_store::Result<Arc<dyn Client>> {
    // The transport replaces this token. Without any credentials, the crate would ask the metadata address.
    let builder = begin_builder(transport).with_bucket_name(bucket).with_base_url(service).with_bearer_token("none");
    Ok(Arc::new(builder.build()?))
}

fn begin_builder(transport: &Transport) -> GoogleCloudStorageBuilder {
    GoogleCloudStorageBuilder::new().with_retry(no_retries()).with_http_connector(transport.clone())
}

/// The crate offers its sources of tokens only as parts of a client, which needs the name of some bucket.
fn take_provider(builder: GoogleCloudStorageBuilder) -> object_store::Result<GcpCredentialProvider> {
    Ok(Arc::clone(builder.with_bucket_name("none").build()?.credentials()))
}

/// For the requests of a source of tokens. It trusts no CA and takes no proxy.
fn build_token_transport(signer: Option<Arc<dyn Signer>>) -> Result<Transport, StoreError> {
    let connector = build_connector(aws_smithy_http_client::tls::TrustStore::empty(), None)?;
    Ok(Transport { connector, signer, limits: Limits::SHORT })
}

pub(super) fn build_signer(config: &StoreConfig, workload_identity: bool) -> Result<Arc<dyn Signer>, StoreError> {
    match (workload_identity, config.credentials_dir.is_empty()) {
        (true, true) => Ok(Arc::new(WorkloadIdentity::find()?)),
        (false, false) => {
            let signer = KeyFile {
                files: SecretFiles::of(config),
                unused: build_token_transport(None)?,
                last: Mutex::default(),
            };
            // Unreadable files are told at once and by name, not at the first request.
            signer.read()?;
            Ok(Arc::new(signer))
        }
        _ => Err(StoreError::Config("Google needs either a key file or Workload Identity, and not both".to_owned())),
    }
}

fn authorize(token: &str, request: &mut HttpRequest) -> Result<u64, Failure> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(Failure::silence)?;
    value.set_sensitive(true);
    request.headers_mut().insert(AUTHORIZATION, value);
    Ok(fingerprint(token))
}

/// Signs its own tokens with the key of a service account, so it asks no server.
struct KeyFile {
    files: SecretFiles,
    /// The crate wants one all the same.
    unused: Transport,
    /// The fingerprint of the file when it was last read, and what makes its tokens.
    last: Mutex<Option<(u64, GcpCredentialProvider)>>,
}

/// The provider would show its token.
impl std::fmt::Debug for KeyFile {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.files.fmt(formatter)
    }
}

impl KeyFile {
    fn read(&self) -> Result<GcpCredentialProvider, CredentialsFileError> {
        let missing = || self.files.explain_missing(&KEY_FILES[..2], "add the JSON key of a service account");
        let text = self.files.find(&KEY_FILES)?.ok_or_else(missing)?;
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, provider)) = last.as_ref().filter(|(known, _)| *known == fingerprint(&text)) {
            return Ok(Arc::clone(provider));
        }
        // The crate's error may quote the file.
        let problem = "has no usable key of a service account: it needs the whole JSON file, with private_key, private_key_id and client_email";
        let provider = take_provider(begin_builder(&self.unused).with_service_account_key(&text));
        let provider = provider.map_err(|_| self.files.refuse(problem))?;
        *last = Some((fingerprint(&text), Arc::clone(&provider)));
        Ok(provider)
    }
}

#[async_trait]
impl Signer for KeyFile {
    async fn sign(&self, request: &mut HttpRequest) -> Result<u64, Failure> {
        let provider = self.read()?;
        let token = provider.get_credential().await;
        authorize(
            &token.map_err(|error| Failure::of_token("the key file", "create a new key", &error))?.bearer,
            request,
        )
    }

    fn advise(&self) -> String {
        format!("put a key that is not disabled into the key serviceAccountKey, and give its service account {ROLE}")
    }
}

struct WorkloadIdentity {
    server: Authority,
    provider: GcpCredentialProvider,
}

/// The provider would show its token.
impl std::fmt::Debug for WorkloadIdentity {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(&self.server, formatter)
    }
}

impl WorkloadIdentity {
    fn find() -> Result<Self, StoreError> {
        let named = env::var(METADATA_VARIABLE).ok().filter(|host| !host.is_empty());
        let server: Authority = named.as_deref().unwrap_or(METADATA_ADDRESS).parse().map_err(|_| {
            StoreError::Config(format!("{METADATA_VARIABLE} must be a host or host:port, without http://"))
        })?;
        let provider = match FROM_METADATA.get() {
            Some(known) => known,
            None => {
                let transport = build_token_transport(Some(Arc::new(OnlyMetadata(server.clone()))))?;
                let provider = take_provider(begin_builder(&transport));
                let provider = provider.map_err(|error| StoreError::Config(error.to_string()))?;
                FROM_METADATA.get_or_init(|| provider)
            }
        };
        Ok(Self { server, provider: Arc::clone(provider) })
    }

    async fn get_token(&self) -> Result<Arc<GcpCredential>, Failure> {
        let advice =
            "turn on Workload Identity for the cluster and its node pool, or name a key file in credentialsSecretRef";
        let failed = |error| Failure::of_token(&format!("the metadata server {}", self.server), advice, &error);
        self.provider.get_credential().await.map_err(failed)
    }
}

#[async_trait]
impl Signer for WorkloadIdentity {
    async fn sign(&self, request: &mut HttpRequest) -> Result<u64, Failure> {
        authorize(&self.get_token().await?.bearer, request)
    }

    async fn fetch_token(&self) -> Result<(), Failure> {
        self.get_token().await.map(drop)
    }

    fn advise(&self) -> String {
        format!("give this pod's ServiceAccount (spec.serviceAccount) {ROLE}")
    }
}

/// Sends each request for a token to one server. After a failure the crate would try the well-known address, even where the user has
/// named another one.
#[derive(Debug)]
struct OnlyMetadata(Authority);

#[async_trait]
impl Signer for OnlyMetadata {
    async fn sign(&self, request: &mut HttpRequest) -> Result<u64, Failure> {
        let Some(path) = request.uri().path_and_query().filter(|path| path.path().starts_with("/computeMetadata/"))
        else {
            let reason = "pgherd does not use the login of gcloud in ~/.config/gcloud".to_owned();
            return Err(Failure::NoToken { reason, passing: false });
        };
        let uri = Uri::builder().scheme("http").authority(self.0.clone()).path_and_query(path.clone()).build();
        *request.uri_mut() = uri.map_err(Failure::silence)?;
        Ok(0)
    }

    fn advise(&self) -> String {
        format!("check {METADATA_VARIABLE}")
    }
}

#[cfg(test)]
mod tests {
    use object_store::client::HttpRequestBody;

    use super::*;

    #[tokio::test]
    async fn a_request_for_a_token_goes_only_to_the_named_server() {
        let redirect = async |url: &str| {
            let mut request = http::Request::builder().uri(url).body(HttpRequestBody::empty()).unwrap();
            let only = OnlyMetadata(Authority::from_static("127.0.0.1:8"));
            only.sign(&mut request).await.ok().map(|_| request.uri().to_string())
        };
        let redirected = redirect("http://fallback.invalid/computeMetadata/v1/token?a=b").await;
        assert_eq!(redirected.as_deref(), Some("http://127.0.0.1:8/computeMetadata/v1/token?a=b"));
        assert_eq!(redirect("https://login.invalid/o/oauth2/token").await, None);
    }
}
