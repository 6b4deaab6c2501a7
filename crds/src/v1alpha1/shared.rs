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
    /// The Secret's key that has the access key id. Default: `accessKeyId`, `AWS_ACCESS_KEY_ID` or `ACCESS_KEY_ID`,
    /// whichever exists.
    #[x_kube(validation = Rule::new("self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')").message("accessKeyIdKey must be a key of the Secret: letters, digits, '-', '_' and '.'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub access_key_id_key: Option<String>,
    /// The Secret's key that has the secret access key. Default: `secretAccessKey`, `AWS_SECRET_ACCESS_KEY`,
    /// `SECRET_ACCESS_KEY` or `ACCESS_SECRET_KEY`, whichever exists.
    #[x_kube(validation = Rule::new("self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')").message("secretAccessKeyKey must be a key of the Secret: letters, digits, '-', '_' and '.'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_access_key_key: Option<String>,
    /// The Secret's key that has the session token of temporary credentials. Default: `sessionToken`,
    /// `AWS_SESSION_TOKEN` or `ACCESS_SESSION_TOKEN`, if one of them exists.
    #[x_kube(validation = Rule::new("self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')").message("sessionTokenKey must be a key of the Secret: letters, digits, '-', '_' and '.'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub session_token_key: Option<String>,
}

/// An object store: one that speaks S3, Azure Blob Storage or Google Cloud Storage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!self.endpoint.startsWith('http://') || (has(self.allowHttp) && self.allowHttp) || self.endpoint.matches(r'^http://([-A-Za-z0-9]+|127[.][-.A-Za-z0-9]*|\\[[0:]*1\\]|[-.A-Za-z0-9]*[.]svc([.][-.A-Za-z0-9]*)?|[-.A-Za-z0-9]*[.]cluster[.]local)(:[0-9]+)?/?$')")
    .message("endpoint: http:// is not encrypted, so outside the Kubernetes cluster it needs allowHttp: true; better use https://"))]
#[x_kube(validation = Rule::new("!has(self.azure) || !has(self.google)").message("set either azure or google, not both"))]
#[x_kube(validation = Rule::new("has(self.google) || !self.bucket.contains('_')").message("bucket may contain '_' only with google"))]
#[x_kube(validation = Rule::new("!has(self.region) || !(has(self.azure) || has(self.google))").message("region is only for S3: leave it out with azure or google"))]
#[x_kube(validation = Rule::new("!has(self.azure) || has(self.azure.clientId) != has(self.credentialsSecretRef)").message("azure needs either credentialsSecretRef, or azure.clientId with azure.tenantId, and not both"))]
pub struct ObjectStore {
    /// The address of the store, as `https://host:port`. Put an IPv6 address in brackets. `http://` needs `allowHttp:
    /// true`, unless the host is a loopback address or a name inside Kubernetes.
    #[x_kube(validation = Rule::new("self.matches(r'^https?://([A-Za-z0-9.-]+|\\[[0-9A-Fa-f:.]+\\])(:[0-9]{1,5})?/?$')").message("endpoint must look like https://host:port, without user, path or query"))]
    #[schemars(length(max = 300))]
    pub endpoint: String,
    /// The bucket, or on Azure the container. It must exist.
    #[x_kube(validation = Rule::new("!self.contains('/')").message("bucket is a name alone: for s3://backups/team/db, write bucket: backups and prefix: team/db"))]
    #[x_kube(validation = Rule::new("self.contains('/') || self.matches('^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$')").message("bucket must have 3 to 63 characters of a-z, 0-9, '.' and '-', and with google also '_'"))]
    pub bucket: String,
    /// The text that every key begins with. A slash at its end makes no difference. Default: the namespace's name, which keeps namespaces apart.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9_.=-]+(/[A-Za-z0-9_.=-]+)*/?$') && !self.split('/').exists(p, p == '.' || p == '..')").message("prefix must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300))]
    pub prefix: Option<String>,
    /// Region that requests are signed for. Default: us-east-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// If true, `endpoint` may use `http://` with any host. Anybody on the network can then change what is sent, and
    /// read it unless `encryption` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_http: Option<bool>,
    /// A Secret with the store's keys. Default: the role that Amazon EKS gives the pods' ServiceAccounts, by an
    /// annotation (see `serviceAccount`) or by EKS Pod Identity. The node's role is never used. On Azure it has
    /// the key `accountKey` or `sasToken`, and on Google the key `serviceAccountKey`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<CredentialsReference>,
    /// Secret with the key `ca.crt`: PEM certificates to trust instead of the public ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<LocalReference>,
    /// If true, objects are addressed as `https://host/bucket/key`. If false, as `https://bucket.host/key`, which
    /// Alibaba Cloud OSS needs. Default: true. With `azure` the default is false, and true puts the account into the path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path_style: Option<bool>,
    /// Set this if the store is Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureStore>,
    /// Set this to `{}` if the store is Google Cloud Storage. Without `credentialsSecretRef`, the pods use Workload Identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub google: Option<GoogleStore>,
}

/// A storage account of Azure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.clientId) == has(self.tenantId)").message("workload identity needs both clientId and tenantId"))]
pub struct AzureStore {
    /// The name of the storage account.
    #[x_kube(validation = Rule::new("self.matches('^[a-z0-9]{3,24}$')").message("account must have 3 to 24 characters of a-z and 0-9"))]
    #[schemars(length(max = 64))]
    pub account: String,
    /// For workload identity: the client ID of the identity that trusts the pods' ServiceAccount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub client_id: Option<String>,
    /// For workload identity: the ID of that identity's tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub tenant_id: Option<String>,
}

/// Google Cloud Storage, which has no settings of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct GoogleStore {}

/// A condition in the standard form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// What the condition is about, in CamelCase.
    #[serde(rename = "type")]
    pub type_: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// A status word, for programs to compare.
    pub reason: String,
    /// An explanation for people.
    pub message: String,
    /// When `status` last changed, RFC 3339.
    pub last_transition_time: String,
    /// The generation of the spec that this condition describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}
