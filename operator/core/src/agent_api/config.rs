//! `instance.json`: what the operator tells every instance of a cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{InitdbOptions, MonitoringConfig, ResumeConfig, SourceServerConfig, StandbyConfig};
use crate::{
    backup::{
        record::{BackupLocation, StoreConfig},
        windows::TransferBudget,
    },
    postgres::{demotion_token::DemotionToken, hba::Admitted, lsn::Lsn},
};

/// How long the parts of failure detection take, in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Timings {
    /// The primary renews its Lease this often.
    pub renew_ms: u64,
    /// Without a renewal for this long, counted from before the last good request was sent, the primary is killed.
    pub fence_ms: u64,
    /// A Lease unchanged for this long on the observer's own clock may be taken over. Longer than `fence_ms` + 1 s.
    pub take_over_ms: u64,
    /// In `Required` mode: the agent unreachable and every reachable voter's receiver silent for this long.
    pub silence_ms: u64,
    /// A stalled primary is kept for this long although a healthy replica could take over.
    #[serde(default = "default_stall_ms", skip_serializing_if = "is_default_stall_ms")]
    pub stall_ms: u64,
    /// In `Required` mode: a successor does not wait for `fence_ms`, so the former primary may still answer reads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_stale_reads: bool,
}

fn default_stall_ms() -> u64 {
    10_000
}

fn is_default_stall_ms(stall_ms: &u64) -> bool {
    *stall_ms == default_stall_ms()
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            renew_ms: 2_000,
            fence_ms: 8_000,
            take_over_ms: 12_000,
            silence_ms: 4_000,
            stall_ms: default_stall_ms(),
            allows_stale_reads: false,
        }
    }
}

/// Where the first data directory of a cluster comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Bootstrap {
    /// An empty cluster by initdb.
    Initdb,
    /// A tar archive of pg_basebackup, recovered with the WAL that it holds and promoted.
    Import {
        /// The store that has it.
        store: StoreConfig,
        /// The whole key of the object.
        key: String,
        /// Where recovery stops.
        target: RecoveryTarget,
    },
    /// A restored backup, recovered to a target and promoted.
    Recovery {
        /// The backup and the archive beside it.
        from: BackupLocation,
        /// Where recovery stops.
        target: RecoveryTarget,
        /// Whose history recovery follows; None for the one that was being written at a target's time, or else the newest.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeline: Option<crate::postgres::timeline::TimelineId>,
        /// Who may refuse the recovery for what the WAL holds.
        #[serde(default, skip_serializing_if = "WalJudge::is_default")]
        judge: WalJudge,
    },
}

/// Who may refuse a recovery for what the WAL holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum WalJudge {
    /// pgherd's reader may, which saves the download and the replay.
    #[default]
    PgherdFirst,
    /// Only PostgreSQL may, because the user has asked to let it try.
    Postgres,
}

impl WalJudge {
    /// The judge for this value of `letPostgresTry`.
    #[must_use]
    pub fn of_option(let_postgres_try: bool) -> Self {
        if let_postgres_try { Self::Postgres } else { Self::PgherdFirst }
    }

    /// The default is left out of `instance.json`, so that the file of an existing cluster does not change.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Where recovery stops.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecoveryTarget {
    /// Recovery stops at the end of the archive.
    Latest,
    /// As soon as the backup is consistent.
    Immediate,
    /// The last commit at or before this time (RFC 3339).
    Time(String),
    /// This position.
    Lsn(Lsn),
    /// A restore point by `pg_create_restore_point`.
    Name(String),
}

/// Which copy a new replica is built from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaSourcePolicy {
    /// The backup where it is usable and cheaper, else an instance.
    #[default]
    Auto,
    /// The backup where it is usable, whatever the cost.
    Backup,
    /// Always an instance.
    Instance,
}

/// A line for pg_hba.conf between pgherd's own and the closing `reject`; always `hostssl`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HbaEntry {
    /// Names of databases and keywords, separated by commas.
    pub database: String,
    /// Names of roles, groups and `all`, separated by commas.
    pub user: String,
    /// CIDR or `all`.
    pub address: String,
    /// `scram-sha-256`, `md5`, `cert` or `reject`.
    pub method: String,
}

/// The login of a physical replica outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaLogin {
    /// The name of one role.
    pub role: String,
    /// A CIDR. None admits all addresses.
    pub address: Option<String>,
}

/// What an instance has to work with; PostgreSQL's defaults follow from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct InstanceSize {
    /// Bytes of memory: its limit, else what it asks for; none: nobody said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<u64>,
    /// Bytes of the volume, as the spec has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<u64>,
    /// It has a limit for huge pages, and so may use them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_huge_pages: bool,
}

