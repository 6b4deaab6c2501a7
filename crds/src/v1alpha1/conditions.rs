//! Condition types, after kstatus: `Ready` normal-true, `Reconciling` and `Stalled` abnormal-true.

/// The object is as its spec asks.
pub const READY: &str = "Ready";
/// Work towards the spec is under way.
pub const RECONCILING: &str = "Reconciling";
/// Work cannot go on until somebody changes something.
pub const STALLED: &str = "Stalled";
/// The holder of the current term takes writes, and its commits are acknowledged.
pub const PRIMARY_AVAILABLE: &str = "PrimaryAvailable";
/// All replicas stream from the primary, and serve recent data.
pub const REPLICAS_READY: &str = "ReplicasReady";
/// All instances run with the template and the parameters as they are now.
pub const INSTANCES_CURRENT: &str = "InstancesCurrent";
/// No instance has an agent that is too old for the operator. Only there while it is False.
pub const AGENTS_SUPPORTED: &str = "AgentsSupported";
/// No planned change waits for another, was refused or has failed. Only there while it is False.
pub const CHANGES_PROCEED: &str = "ChangesProceed";
/// Text sorts as it did when the indexes were built. Only there while it is False.
pub const COLLATIONS_CURRENT: &str = "CollationsCurrent";
/// `spec.bootstrap.recovery` was not carried out, since the cluster's volumes had a database already. With the reason of the same name, clients are refused. Only there while it is True.
pub const RECOVERY_SKIPPED: &str = "RecoverySkipped";
/// Clients can open every database, every role can log in, and each node has its relay. Only there while it is False.
pub const ACCESSIBLE: &str = "Accessible";
/// The roles and databases of `spec.roles` are as it says. Only there where there are any.
pub const ROLES_CURRENT: &str = "RolesCurrent";
/// The scripts of `spec.scripts` have run. Only there if the spec has any.
pub const SCRIPTS_CURRENT: &str = "ScriptsCurrent";
/// Every instance's disk and PostgreSQL respond in time. Only there while it is False.
pub const RESPONSIVE: &str = "Responsive";
/// No instance's volume is nearly full. Only there while it is False.
pub const VOLUMES_HAVE_ROOM: &str = "VolumesHaveRoom";
/// No volume claim of a running instance is being deleted. Only there while it is False.
pub const VOLUMES_STAY: &str = "VolumesStay";
/// PgBouncer takes connections. Only there with `spec.pooler` or `spec.replicaPooler`.
pub const POOLER_AVAILABLE: &str = "PoolerAvailable";
/// No clients of a pooler have been waiting for a minute. A hint, and only there while it is False.
pub const POOLS_HAVE_ROOM: &str = "PoolsHaveRoom";
/// No transaction has held other sessions up for a minute. A hint, and only there while it is False.
pub const LOCKS_GRANTED: &str = "LocksGranted";
/// The CPU limit does not pause any instance most of the time. A hint, and only there while it is False.
pub const CPU_SUFFICIENT: &str = "CpuSufficient";
/// No other cause has slowed the clients down for a minute. A hint, and only there while it is False.
pub const STATEMENTS_FAST: &str = "StatementsFast";
/// The hints that say why clients are slow or stuck. Each can cause those after it.
pub const WAITS: [&str; 4] = [STATEMENTS_FAST, LOCKS_GRANTED, CPU_SUFFICIENT, POOLS_HAVE_ROOM];
/// No pooler runs a PgBouncer with a known flaw that matters in its mode. A hint, and only there while it is False.
pub const POOLER_SECURE: &str = "PoolerSecure";
/// Where another NetworkPolicy restricts the cluster's pods, somebody has chosen their clients. Only there while it is False.
pub const CLIENTS_CHOSEN: &str = "ClientsChosen";
/// No part of the spec is left out or looks mistyped. Only there while it is False.
pub const SPEC_FOLLOWED: &str = "SpecFollowed";
/// No certificate has expired or expires soon, and the user's newest ones are in use. Only there while it is False.
pub const CERTIFICATES_CURRENT: &str = "CertificatesCurrent";
/// Metrics are served as `spec.monitoring` says. Only there while it is False.
pub const MONITORED: &str = "Monitored";
/// WAL reaches the object store.
pub const ARCHIVING: &str = "Archiving";
/// Only there, and False, while the primary's requests to the object store fail. Its reason names the cause.
pub const STORE_USABLE: &str = "StoreUsable";
/// The last backup is restorable.
pub const BACKUP_HEALTHY: &str = "BackupHealthy";
/// The object store has the backups that retention would keep. Only there while it is False.
pub const BACKUPS_KEPT: &str = "BackupsKept";
/// PostgreSQL can reuse old transaction IDs and remove old WAL. Only there while it is False.
pub const CLEANUP_PROCEEDS: &str = "CleanupProceeds";
/// The memory guard has ended no client in the last hour. Only there while it is False.
pub const MEMORY_SUFFICIENT: &str = "MemorySufficient";
/// The logical replication slots would survive a failover, and none was lost. Only there while it is False.
pub const SLOTS_SURVIVE: &str = "SlotsSurvive";
/// `spec.suspend` is set.
pub const SUSPENDED: &str = "Suspended";
/// A failover cannot be decided; the message names who is missing.
pub const FAILOVER_BLOCKED: &str = "FailoverBlocked";
/// A backup reached a final, good state.
pub const COMPLETED: &str = "Completed";
/// Retention does its work.
pub const RETENTION_HEALTHY: &str = "RetentionHealthy";
/// The last backup that was restored for a trial is good.
pub const VERIFIED: &str = "Verified";
/// The last scheduled dump is complete.
pub const DUMPED: &str = "Dumped";
/// No instance has a page that has failed its checksum. Only there while it is False.
pub const DATA_INTACT: &str = "DataIntact";
/// The cluster's BackupSchedules run, and their retention and test restores succeed. Only there while it is False, or Unknown because there is none.
pub const SCHEDULES_HEALTHY: &str = "SchedulesHealthy";
/// The instances request CPU and memory. Only there while it is False, as a hint.
pub const RESOURCES_REQUESTED: &str = "ResourcesRequested";
/// The primary runs on a preferred node. A hint, and only there with `spec.primary`.
pub const PRIMARY_PLACED: &str = "PrimaryPlaced";
/// A commit is on the disk of a replica too, and in another zone if the cluster spans zones. Only there while it is False.
pub const COMMITS_REPLICATED: &str = "CommitsReplicated";
/// The second object store has what the first one has. Only there with `spec.backup.mirror`.
pub const MIRROR_CURRENT: &str = "MirrorCurrent";
/// No SAS token of an object store expires within a week. Only there while it is False.
pub const CREDENTIALS_CURRENT: &str = "CredentialsCurrent";
/// Every instance follows the source. Only there on a standby, until its promotion.
pub const STANDBY: &str = "Standby";
/// Nothing that pgherd can check would break at the promotion. Only there on a standby of a running server.
pub const READY_TO_TAKE_OVER: &str = "ReadyToTakeOver";
/// No standby has taken over from this cluster. Only there while it is False, on a cluster that serves again after its demotion.
pub const SOLE_WRITER: &str = "SoleWriter";
/// If this cluster were lost, a new one from the same manifest would get its database. Only there with `spec.backup.restoreOnCreate`.
pub const RESTORED_ON_CREATE: &str = "RestoredOnCreate";
/// The present history has every commit that the archive or an instance has shown. Only there while it is False.
pub const HISTORY_COMPLETE: &str = "HistoryComplete";
/// No client has connected with the name or the slot of an instance in the last ten minutes. Only there while it is False.
pub const VOTERS_GENUINE: &str = "VotersGenuine";
/// The standby of a running server would admit that server's clients after its promotion. Only there while it is False.
pub const CLIENTS_ADMITTED: &str = "ClientsAdmitted";
/// The replica of `spec.outsideReplica` replays the primary's WAL. Only there while it is False.
pub const OUTSIDE_REPLICA_CURRENT: &str = "OutsideReplicaCurrent";
