//! How an agent reads and writes the register in its Lease.
//!
//! Reads are quorum reads (a GET without resourceVersion). Writes are a PUT of the whole Lease with the resourceVersion that
//! was read, so that of two writers one gets [`RegisterError::Conflict`].

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::future::BoxFuture;
use jiff::Timestamp;
use k8s_openapi::{api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::MicroTime};
use kube::{Api, Client, api::PostParams};
use pgherd_core::{
    cluster::{
        mark::MARK_ANNOTATION,
        register::{LSN_ANNOTATION, LSN_LIMIT_ANNOTATION, LeaseView, Position, Register, holder_identity},
    },
    postgres::lsn::Lsn,
};
use pgherd_protocol::lease::{RegisterError, StoredRegister, insert_register, parse_lease};
use tokio::time::timeout;

use crate::{
    base::clock::Boottime,
    lease::{store::RegisterStore, watch::LeaseWatch},
};

/// One request must not take longer: a renewal that hangs is a renewal that failed, and two that come late still fit into
/// the fencing time (8 s, counted from before each was sent).
const REQUEST_TIMEOUT: Duration = Duration::from_millis(3_500);

/// The Lease of one cluster, as its agents use it.
pub struct KubernetesRegister {
    api: Api<Lease>,
    name: String,
    /// What was read or written last, so that a renewal is one request.
    last: Mutex<Option<StoredRegister>>,
    watch: LeaseWatch,
}

impl KubernetesRegister {
    /// The Lease `name` in `namespace`.
    #[must_use]
    pub fn new(client: Client, namespace: &str, name: &str) -> Self {
        let api = Api::namespaced(client, namespace);
        Self { api, name: name.to_owned(), last: Mutex::new(None), watch: LeaseWatch::default() }
    }

    /// Watches the Lease; never ends.
    pub async fn watch(&self) {
        self.watch.run(&self.api, &self.name).await;
    }

    fn last(&self) -> MutexGuard<'_, Option<StoredRegister>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What a request answered in time. It is remembered.
    async fn take(
        &self,
        request: impl Future<Output = Result<Lease, kube::Error>>,
    ) -> Result<StoredRegister, RegisterError> {
        let answer = timeout(REQUEST_TIMEOUT, request).await;
        let stored = parse_lease(answer.map_err(|_| RegisterError::Unreachable("no answer in time".into()))??)?;
        *self.last() = Some(stored.clone());
        Ok(stored)
    }

    async fn put(
        &self,
        version: &str,
        register: &Register,
        position: Option<Position>,
    ) -> Result<LeaseView, RegisterError> {
        let known = self.last().clone().filter(|known| known.view.version == version);
        let known = match known {
            Some(known) => known,
            None => self.take(self.api.get(&self.name)).await?,
        };
        if known.view.version != version {
            return Err(RegisterError::Conflict);
        }
        let renewed = render_renewal(known.lease, register, position)?;
        Ok(self.take(self.api.replace(&self.name, &PostParams::default(), &renewed)).await?.view)
    }
}

impl RegisterStore for std::sync::Arc<KubernetesRegister> {
    fn read(&self) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        Box::pin(async move { Ok(self.take(self.api.get(&self.name)).await?.view) })
    }

    fn replace(
        &self,
        version: String,
        register: Register,
        position: Option<Position>,
    ) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        Box::pin(async move { self.put(&version, &register, position).await })
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.watch.changed())
    }

    fn watched(&self) -> Option<(String, Boottime)> {
        self.watch.last_version()
    }

    fn watched_position(&self) -> Option<Lsn> {
        self.watch.last_position()
    }
}

