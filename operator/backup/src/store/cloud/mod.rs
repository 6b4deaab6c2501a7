//! Azure Blob Storage and Google Cloud Storage, through Apache's `object_store`.
//!
//! The crate builds the requests and reads the answers. It sends them through our [`transport`], which adds the credentials and a
//! checksum, and repeats them. So the crate never chooses credentials by itself, and never sees a SAS token that it could log.

mod azure;
mod failure;
mod google;
mod list;
mod transport;
mod uploads;
mod xml;

use std::{
    fmt::Debug,
    ops::Range,
    sync::{Arc, atomic::Ordering},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use http::{HeaderMap, Method};
use jiff::Timestamp;
use object_store::{
    Attribute, Attributes, GetOptions, GetResult, PutMode, PutOptions, UpdateVersion, client::HttpRequestBody,
    list::PaginatedListStore, multipart::MultipartStore, path::Path,
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use pgherd_core::backup::{cloud::Cloud, record::StoreConfig};

use self::{
    failure::{Failure, find_status},
    transport::{Signer, Transport},
};
use super::{
    Listing, PutOutcome, StoreError, StoreSource,
    backend::{Backend, Body, Bucket, Head, Notes, Page, Upload},
    connector::{Limits, connect_store},
};

/// So many deletions, or listings of folders, are under way at a time.
const CONCURRENT: usize = 16;
/// The note of a folder, which an Azure account with a hierarchical namespace shows as an empty blob.
const FOLDER_NOTE: &str = "hdi-isfolder";
/// What a key may not have in a URL.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'=');

/// What pgherd needs of the crate's clients.
trait Client: object_store::ObjectStore + PaginatedListStore + MultipartStore + Debug {}
impl<T: object_store::ObjectStore + PaginatedListStore + MultipartStore + Debug> Client for T {}

/// One client, and the transport that it uses.
#[derive(Clone, Debug)]
struct Connection {
    client: Arc<dyn Client>,
    transport: Transport,
}

#[derive(Clone, Debug)]
pub(super) struct CloudStore {
    usual: Connection,
    /// The connection with [`Limits::SHORT`].
    short: Connection,
    signer: Arc<dyn Signer>,
    bucket: Arc<Bucket>,
    /// The bucket's URL, without a slash at its end.
    url: String,
    /// Only Azure names versions exactly when it keeps old ones.
    is_azure: bool,
}

/// What became of one write.
enum Written {
    Version(UpdateVersion),
    /// The store says that the write's condition does not hold.
    Conflict,
    /// The status 412. Google also gives it where a rule of the bucket refuses the write, and only its message tells which.
    PreconditionFailed(object_store::Error),
}

impl CloudStore {
    pub(super) fn connect(config: &StoreConfig, cloud: &Cloud, bucket: &Arc<Bucket>) -> Result<Self, StoreError> {
        if config.region.is_some() || config.credential_keys.is_some() {
            let message = "region and the names of access keys are only for S3: leave them out for Azure and Google";
            return Err(StoreError::Config(message.to_owned()));
        }
        let (service, signer) = match cloud {
            Cloud::Azure { account, identity } => {
                (azure::render_service(config, account)?, azure::build_signer(config, account, identity.as_ref())?)
            }
            Cloud::Google { workload_identity } => {
                (google::render_service(config)?, google::build_signer(config, *workload_identity)?)
            }
        };
        let connector = connect_store(config, &bucket.throttle)?;
        let connect = |limits| {
            let transport = Transport { connector: connector.clone(), signer: Some(Arc::clone(&signer)), limits };
            let client = match cloud {
                Cloud::Azure { account, .. } => azure::build_client(&service, account, &config.bucket, &transport),
                Cloud::Google { .. } => google::build_client(&service, &config.bucket, &transport),
            };
            client.map(|client| Connection { client, transport }).map_err(|error| StoreError::Config(error.to_string()))
        };
        Ok(Self {
            usual: connect(Limits::USUAL)?,
            short: connect(Limits::SHORT)?,
            url: format!("{service}/{}", utf8_percent_encode(&config.bucket, ESCAPED)),
            signer,
            bucket: Arc::clone(bucket),
            is_azure: matches!(cloud, Cloud::Azure { .. }),
        })
    }

    /// Also finds the placeholders of uploads.
    async fn get(&self, key: &str, options: GetOptions) -> Result<GetResult, StoreError> {
        let verb = if options.head { "HEAD" } else { "GET" };
        match self.usual.client.get_opts(&parse_key(key)?, options).await {
            Ok(found) => Ok(found),
            Err(object_store::Error::NotFound { .. }) => Err(StoreError::NoSuchObject(key.to_owned())),
            Err(error) => match self.classify(verb, key, error) {
                // Google's answer to HEAD has no body, hence no code: a missing bucket looks the same.
                StoreError::Other { code, .. } if code == "404" && verb == "HEAD" => {
                    self.probe().await?;
                    Err(StoreError::NoSuchObject(key.to_owned()))
                }
                error => Err(error),
            },
        }
    }

    async fn head_any(&self, key: &str) -> Result<Option<GetResult>, StoreError> {
        match self.get(key, GetOptions { head: true, ..GetOptions::default() }).await {
            Err(StoreError::NoSuchObject(_)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// The new version, or `None` if the condition of `mode` does not hold.
    async fn write(
        &self,
        key: &str,
        body: Bytes,
        notes: &Notes,
        mode: PutMode,
    ) -> Result<Option<UpdateVersion>, StoreError> {
        let is_create = mode == PutMode::Create;
        // An object that was in the way may be deleted before it is looked for, so only a second refusal without an object is an error.
        let mut may_repeat = true;
        loop {
            match self.write_once(key, body.clone(), notes, mode.clone()).await? {
                Written::Version(version) => return Ok(Some(version)),
                Written::PreconditionFailed(error) if is_create && self.head_any(key).await?.is_none() => {
                    if !std::mem::take(&mut may_repeat) {
                        return Err(self.classify("PUT", key, error));
                    }
                }
                Written::PreconditionFailed(_) | Written::Conflict => return Ok(None),
            }
        }
    }

    async fn write_once(&self, key: &str, body: Bytes, notes: &Notes, mode: PutMode) -> Result<Written, StoreError> {
        // The names of Azure's metadata can't have hyphens.
        let rename =
            |(name, value): (&String, &String)| (Attribute::Metadata(name.replace('-', "_").into()), value.clone());
        let (is_conditional, attributes) = (mode != PutMode::Overwrite, notes.iter().map(rename).collect());
        let options = PutOptions { mode, attributes, ..PutOptions::default() };
        match self.usual.client.put_opts(&parse_key(key)?, body.into(), options).await {
            Ok(written) => {
                if self.is_azure && written.version.is_some() {
                    self.bucket.capabilities.keeps_versions.store(true, Ordering::Relaxed);
                }
                Ok(Written::Version(written.into()))
            }
            Err(error) if is_conditional && find_status(&error) == Some(412) => Ok(Written::PreconditionFailed(error)),
            Err(error) => match self.classify("PUT", key, error) {
                // Azure answers so where the condition asks for no blob, or for a blob that has been deleted.
                StoreError::Other { code, .. } if is_conditional && code == "BlobAlreadyExists" => {
                    Ok(Written::Conflict)
                }
                StoreError::NoSuchObject(_) if is_conditional => Ok(Written::Conflict),
                error => Err(error),
            },
        }
    }

    /// A request without a body. The crate deletes on Azure only in batches, which not every account and SAS token allows.
    async fn send(&self, method: Method, key: &str) -> Result<HeaderMap, Failure> {
        let url = format!("{}/{}", self.url, utf8_percent_encode(key, ESCAPED));
        let request = http::Request::builder().method(method).uri(url).header(http::header::CONTENT_LENGTH, 0);
        let request = request.body(HttpRequestBody::empty()).map_err(Failure::silence)?;
        Ok(self.usual.transport.send(request).await?.into_parts().0.headers)
    }
}

#[async_trait]
impl Backend for CloudStore {
    fn with_short_timeouts(&self) -> Arc<dyn Backend> {
        Arc::new(Self { usual: self.short.clone(), ..self.clone() })
    }

    fn credentials_expire_at(&self) -> Option<Timestamp> {
        self.signer.expires_at()
    }

    async fn fetch_token(&self) -> Result<(), StoreError> {
        self.signer.fetch_token().await.map_err(|failure| self.explain("LIST", &self.bucket.prefix, &failure))
    }

    fn overwrites_to_upload(&self) -> bool {
        true
    }

    async fn probe(&self) -> Result<(), StoreError> {
        self.request_date(&self.short).await.map(drop)
    }

    async fn observe_time(&self) -> Result<Option<Timestamp>, StoreError> {
        self.request_date(&self.usual).await
    }

    async fn list_page(&self, listing: Listing<'_>, token: Option<String>) -> Result<Page, StoreError> {
        self.list_visible(listing, token).await
    }

    async fn list_dirs(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        self.list_used_folders(prefix).await
    }

    async fn list_dirs_page(&self, prefix: &str, _token: Option<String>) -> Result<Page<String>, StoreError> {
        Ok((self.list_all_folders(prefix).await?, None))
    }

    async fn head(&self, key: &str) -> Result<Option<Head>, StoreError> {
        let found = self.head_any(key).await?.filter(is_object);
        Ok(found.map(|found| Head { size: found.meta.size, notes: read_notes(&found.attributes) }))
    }

    async fn open(&self, key: &str, range: Option<Range<u64>>) -> Result<Body, StoreError> {
        let found = self.get(key, GetOptions { range: range.map(Into::into), ..GetOptions::default() }).await?;
        if !is_object(&found) {
            return Err(StoreError::NoSuchObject(key.to_owned()));
        }
        let (length, notes) = (Some(found.range.end - found.range.start), read_notes(&found.attributes));
        let pieces = stream::unfold(found.into_stream(), |mut pieces| async move {
            let piece = match tokio::time::timeout(Limits::SILENCE, pieces.next()).await {
                Ok(piece) => piece?.map_err(StoreSource::from),
                Err(silence) => Err(silence.into()),
            };
            Some((piece, pieces))
        });
        Ok(Body { length, notes, pieces: pieces.boxed() })
    }

    async fn put(&self, key: &str, body: Bytes) -> Result<(), StoreError> {
        self.write(key, body, &Notes::new(), PutMode::Overwrite).await.map(drop)
    }

    async fn put_if_absent(&self, key: &str, body: Bytes, notes: &Notes) -> Result<PutOutcome, StoreError> {
        let written = self.write(key, body, notes, PutMode::Create).await?;
        Ok(written.map_or(PutOutcome::Exists, |_| PutOutcome::Created))
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        match self.send(Method::DELETE, key).await.map_err(|failure| self.explain("DELETE", key, &failure)) {
            Ok(_) | Err(StoreError::NoSuchObject(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn delete_all(&self, keys: &[String]) -> Result<(), StoreError> {
        stream::iter(keys).map(Ok).try_for_each_concurrent(CONCURRENT, |key| self.delete(key)).await
    }

    async fn delete_folder(&self, prefix: &str) -> Result<(), StoreError> {
        if !self.is_azure {
            return Ok(());
        }
        let key = prefix.trim_end_matches('/');
        let deleted = match self.send(Method::HEAD, key).await {
            Ok(headers) if headers.contains_key("x-ms-meta-hdi_isfolder") => self.send(Method::DELETE, key).await,
            other => other,
        };
        match deleted {
            // There is no such folder, or it is not empty.
            Ok(_) | Err(Failure::Answer { status: 404 | 409, .. }) => Ok(()),
            Err(failure) => Err(self.explain("DELETE", key, &failure)),
        }
    }

    async fn begin_upload(&self, key: &str) -> Result<Arc<dyn Upload>, StoreError> {
        Ok(Arc::new(self.open_upload(key).await?))
    }

    async fn list_uploads(&self, key: &str) -> Result<Vec<String>, StoreError> {
        Ok(self.find_placeholder(key).await?.into_iter().map(|placeholder| placeholder.id).collect())
    }

    async fn abort_upload(&self, key: &str, id: &str) -> Result<(), StoreError> {
        self.remove_upload(key, id).await
    }
}

fn parse_key(key: &str) -> Result<Path, StoreError> {
    Path::parse(key).map_err(|error| StoreError::Config(format!("the key is unusable: {error}")))
}

fn read_notes(attributes: &Attributes) -> Notes {
    let note = |(attribute, value): (&Attribute, &object_store::AttributeValue)| match attribute {
        Attribute::Metadata(name) => Some((name.replace('_', "-"), value.to_string())),
        _ => None,
    };
    attributes.iter().filter_map(note).collect()
}

/// False for a folder, and for the placeholder of an upload.
fn is_object(found: &GetResult) -> bool {
    let notes = read_notes(&found.attributes);
    found.meta.size > 0 || !(notes.contains_key(FOLDER_NOTE) || notes.contains_key(uploads::UPLOAD_NOTE))
}
