//! What the operator and the agents tell each other: the configuration of an instance and what it reports.

mod archive;
mod config;
mod content;
mod data_source;
mod digest;
mod empty_start;
mod failsafe_and_seal;
mod health;
mod indexes;
mod initdb;
mod migration;
mod monitoring;
mod moving_in;
pub mod paths;
mod pooler;
mod pooler_status;
mod restore;
mod resume;
mod runs;
mod scripts;
mod slots;
mod slowness;
mod standby;
mod status;
mod unlogged;
mod upgrade;
mod version;
mod warming;
mod work;

use serde::{Deserialize, Serialize};

pub use archive::{
    ArchiveBarrier, ArchiveFinding, ArchiveScan, ArchiveStatus, BackupCheck, BackupVerdict, EarlierDatabase,
    EarlyBackup, RestorableWindow, WindowEnd,
};
pub use config::{
    Bootstrap, HbaEntry, InstanceConfig, InstanceSize, RecoveryTarget, ReplicaLogin, ReplicaSourcePolicy, Timings,
    WalJudge,
};
pub use content::{Defect, VolumeContent};
pub use data_source::DataSource;
pub use digest::HEARTBEAT;
pub use empty_start::{EmptyStartRefusal, FoundBackups};
pub use failsafe_and_seal::{FailsafeAck, FailsafeRequest, SealReport, SealRequest};
pub use health::{
    Health, Incident, Lockout, NOTICEABLE_LAG_MS, ReplayBlocker, Replayed, ReplicaLag, VolumeFault, Wraparound,
};
pub use indexes::{IndexRepair, IndexReport};
pub use initdb::InitdbOptions;
pub use migration::{
    MIGRATION_WITH_OPTIONS_PATH, MigrationBlocker, MigrationGoal, MigrationOptions, MigrationOutlook, MigrationPhase,
    MigrationReport, MigrationRequest, MigrationTables, MigrationWatch, ServerAccess,
};
pub use monitoring::{METRICS_ROLE, MonitoringConfig, QueriesText};
pub use moving_in::{
    CLIENTS_PATH, ClientsQuestion, ClientsReport, FORMER_SERVER_PATH, FailbackNeeds, FormerHost, FormerServerQuestion,
    HostAnswer, OutsideReplicaReport, PlainClients, SOURCE_QUESTION_TIMEOUT,
};
pub use pooler::{POOLER_ROLE, PoolerConfig, PoolerPeers, PoolerTarget, RESET_ALWAYS, lets_clients_change_roles};
pub use pooler_status::{
    POOLER_STATUS_PATH, ParameterFault, ParameterRecord, PoolName, PoolerStatus, REACH_PATH, Reach, RefusedParameter,
};
pub use restore::{RestoreAnswer, RestoreQuestion};
pub use resume::{LIVENESS_PROBE_INTERVAL_MS, Presence, ResumeConfig, ResumeStatus, Standing};
pub use runs::{RunKind, RunPhase, RunStatus};
pub use scripts::{MAX_SCRIPT_BYTES, Script, ScriptPlan, ScriptRecord, ScriptRepeat, ScriptsReport, ScriptsRequest};
pub use slots::SlotState;
pub use slowness::{SlowPart, Slowness};
pub use standby::{
    FollowerStage, FollowerStatus, PromotionTarget, PromotionVerdict, Reached, Readiness, SourceServerConfig,
    StandbyConfig, StreamReport, TokenState, Trouble, TroubleKind,
};
pub use status::{
    AppliedQuorum, CopyProgress, DivergentTail, InstanceStatus, Phase, PlainRefusals, Receiver, SourceReport, Standby,
    UpstreamSilence, VolumeRoom,
};
pub use unlogged::{UNLOGGED_NAMED, UnloggedReport};
pub use upgrade::{UpgradeAnswer, UpgradeLosses, UpgradeQuestion, UpgradeReport};
pub use warming::{PagesRequest, Warming};
pub use work::{Work, WorkKind};

/// Port of PostgreSQL, and of its poolers.
pub const POSTGRES_PORT: u16 = 5432;
/// Port of the agent's HTTPS API (client certificate required).
pub const AGENT_PORT: u16 = 8443;
/// Port of the plain HTTP probes for the kubelet: `/livez`, `/readyz`, `/startupz`.
pub const PROBE_PORT: u16 = 8080;
/// Port of PostgreSQL's metrics, in plain HTTP: postgres_exporter's.
pub const METRICS_PORT: u16 = 9187;
/// An instance's pod is killed so many seconds after it was told to end.
pub const GRACE_PERIOD_SECONDS: u32 = 60;
/// Common name of the operator's client certificate: only it may seal.
pub const OPERATOR_CN: &str = "pgherd-operator";
/// Role and certificate common name for replication, pg_rewind and base backups.
pub const REPLICATION_ROLE: &str = "pgherd_replication";

/// The body of every error answer of the agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentError {
    /// What failed and why.
    pub error: String,
}
