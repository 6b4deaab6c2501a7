//! Parts that several kinds share.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The name of an object in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalReference {
    /// The object's name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// One key of an object in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyReference {
    /// The object's name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// The Secret with the keys of an object store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CredentialsReference {
    /// The Secret's name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Its key with the access key's id. Default: `accessKeyId`, `AWS_ACCESS_KEY_ID` or `ACCESS_KEY_ID`, whichever is there.
    #[x_kube(validation = Rule::new("self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')").message("accessKeyIdKey must be a key of the Secret: letters, digits, '-', '_' and '.'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub access_key_id_key: Option<String>,
    /// Its key with the secret access key. Default: `secretAccessKey`, `AWS_SECRET_ACCESS_KEY`, `SECRET_ACCESS_KEY` or
    /// `ACCESS_SECRET_KEY`, whichever is there.
    #[x_kube(validation = Rule::new("self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')").message("secretAccessKeyKey must be a key of the Secret: letters, digits, '-', '_' and '.'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_access_key_key: Option<String>,
    /// Its key with the session token of temporary credentials. Default: `sessionToken`, `AWS_SESSION_TOKEN` or `ACCESS_SESSION_TOKEN`,
    /// if one of them is there.
    #[x_kube(validation = Rule::new("self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')").message("sessionTokenKey must be a key of the Secret: letters, digits, '-', '_' and '.'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub session_token_key: Option<String>,
}

/// An S3-compatible object store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!self.endpoint.startsWith('http://') || (has(self.allowHttp) && self.allowHttp) || self.endpoint.matches(r'^http://([-A-Za-z0-9]+|127[.][-.A-Za-z0-9]*|\\[[0:]*1\\]|[-.A-Za-z0-9]*[.]svc([.][-.A-Za-z0-9]*)?|[-.A-Za-z0-9]*[.]cluster[.]local)(:[0-9]+)?/?$')")
    .message("endpoint: http:// is not encrypted, so outside the Kubernetes cluster it needs allowHttp: true; better use https://"))]
pub struct ObjectStore {
    /// Address of the store, `https://host:port`; an IPv6 address stands in brackets. `http://` goes to a loopback or cluster-internal name;
    /// to any other host it needs `allowHttp: true`.
    #[x_kube(validation = Rule::new("self.matches(r'^https?://([A-Za-z0-9.-]+|\\[[0-9A-Fa-f:.]+\\])(:[0-9]{1,5})?/?$')").message("endpoint must look like https://host:port, without user, path or query"))]
    #[schemars(length(max = 300))]
    pub endpoint: String,
    /// The bucket. It must exist.
    #[x_kube(validation = Rule::new("!self.contains('/')").message("bucket is a name alone: for s3://backups/team/db, write bucket: backups and prefix: team/db"))]
    #[x_kube(validation = Rule::new("self.contains('/') || self.matches('^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$')").message("bucket must have 3 to 63 characters of a-z, 0-9, '.' and '-'"))]
    pub bucket: String,
    /// Put before every key; a slash at its end makes no difference. Without it the namespace's name is used, so that namespaces don't mix.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9_.=-]+(/[A-Za-z0-9_.=-]+)*/?$') && !self.split('/').exists(p, p == '.' || p == '..')").message("prefix must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300))]
    pub prefix: Option<String>,
    /// Region that requests are signed for. Default: us-east-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// True: `endpoint` may be `http://` to any host. Whoever is on the way can then read what is sent, unless `encryption` is set, and
    /// change it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_http: Option<bool>,
    /// Secret with the store's keys. Without it pods use the identity that Amazon EKS gives their ServiceAccounts: a role by annotation
    /// (see `serviceAccount`) or an EKS Pod Identity association; never the role of their node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<CredentialsReference>,
    /// Secret with the key `ca.crt`: PEM certificates to trust instead of the public ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<LocalReference>,
    /// Address objects as `https://host/bucket/key`, not as `https://bucket.host/key`. Default: true, which most stores understand;
    /// Alibaba Cloud OSS wants false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path_style: Option<bool>,
}

/// A condition in the standard form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// What the condition is about, in CamelCase.
    #[serde(rename = "type")]
    pub type_: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// One word for machines.
    pub reason: String,
    /// One sentence for people.
    pub message: String,
    /// When `status` last changed, RFC 3339.
    pub last_transition_time: String,
    /// The generation of the spec that this speaks of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}
