//! The controllers' only way to ask or change the API server, with one method for each verb. Every request has a timeout, and every
//! write is counted. A request that fails is left to the next reconcile, unless the server asks for a pause before a write.
//!
//! The methods only choose the URL. The rest is compiled once for all kinds, and an answer is decoded only if the caller reads it.

mod status;
#[cfg(test)]
mod tests;

use std::{marker::PhantomData, time::Duration};

use http::{HeaderMap, Method, StatusCode, header::RETRY_AFTER};
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, GetParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams},
    client::Body,
    core::{Request, Status, request},
};
use prometheus_client::metrics::counter::Counter;
use serde::{Deserialize, Serialize, de::Error as _};
use serde_json::{Value, value::RawValue};
use tokio::time::{sleep, timeout};

pub use self::status::StatusGuard;
use super::{decode::Decode, scope::Scope};
use crate::leader::Leadership;

/// The API server waits ten seconds for a webhook by default, and may then accept the request all the same.
const TIMEOUT: Duration = Duration::from_secs(15);
/// A write can meet several such webhooks. The API server itself gives up after 34 seconds.
pub(super) const PATIENT_TIMEOUT: Duration = Duration::from_secs(35);
/// A failover needs the writes below this path, so they are never patient.
const LEASES: &str = "/apis/coordination.k8s.io/";

/// What can be asked for. For a kind without namespaces, the namespace is the empty string.
pub trait Kind: Resource<DynamicType = ()> {}
impl<K: Resource<DynamicType = ()>> Kind for K {}

/// The request may still take effect.
#[derive(Debug, thiserror::Error)]
#[error("the API server or an admission webhook did not answer in time")]
struct TimedOut;

/// Clones share the connection and the counter.
#[derive(Clone)]
pub struct ApiClient {
    client: Client,
    leadership: Leadership,
    writes: Counter,
}

impl ApiClient {
    /// The timeouts grow while `leadership` finds the API server slow.
    #[must_use]
    pub fn new(client: Client, leadership: Leadership, writes: Counter) -> Self {
        Self { client, leadership, writes }
    }

    /// The API for a watch, which has its own timeouts and retries.
    #[must_use]
    pub fn watch<K: Kind<Scope = NamespaceResourceScope>>(&self, scope: &Scope) -> Api<K> {
        scope.api(&self.client)
    }

    /// None if there is no such object.
    pub async fn get<K: Kind + Decode>(&self, namespace: &str, name: &str) -> kube::Result<Option<K>> {
        let found = self.find(locate::<K>(namespace).get(name, &GetParams::default())).await?;
        found.map(|text| decode(&text)).transpose()
    }

    /// None if there is no such object.
    pub async fn get_metadata<K: Kind>(&self, namespace: &str, name: &str) -> kube::Result<Option<ObjectMeta>> {
        let found = self.find(locate::<K>(namespace).get_metadata(name, &GetParams::default())).await?;
        found.map(|text| decode_metadata(&text)).transpose()
    }

    /// The OpenAPI document of a kind's group and version. Every ServiceAccount may read it.
    pub async fn get_schemas<K: Kind>(&self) -> kube::Result<Value> {
        let request = http::Request::get(format!("/openapi/v3/apis/{}", K::api_version(&()))).body(Vec::new());
        serde_json::from_str(&self.send(request.map_err(request::Error::BuildRequest), false).await?)
            .map_err(kube::Error::SerdeError)
    }

    pub async fn list<K: Kind + Decode>(&self, namespace: &str, params: &ListParams) -> kube::Result<Vec<K>> {
        let text = self.send(locate::<K>(namespace).list(params), false).await?;
        split_list(&text)?.into_iter().map(|item| decode(item.get())).collect()
    }

    pub async fn create<K: Kind + Serialize>(&self, object: &K, params: &PostParams) -> kube::Result<Answer<K>> {
        let request = locate_object(object).create(params, encode(object)?);
        self.send(request, params.dry_run).await.map(Answer::new)
    }

    /// Fails with a conflict unless the object still has the version that `object` names.
    pub async fn replace<K: Kind + Serialize>(&self, object: &K, params: &PostParams) -> kube::Result<Answer<K>> {
        let request = locate_object(object).replace(&object.name_any(), params, encode(object)?);
        self.send(request, params.dry_run).await.map(Answer::new)
    }

    /// A server-side apply that takes the fields from any other manager.
    pub async fn apply<K: Kind + Serialize>(&self, object: &K, field_manager: &str) -> kube::Result<Answer<K>> {
        let patch = Patch::Apply(serde_json::to_value(object).map_err(kube::Error::SerdeError)?);
        let params = PatchParams::apply(field_manager).force();
        self.patch(&object.namespace().unwrap_or_default(), &object.name_any(), &params, &patch).await
    }

    /// A JSON merge patch. It removes only the fields that it sets to `null`.
    pub async fn merge<K: Kind>(&self, namespace: &str, name: &str, patch: Value) -> kube::Result<Answer<K>> {
        self.patch(namespace, name, &PatchParams::default(), &Patch::Merge(patch)).await
    }