/// The Lease with this register in it, renewed now.
fn render_renewal(mut lease: Lease, register: &Register, position: Option<Position>) -> Result<Lease, RegisterError> {
    insert_register(&mut lease, register)?;
    if let Some(position) = position {
        let annotations = lease.metadata.annotations.get_or_insert_default();
        annotations.insert(LSN_ANNOTATION.to_owned(), position.flushed.to_string());
        annotations.insert(LSN_LIMIT_ANNOTATION.to_owned(), position.limit.to_string());
        if let Some(mark) = position.mark {
            annotations
                .insert(MARK_ANNOTATION.to_owned(), serde_json::to_string(&mark).map_err(RegisterError::Serialize)?);
        }
    }
    let spec = lease.spec.get_or_insert_default();
    spec.holder_identity = register.holder.as_ref().map(holder_identity);
    // Nobody compares this time: it is for people, and it makes every renewal a change.
    spec.renew_time = Some(MicroTime(Timestamp::now()));
    Ok(lease)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use axum::{BoxError, body::to_bytes};
    use http::{Request, Response};
    use kube::client::Body;
    use pgherd_core::cluster::register::{REGISTER_ANNOTATION, Term};
    use serde_json::{Value, json};

    use super::*;

    /// As commit f72f63d wrote it. It must be read for ever.
    fn released() -> Lease {
        let register = r#"{"term":2,"sealTerm":2,"holder":{"pod":"old-0","podUid":"f24e1634-60a7-4076-9839-e7f3db0226ab","bootNonce":"9bd2d1c8-1ae7-4a27-9c39-f7f67d954ac4","address":"10.244.3.23","member":"b148f5fe-1bb9-4a56-aa6c-7e1326b6e3ac"},"released":false,"timeline":2,"systemId":"7720453853481369622","quorum":{"voters":[{"member":"fb39893a-e63a-42ed-b74f-0a316f1913be","pod":"old-1"}],"acks":1},"forks":[{"term":2,"parentTerm":1,"parentTimeline":1}],"failover":{"from":"old-1","reason":"switchover requested","detectMs":1509,"beganAtMs":1797558268337,"claimedAtMs":1797558268670,"kind":"Switchover","candidates":[{"pod":"old-0","timeline":1,"lsn":"0/80000A0","why":"the only candidate that answered"}],"possibleLossBytes":0}}"#;
        let annotations =
            json!({REGISTER_ANNOTATION: register, LSN_ANNOTATION: "0/9048C38", LSN_LIMIT_ANNOTATION: "0/9049BF2"});
        let metadata = json!({"name": "old", "resourceVersion": "7007", "annotations": annotations});
        serde_json::from_value(json!({"metadata": metadata})).unwrap()
    }

    #[test]
    fn a_register_of_the_first_release_is_read_and_written_whole() {
        let stored = parse_lease(released()).unwrap();
        assert_eq!((stored.view.register.term, stored.view.version.as_str()), (Term(2), "7007"));
        let position = Position { flushed: Lsn(0x904_8C38), limit: Lsn(0x904_9BF2), mark: None };
        assert_eq!(stored.view.position, position);
        let renewed = render_renewal(stored.lease, &stored.view.register, Some(position)).unwrap();
        assert_eq!(renewed.metadata, released().metadata);
        let holder = "old-0/f24e1634-60a7-4076-9839-e7f3db0226ab/9bd2d1c8-1ae7-4a27-9c39-f7f67d954ac4";
        assert_eq!(renewed.spec.unwrap().holder_identity.as_deref(), Some(holder));
    }

    /// An API server with this Lease, which a PUT of the same version replaces.
    fn serve(lease: &Arc<Mutex<Lease>>) -> Client {
        let lease = Arc::clone(lease);
        let service = tower::service_fn(move |request: Request<Body>| {
            let lease = Arc::clone(&lease);
            async move {
                let sent = to_bytes(axum::body::Body::new(request.into_body()), usize::MAX).await?;
                let mut lease = lease.lock().unwrap();
                if let Ok(sent) = serde_json::from_slice::<Lease>(&sent) {
                    if sent.metadata.resource_version != lease.metadata.resource_version {
                        let refusal = json!({"kind": "Status", "status": "Failure", "reason": "Conflict", "code": 409});
                        return Ok(Response::builder()
                            .status(409)
                            .body(Body::from(refusal.to_string().into_bytes()))?);
                    }
                    *lease = sent;
                    lease.metadata.resource_version = Some("7008".to_owned());
                }
                Ok::<_, BoxError>(Response::new(Body::from(serde_json::to_vec(&*lease)?)))
            }
        });
        Client::new(service, "web")
    }

    #[tokio::test]
    async fn a_damaged_register_is_neither_renewed_nor_overwritten() {
        for (key, value, said) in [
            (REGISTER_ANNOTATION, json!("{\"term\":"), "EOF while parsing"),
            (REGISTER_ANNOTATION, json!("{\"term\":-1,\"sealTerm\":1}"), "invalid value"),
            (REGISTER_ANNOTATION, json!("{\"term\":2,\"sealTerm\":1}"), "sealTerm 1 is below term 2"),
            (REGISTER_ANNOTATION, Value::Null, "it has no annotation pgherd.dev/register"),
            (LSN_ANNOTATION, json!("1/2/3"), "pgherd.dev/lsn: \"1/2/3\" is not a log sequence number"),
            (LSN_LIMIT_ANNOTATION, json!(""), "pgherd.dev/lsn-limit: \"\" is not a log sequence number"),
        ] {
            let lease = Arc::new(Mutex::new(released()));
            let store = Arc::new(KubernetesRegister::new(serve(&lease), "web", "old"));
            let read = store.read().await.unwrap();
            let read = store.replace(read.version, read.register, None).await.unwrap();
            let damaged = {
                let mut lease = lease.lock().unwrap();
                let annotations = lease.metadata.annotations.as_mut().unwrap();
                annotations.remove(key);
                annotations.extend(value.as_str().map(|value| (key.to_owned(), value.to_owned())));
                lease.metadata.resource_version = Some("7009".to_owned());
                lease.clone()
            };
            // So a primary finds out: its renewal meets a conflict, and what it reads then it can't renew.
            let renewal = store.replace(read.version, read.register, Some(read.position)).await;
            assert!(matches!(renewal, Err(RegisterError::Conflict)), "{renewal:?}");
            let error = store.read().await.unwrap_err();
            assert!(
                matches!(&error, RegisterError::Malformed { lease, detail } if lease == "old" && detail.contains(said)),
                "{error}"
            );
            assert_eq!(*lease.lock().unwrap(), damaged);
        }
    }
}
