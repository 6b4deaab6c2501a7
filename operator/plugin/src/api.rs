//! Talks to the API server, and turns its errors into sentences.

mod dry_run;

use std::{fmt::Display, marker::PhantomData, pin::pin, time::Duration};

use futures::AsyncReadExt;
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::{
    Client, Config,
    api::{DeleteParams, GetParams, ListParams, LogParams, Patch, PatchParams, PostParams, Preconditions},
    client::Body,
    config::{KubeConfigOptions, Kubeconfig},
    core::Request,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(crate) use self::dry_run::{Answer, Write};
use crate::{
    cli::Connection,
    error::{Error, Result},
    json::Fields,
    objects::{Backup, Cluster, Object, Schedule},
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Flux removes the fields of every manager whose name begins with `kubectl`, which would erase a request that has to wait.
const FIELD_MANAGER: &str = "pgherd-plugin";

/// A kind of object: its `apiVersion`, and its plural.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Kind(pub &'static str, pub &'static str);

/// One of pgherd's own kinds, with the type of its objects.
pub(crate) struct Own<T>(pub Kind, PhantomData<T>);

impl<T> Copy for Own<T> {}

impl<T> Clone for Own<T> {
    fn clone(&self) -> Self {
        *self
    }
}

/// A kind, and how its objects are read: pgherd's own into their types, and all others as free JSON.
pub(crate) trait Resource: Copy {
    type Object;

    fn kind(self) -> Kind;

    fn read(json: Value) -> Result<Self::Object>;
}

impl Resource for Kind {
    type Object = Value;

    fn kind(self) -> Kind {
        self
    }

    fn read(json: Value) -> Result<Value> {
        Ok(json)
    }
}

impl<Spec: DeserializeOwned, Status: DeserializeOwned> Resource for Own<Object<Spec, Status>> {
    type Object = Object<Spec, Status>;

    fn kind(self) -> Kind {
        self.0
    }

    fn read(json: Value) -> Result<Self::Object> {
        Object::read(json)
    }
}

pub(crate) const PGHERD: &str = "pgherd.dev/v1alpha1";
pub(crate) const CLUSTERS: Own<Cluster> = Own(Kind(PGHERD, "postgresclusters"), PhantomData);
pub(crate) const BACKUPS: Own<Backup> = Own(Kind(PGHERD, "backups"), PhantomData);
pub(crate) const SCHEDULES: Own<Schedule> = Own(Kind(PGHERD, "backupschedules"), PhantomData);
pub(crate) const PODS: Kind = Kind("v1", "pods");
pub(crate) const CLAIMS: Kind = Kind("v1", "persistentvolumeclaims");
pub(crate) const CLASSES: Kind = Kind("storage.k8s.io/v1", "storageclasses");
pub(crate) const EVENTS: Kind = Kind("v1", "events");
pub(crate) const LEASES: Kind = Kind("coordination.k8s.io/v1", "leases");

/// The API server, for one namespace.
#[derive(Clone)]
pub(crate) struct Api {
    client: Client,
    server: String,
    timeout: Duration,
    /// Empty for all namespaces.
    pub namespace: String,
}

impl Api {
    pub(crate) async fn connect(flags: &Connection) -> Result<Self> {
        let unusable = |error: &dyn Display| Error::Failed(format!("The kubeconfig can't be used: {error}"));
        let options = KubeConfigOptions { context: flags.context.clone(), ..KubeConfigOptions::default() };
        let is_chosen = flags.kubeconfig.is_some() || flags.context.is_some() || std::env::var("KUBECONFIG").is_ok();
        let config = match flags.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from) {
            Ok(file) => Config::from_custom_kubeconfig(file, &options).await,
            // A pod's own Kubernetes must not stand in for the one that the user chose.
            Err(error) if is_chosen => Err(error),
            Err(error) => Config::incluster().or(Err(error)),
        };
        let mut config = config.map_err(|error| unusable(&error))?;
        if flags.user.is_some() {
            config.auth_info.impersonate.clone_from(&flags.user);
        }
        let timeout = flags.request_timeout.unwrap_or(REQUEST_TIMEOUT);
        Ok(Self {
            server: config.cluster_url.to_string(),
            timeout: if timeout.is_zero() { Duration::MAX } else { timeout },
            namespace: flags.namespace.clone().unwrap_or_else(|| config.default_namespace.clone()),
            client: Client::try_from(config).map_err(|error| unusable(&error))?,
        })
    }

    pub(crate) fn within(&self, namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), ..self.clone() }
    }

    pub(crate) async fn get<R: Resource>(&self, kind: R, name: &str) -> Result<R::Object> {
        let kind = kind.kind();
        match self.send("get", kind, self.path(kind).get(name, &GetParams::default())?).await {
            Err(Error::NotFound(why)) if kind == CLUSTERS.kind() => match self.list(kind, &ListParams::default()).await
            {
                Ok(clusters) => Err(Error::NotFound(format!("{why}. {}", name_clusters(name, &clusters)))),
                // The user may lack the right to list. The first error is the one that counts.
                Err(_) => Err(Error::NotFound(why)),
            },
            outcome => R::read(outcome?),
        }
    }

    /// None if the object or its kind does not exist.
    pub(crate) async fn find<R: Resource>(&self, kind: R, name: &str) -> Result<Option<R::Object>> {
        let kind = kind.kind();
        match self.send("get", kind, self.path(kind).get(name, &GetParams::default())?).await {
            Err(Error::NotFound(_)) => Ok(None),
            outcome => R::read(outcome?).map(Some),
        }
    }

    /// The API server's time, in whole seconds. This machine's own clock may be wrong.
    pub(crate) async fn time(&self) -> Result<Option<Timestamp>> {
        let request = Request::new("").get("version", &GetParams::default())?;
        let answer = self.finish("get", Kind("", "version"), self.client.send(request.map(Body::from))).await?;
        let date = answer.headers().get(http::header::DATE);
        Ok(date.and_then(|date| DateTimeParser::new().parse_timestamp(date.as_bytes()).ok()))
    }

    pub(crate) async fn list<R: Resource>(&self, kind: R, selection: &ListParams) -> Result<Vec<R::Object>> {
        let kind = kind.kind();
        let mut list = self.send("list", kind, self.path(kind).list(selection)?).await?;
        let items = list.get_mut("items").and_then(Value::as_array_mut).map(std::mem::take);
        items.into_iter().flatten().map(R::read).collect()
    }

    pub(crate) async fn create(&self, kind: impl Resource, object: &Value) -> Result<Value> {
        let kind = kind.kind();
        let options = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
        self.send("create", kind, self.path(kind).create(&options, object.to_string().into_bytes())?).await
    }

    /// Merges a patch into a cluster. Fails with [`Error::Conflict`] if the cluster has changed since it was read.
    pub(crate) async fn patch(&self, cluster: &Cluster, patch: Value) -> Result<Cluster> {
        Cluster::read(self.patch_as(CLUSTERS.kind(), &cluster.json, patch).await?)
    }

    /// The same for an object of any kind.
    pub(crate) async fn patch_as(&self, kind: Kind, object: &Value, mut patch: Value) -> Result<Value> {
        patch["metadata"]["resourceVersion"] = object.at("metadata.resourceVersion").clone();
        let options = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        self.send("patch", kind, self.path(kind).patch(object.name(), &options, &Patch::Merge(patch))?).await
    }

    /// Fails with [`Error::Conflict`] if the object has changed since it was read.
    pub(crate) async fn delete(&self, kind: Kind, object: &Value) -> Result<()> {
        let [uid, resource_version] =
            ["metadata.uid", "metadata.resourceVersion"].map(|path| Some(object.text(path).to_owned()));
        let options = DeleteParams::default().preconditions(Preconditions { uid, resource_version });
        self.send("delete", kind, self.path(kind).delete(object.name(), &options)?).await.map(drop)
    }

    /// A log is in the database's encoding, which need not be UTF-8.
    pub(crate) async fn log(&self, pod: &str, options: &LogParams) -> Result<String> {
        let request = self.path(PODS).logs(pod, options)?;
        let read = async {
            let mut bytes = Vec::new();
            let mut stream = pin!(self.client.request_stream(request).await?);
            stream.read_to_end(&mut bytes).await.map_err(kube::Error::ReadEvents)?;
            Ok(String::from_utf8_lossy(&bytes).into_owned())
        };
        self.finish("get", Kind("v1", "pods/log"), read).await
    }

    /// Fails with [`Error::Forbidden`] unless the user has this right.
    pub(crate) async fn require(&self, verb: &str, kind: impl Resource, name: &str) -> Result<()> {
        let kind = kind.kind();
        let (resource, subresource) = kind.1.split_once('/').unwrap_or((kind.1, ""));
        let group = kind.0.split_once('/').unwrap_or_default().0;
        let review = json!({"spec": {"resourceAttributes": {
            "namespace": self.namespace, "verb": verb, "group": group,
            "resource": resource, "subresource": subresource, "name": name,
        }}});
        let reviews = Kind("authorization.k8s.io/v1", "selfsubjectaccessreviews");
        let answer = self.within("").create(reviews, &review).await?;
        if answer.at("status.allowed") == true { Ok(()) } else { Err(self.forbidden(verb, kind)) }
    }

    fn path(&self, Kind(version, plural): Kind) -> Request {
        let root = if version.contains('/') { "apis" } else { "api" };
        Request::new(match self.namespace.as_str() {
            "" => format!("/{root}/{version}/{plural}"),
            namespace => format!("/{root}/{version}/namespaces/{namespace}/{plural}"),
        })
    }

    async fn send(&self, verb: &str, kind: Kind, request: http::Request<Vec<u8>>) -> Result<Value> {
        self.finish(verb, kind, self.client.request(request)).await
    }

    async fn finish<T>(&self, verb: &str, kind: Kind, call: impl Future<Output = kube::Result<T>>) -> Result<T> {
        let unreachable = |why| Error::Unreachable { server: self.server.clone(), why };
        let status = match tokio::time::timeout(self.timeout, call).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(kube::Error::Api(status))) => status,
            Ok(Err(kube::Error::Auth(error))) => return Err(Error::Failed(format!("Failed to log in: {error}"))),
            Ok(Err(error)) => return Err(unreachable(find_cause(&error))),
            Err(_) => return Err(unreachable(format!("--request-timeout of {:?} is over", self.timeout))),
        };
        Err(match status.code {
            // A webhook chooses its own code, and one that is down gives 500.
            _ if is_of_admission(&status.message) => Error::Failed(status.message),
            401 => Error::Failed(format!("{} does not accept your credentials. Log in again.", self.server)),
            // Quotas and admission policies also answer 403, and their own words say more.
            403 if status.message.contains(&format!("cannot {verb} resource")) => self.forbidden(verb, kind),
            404 if status.details.as_ref().is_none_or(|details| details.name.is_empty()) => {
                Error::NotFound(format!("{} knows no {}. Is pgherd installed there?", self.server, kind.1))
            }
            404 => Error::NotFound(format!("{} in namespace {}", status.message, self.namespace)),
            409 => Error::Conflict(status.message),
            429 | 500.. => unreachable(status.message),
            _ => Error::Failed(status.message),
        })
    }

    fn forbidden(&self, verb: &str, kind: Kind) -> Error {
        let place = if self.namespace.is_empty() { "all namespaces" } else { &self.namespace };
        Error::Forbidden(format!("{verb} {} in {place}", kind.1))
    }
}

