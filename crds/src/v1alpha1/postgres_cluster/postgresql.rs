//! What a cluster says of PostgreSQL itself: its parameters, and who may connect how.

mod parameters;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::parameters::Parameters;
use crate::v1alpha1::shared::LocalReference;

/// PostgreSQL settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Postgresql {
    /// Parameters of postgresql.conf. Any may be set, except those for archiving, TLS, replication and durability. The condition
    /// `InstancesCurrent` names a parameter that was left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Parameters>,
    /// Rules of pg_hba.conf. They come after pgherd's internal rules, and before the last rule, which admits every role
    /// by password. They apply to clients with TLS, and with `tls.mode: Optional` to all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100))]
    pub pg_hba: Option<Vec<HbaRule>>,
    /// Images with the files of extensions that PostgreSQL's image lacks, such as pgvector. A change restarts the instances one by one.
    /// Create the extensions with `roles[].databases[].extensions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20), extend("x-kubernetes-list-type" = "map"), extend("x-kubernetes-list-map-keys" = ["name"]))]
    pub extension_images: Option<Vec<ExtensionImage>>,
    /// Whether a query that would exceed the memory limit fails alone. A change needs no restart. Default: `Enabled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_guard: Option<MemoryGuard>,
    /// Whether a new primary and a restarted instance warm their cache. A change needs no restart. Default: `Enabled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_warming: Option<CacheWarming>,
    /// Whether each instance keeps a day of its load for `kubectl pgherd top`. A change needs no restart. Default: `Enabled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity_history: Option<ActivityHistory>,
    /// The format of PostgreSQL's log. A change needs no restart. Default: `Text`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_format: Option<LogFormat>,
}

/// The format of PostgreSQL's log. With `JSON`, each record is one line. Default: `Text`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LogFormat {
    /// As PostgreSQL writes it.
    #[default]
    Text,
    /// One object for each record.
    #[serde(rename = "JSON")]
    Json,
}

/// `Enabled`: each instance keeps a day of its load on its volume, with the statements but without their literals and comments.
/// `Disabled`: that history is deleted, and `kubectl pgherd top` shows only the present. Default: `Enabled`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ActivityHistory {
    /// The history is kept.
    #[default]
    Enabled,
    /// No history is kept.
    Disabled,
}

/// How an instance fills its cache. `Enabled`: it reads the pages of the primary's buffers before a switchover, and after a failover
/// or a restart. `Disabled`: only queries fill the cache. Default: `Enabled`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CacheWarming {
    /// The instance reads ahead of the queries.
    #[default]
    Enabled,
    /// Only queries fill the cache.
    Disabled,
}

/// What happens when queries would exceed `resources.limits.memory`. `Enabled`: pgherd ends the largest sessions, and the
/// others go on. `Disabled`: the kernel kills PostgreSQL, which ends all sessions. Default: `Enabled`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MemoryGuard {
    /// The largest queries fail.
    #[default]
    Enabled,
    /// The kernel decides.
    Disabled,
}

/// An image with an extension's modules, control files and scripts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExtensionImage {
    /// The files are copied to `/extensions/<name>`.
    #[x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')").message("name must have small letters, digits and '-'"))]
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// The image. It must be built for the cluster's major version of PostgreSQL, and for the operating system of its image.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')").message("image must be an image reference without spaces"))]
    #[schemars(length(min = 1, max = 500))]
    pub image: String,
    /// The image's folder with the modules, such as `usr/lib/postgresql/18/lib`. Default: `lib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub lib_folder: Option<String>,
    /// The image's folder that contains the folder `extension`, such as `usr/share/postgresql/18`. Default: `share`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub share_folder: Option<String>,
    /// Folders of the image with shared libraries that the extension needs, such as `system`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 10), inner(length(min = 1, max = 100)))]
    pub system_libraries: Option<Vec<String>>,
}

/// Encryption of connections, and certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// Whether clients need TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<TlsMode>,
    /// Further names and addresses for the server's certificate, such as db.example.com. The addresses of load
    /// balancers in `services` are added automatically.
    #[x_kube(validation = Rule::new("self.all(name, isIP(name) || name.matches('^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))")
        .message("altNames must be DNS names in small letters, or IP addresses"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), inner(length(min = 1, max = 253)))]
    pub alt_names: Option<Vec<String>>,
    /// A Secret with your own server certificate, in the keys that cert-manager writes: `tls.crt`, `tls.key` and
    /// `ca.crt`. It must be valid for `*.<cluster>-pods`, `<cluster>-rw` and `<cluster>-ro`, each followed by
    /// `.<namespace>.svc`. Default: a certificate from the cluster's own CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<LocalReference>,
    /// A Secret whose `ca.crt` has further CAs for clients that a `pgHba` rule admits by `cert`. Their certificates
    /// can't log in as pgherd's internal roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_ca_secret_ref: Option<LocalReference>,
}

/// Whether clients need TLS. `Required`: a client without TLS is refused. `Optional`: it may log in with its password,
/// and its traffic can be read on the network. Replication always uses TLS. Default: `Required`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsMode {
    /// A client without TLS is refused.
    #[default]
    Required,
    /// Clients with and without TLS are let in.
    Optional,
}

/// One entry of pg_hba.conf.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HbaRule {
    /// A database, `all`, `sameuser` or `samerole`. Separate several with commas.
    #[x_kube(validation = Rule::new("!self.contains('\"') && !self.contains('\\n') && !self.contains('\\r')").message("database must be all, or a name without quotes and line breaks"))]
    #[schemars(length(min = 1, max = 250))]
    pub database: String,
    /// A role, `all`, or `+name` for the members of a role. Separate several with commas.
    #[x_kube(validation = Rule::new("!self.contains('\"') && !self.contains('\\n') && !self.contains('\\r')").message("user must be all, or a name without quotes and line breaks"))]
    #[schemars(length(min = 1, max = 250))]
    pub user: String,
    /// CIDR such as 10.0.0.0/8, or `all`.
    #[x_kube(validation = Rule::new("self == 'all' || isCIDR(self)").message("address must be a CIDR such as 10.0.0.0/8, or all"))]
    #[schemars(length(min = 1, max = 60))]
    pub address: String,
    /// How the client logs in. `scram-sha-256`: with a password. `md5`: with a password, which may also be stored as
    /// MD5. `cert`: with a certificate whose common name is the role, from the cluster's CA or `tls.clientCaSecretRef`.
    /// `reject`: the client is refused.
    pub method: HbaMethod,
}

/// The login of a physical replica outside the cluster. It needs TLS and its password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutsideReplica {
    /// A role with the right `REPLICATION`, which can read all data. It must exist already, or be declared in `roles`.
    #[schemars(length(min = 1, max = 63))]
    pub role: String,
    /// The addresses from which it may connect, as a CIDR such as 10.0.0.0/8. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 60))]
    pub address: Option<String>,
}

/// Authentication methods that are safe over a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HbaMethod {
    /// Password, proven without sending it.
    #[serde(rename = "scram-sha-256")]
    ScramSha256,
    /// For roles whose password is stored as MD5, as older servers did; all others are asked as by `scram-sha-256`.
    #[serde(rename = "md5")]
    Md5,
    /// Client certificate signed by the cluster's CA, whose common name is the role.
    #[serde(rename = "cert")]
    Cert,
    /// No access.
    #[serde(rename = "reject")]
    Reject,
}