/// `instance.json`: the same for every instance of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InstanceConfig {
    /// Stands for all that it says, and for the spec behind it: agents tell by it what they have read.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub revision: String,
    /// The cluster's name; also the Lease's.
    pub cluster: String,
    /// Its namespace.
    pub namespace: String,
    /// The UID of a PostgresCluster that may begin with data from a store. It tells that cluster from an earlier one on the same volumes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// The number of instances asked for.
    pub instances: u32,
    /// The user's PostgreSQL parameters, already validated.
    #[serde(default)]
    pub parameters: BTreeMap<String, String>,
    /// The user's pg_hba.conf entries, already validated.
    #[serde(default)]
    pub hba: Vec<HbaEntry>,
    /// `spec.outsideReplica`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside_replica: Option<ReplicaLogin>,
    /// Clients are let in without TLS as well.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plain_clients: bool,
    /// The superuser is let in over the network, by TLS and its password.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub superuser_clients: bool,
    /// `spec.postgresql.memoryGuard` is `Disabled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_memory_unguarded: bool,
    /// `spec.postgresql.cacheWarming` is `Disabled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_warming: bool,
    /// `spec.postgresql.activityHistory` is `Disabled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_no_history: bool,
    /// `spec.postgresql.logFormat` is `JSON`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logs_json: bool,
    /// Poolers ask this cluster for clients' password verifiers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_pooler: bool,
    /// PostgreSQL also trusts the user's CAs for clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_client_ca: bool,
    /// Roles of `spec.roles` whose passwords something else rotates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub external_passwords: Vec<String>,
    /// Extension images that the spec no longer has. The primary says whether a database still uses them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaving_extension_images: Vec<String>,
    /// The scripts that run in a copy before it admits clients. Their texts are in [`super::paths::COPY_SCRIPTS`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copy_scripts: Vec<super::ScriptPlan>,
    /// The data on the volumes is not proven to be the result of the recovery and of these scripts, so no client may connect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_masking: bool,
    /// Clients don't read from a replica whose lag is above this many milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_replica_lag_ms: Option<u64>,
    /// Memory and volume of each instance.
    #[serde(default)]
    pub size: InstanceSize,
    /// Where the first data directory comes from.
    pub bootstrap: Bootstrap,
    /// `spec.backup.restoreOnCreate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resume: Option<ResumeConfig>,
    /// `synchronous.mode` is `Preferred`: the operator lets a primary write without the replicas that are not there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_write_alone: bool,
    /// The first database may begin empty only if the store is proven to have no backup under the cluster's name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guards_empty_start: bool,
    /// A schedule asks for incremental backups, which need the summaries of the WAL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wants_summaries: bool,
    /// `status.origin`. A restore in place needs it when the data that names it has been moved aside.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The annotation by which a user dismisses lost commits; see [`crate::backup::lost::find_dismissed`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dismissal: Option<String>,
    /// The values of the annotation `pgherd.dev/accept-loss`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_losses: Vec<String>,
    /// Set until a standby cluster has been promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyConfig>,
    /// The cluster on these volumes was demoted with this token, and is to serve again. The agents answer with a [`super::TokenState`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_token: Option<DemotionToken>,
    /// How an empty one is made.
    #[serde(default, skip_serializing_if = "InitdbOptions::is_usual")]
    pub initdb: InitdbOptions,
    /// Metrics of PostgreSQL; none: they are not served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<MonitoringConfig>,
    /// Where backups and WAL go; none means that nothing is archived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreConfig>,
    /// `spec.backup.parallelism`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parallelism: Option<u32>,
    /// Which copy a new replica is built from.
    #[serde(default)]
    pub replica_source: ReplicaSourcePolicy,
    /// Failure detection.
    #[serde(default)]
    pub timings: Timings,
}

impl InstanceConfig {
    /// Which clients pg_hba.conf lets in.
    #[must_use]
    pub fn admitted(&self) -> Admitted<'_> {
        Admitted {
            replica: self.outside_replica.as_ref(),
            plain: self.plain_clients,
            superuser: self.superuser_clients,
            pooler: self.has_pooler,
            client_ca: self.has_client_ca,
        }
    }

    /// Set while the cluster is the standby of a running server.
    #[must_use]
    pub fn source_server(&self) -> Option<&SourceServerConfig> {
        self.standby.as_ref()?.server.as_ref()
    }

    /// Set while the cluster is the standby of an archive, and also streams from its source.
    #[must_use]
    pub fn stream_secret_dir(&self) -> Option<&str> {
        self.standby.as_ref()?.stream_secret_dir.as_deref()
    }

    /// What the agent may spend on the object store in a container with `memory_limit`. An instance without a limit keeps to the memory
    /// that it asks for, as PostgreSQL's settings do.
    #[must_use]
    pub fn transfer_budget(&self, memory_limit: Option<u64>) -> TransferBudget {
        TransferBudget { memory: memory_limit.into_iter().chain(self.size.memory).min(), parallelism: self.parallelism }
    }

    /// A cluster of which nothing else is said.
    #[must_use]
    pub fn new(cluster: &str, namespace: &str, instances: u32, bootstrap: Bootstrap) -> Self {
        Self {
            revision: String::new(),
            cluster: cluster.to_owned(),
            namespace: namespace.to_owned(),
            uid: String::new(),
            instances,
            parameters: BTreeMap::new(),
            hba: Vec::new(),
            outside_replica: None,
            plain_clients: false,
            superuser_clients: false,
            is_memory_unguarded: false,
            skips_warming: false,
            keeps_no_history: false,
            logs_json: false,
            has_pooler: false,
            has_client_ca: false,
            external_passwords: Vec::new(),
            leaving_extension_images: Vec::new(),
            copy_scripts: Vec::new(),
            awaits_masking: false,
            max_replica_lag_ms: None,
            size: InstanceSize::default(),
            bootstrap,
            resume: None,
            may_write_alone: false,
            guards_empty_start: false,
            wants_summaries: false,
            origin: None,
            dismissal: None,
            accepted_losses: Vec::new(),
            standby: None,
            former_token: None,
            initdb: InitdbOptions::default(),
            monitoring: None,
            store: None,
            parallelism: None,
            replica_source: ReplicaSourcePolicy::Auto,
            timings: Timings::default(),
        }
    }
}