/// Whether the API server passes on the verdict of an admission policy, or the verdict or the failure of a webhook.
pub(crate) fn is_of_admission(message: &str) -> bool {
    ["admission webhook ", "failed calling webhook ", "ValidatingAdmissionPolicy "]
        .iter()
        .any(|it| message.contains(it))
}

fn find_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), find_cause)
}

/// What the user may have meant by a cluster that does not exist.
fn name_clusters(asked: &str, clusters: &[Value]) -> String {
    let known: Vec<&str> = clusters.iter().map(Fields::name).collect();
    match known.iter().find(|cluster| pgherd_crds::names::ordinal(cluster, asked).is_some()) {
        Some(cluster) => format!("{asked} is the name of an instance; its cluster is {cluster}."),
        None if known.is_empty() => {
            "There is no cluster in that namespace; kubectl pgherd -A lists all of them.".to_owned()
        }
        None => format!("The clusters there are: {}.", known.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_that_is_not_found_is_answered_with_those_that_exist() {
        let clusters = ["blog", "shop"].map(|name| json!({"metadata": {"name": name}}));
        assert_eq!(name_clusters("shp", &clusters), "The clusters there are: blog, shop.");
        assert_eq!(name_clusters("shop-0", &clusters), "shop-0 is the name of an instance; its cluster is shop.");
        assert!(name_clusters("shop", &[]).contains("-A"));
    }
}