    /// Any other patch, or a dry run.
    pub async fn patch<K: Kind>(
        &self,
        namespace: &str,
        name: &str,
        params: &PatchParams,
        patch: &Patch<Value>,
    ) -> kube::Result<Answer<K>> {
        self.send(locate::<K>(namespace).patch(name, params, patch), params.dry_run).await.map(Answer::new)
    }

    pub async fn patch_subresource<K: Kind>(
        &self,
        namespace: &str,
        name: &str,
        subresource: &str,
        patch: &Patch<Value>,
    ) -> kube::Result<()> {
        let request = locate::<K>(namespace).patch_subresource(subresource, name, &PatchParams::default(), patch);
        self.send(request, false).await.map(drop)
    }

    pub async fn delete<K: Kind>(&self, namespace: &str, name: &str, params: &DeleteParams) -> kube::Result<()> {
        self.send(locate::<K>(namespace).delete(name, params), params.dry_run).await.map(drop)
    }

    async fn find(&self, request: BuiltRequest) -> kube::Result<Option<String>> {
        match self.send(request, false).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
            answer => answer.map(Some),
        }
    }

    async fn send(&self, request: BuiltRequest, is_dry_run: bool) -> kube::Result<String> {
        let request = request.map_err(kube::Error::BuildRequest)?;
        let is_write = request.method() != Method::GET;
        let is_patient = is_write && !request.uri().path().starts_with(LEASES);
        let exchange = async {
            loop {
                self.writes.inc_by(u64::from(is_write && !is_dry_run));
                let answer = self.client.send(request.clone().map(Body::from)).await?;
                let (code, pause) = (answer.status(), find_pause(answer.headers()).filter(|_| is_patient));
                let outcome = read_answer(answer).await;
                let (Err(_), Some(pause)) = (&outcome, pause) else { return outcome };
                sleep(pause).await;
                // After any other error, the write may have taken effect.
                if code != StatusCode::TOO_MANY_REQUESTS {
                    return outcome;
                }
            }
        };
        let limit = self.leadership.slowdown().stretch(TIMEOUT);
        let answer = timeout(if is_patient { limit.max(PATIENT_TIMEOUT) } else { limit }, exchange).await;
        answer.unwrap_or_else(|_| Err(kube::Error::Service(Box::new(TimedOut))))
    }
}

fn find_pause(headers: &HeaderMap) -> Option<Duration> {
    let seconds: u64 = headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds.max(1)))
}

/// kube's own functions drop the headers of a refusal.
async fn read_answer(answer: http::Response<Body>) -> kube::Result<String> {
    let code = answer.status();
    let text = String::from_utf8(answer.into_body().collect_bytes().await?.into()).map_err(kube::Error::FromUtf8)?;
    if code.is_success() {
        return Ok(text);
    }
    let of_plain_text = |_| Status::failure(text.trim(), "").with_code(code.as_u16());
    Err(kube::Error::Api(serde_json::from_str(&text).unwrap_or_else(of_plain_text).boxed()))
}

type BuiltRequest = Result<http::Request<Vec<u8>>, request::Error>;

/// The object as it is after a write.
#[derive(Debug)]
pub struct Answer<K> {
    text: String,
    kind: PhantomData<fn() -> K>,
}

impl<K> Answer<K> {
    fn new(text: String) -> Self {
        Self { text, kind: PhantomData }
    }

    pub fn read(&self) -> kube::Result<K>
    where
        K: Decode,
    {
        decode(&self.text)
    }

    /// This works also if the rest of the object can't be read.
    pub fn read_metadata(&self) -> kube::Result<ObjectMeta> {
        decode_metadata(&self.text)
    }
}

/// A JSON patch of these operations.
pub fn build_json_patch(operations: Vec<Value>) -> kube::Result<Patch<Value>> {
    serde_json::from_value(Value::Array(operations)).map(Patch::Json).map_err(kube::Error::SerdeError)
}

fn locate<K: Kind>(namespace: &str) -> Request {
    Request::new(K::url_path(&(), Some(namespace).filter(|namespace| !namespace.is_empty())))
}

fn locate_object<K: Kind>(object: &K) -> Request {
    locate::<K>(object.meta().namespace.as_deref().unwrap_or_default())
}

fn encode(object: &impl Serialize) -> kube::Result<Vec<u8>> {
    serde_json::to_vec(object).map_err(kube::Error::SerdeError)
}

fn decode<K: Decode>(text: &str) -> kube::Result<K> {
    K::decode(text.as_bytes()).map_err(|unread| kube::Error::SerdeError(serde_json::Error::custom(unread)))
}

fn decode_metadata(text: &str) -> kube::Result<ObjectMeta> {
    #[derive(Deserialize)]
    struct Object<'a> {
        #[serde(borrow)]
        metadata: &'a RawValue,
    }
    decode(serde_json::from_str::<Object<'_>>(text).map_err(kube::Error::SerdeError)?.metadata.get())
}

fn split_list(text: &str) -> kube::Result<Vec<&RawValue>> {
    #[derive(Deserialize)]
    struct List<'a> {
        /// An empty list may be `null`. But an answer without this field is no list, and must not count as empty.
        #[serde(borrow, deserialize_with = "Option::deserialize")]
        items: Option<Vec<&'a RawValue>>,
    }
    Ok(serde_json::from_str::<List<'_>>(text).map_err(kube::Error::SerdeError)?.items.unwrap_or_default())
}
