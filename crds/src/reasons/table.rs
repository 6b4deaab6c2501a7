//! The words, in the order of the manual. A row is: words => urgency, meaning, what to type, and perhaps a page of the manual.

use super::{Help, Urgency};

macro_rules! reasons {
    (@page) => { None };
    (@page $page:literal) => { Some($page) };
    ($($($word:ident)|+ => $urgency:ident, $means:literal, $action:literal $(, $page:literal)?;)+) => {
        /// The reason of a condition, or a phase.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Reason {
            $($(#[doc = $means] $word,)+)+
        }

        impl Reason {
            /// All of them.
            pub const ALL: &[Self] = &[$($(Self::$word,)+)+];

            /// As the status spells it.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$word => stringify!($word),)+)+
                }
            }

            /// What it means, and what to type.
            #[must_use]
            pub const fn help(self) -> Help {
                match self {
                    $($(Self::$word)|+ => Help {
                        urgency: Urgency::$urgency,
                        means: $means,
                        action: $action,
                        page: reasons!(@page $($page)?),
                    },)+
                }
            }
        }
    };
}

reasons! {
    // The primary.
    FailingOver | SwitchingOver | Sealed | Promoting | HandingOver => Passing, "another instance takes over",
        "wait: `kubectl pgherd status CLUSTER -w`";
    PrimaryUnavailable => Passing, "the primary is down", "`kubectl logs POD -c postgres`";
    PrimaryStalled => Passing, "the primary runs, but its disk or its PostgreSQL does not respond",
        "check its storage and its load: `kubectl describe pod POD`", "failures.md#a-slow-primary";
    SlowDisk | SlowPostgres => Passing, "an instance's disk or its PostgreSQL responds slowly, or not at all",
        "check its storage, its node and `spec.resources`: `kubectl describe pod POD`", "failures.md#a-slow-primary";
    FailoverBlocked | QuorumMissing => NeedsYou, "too few instances answer for a safe failover",
        "bring back the missing ones. If they are lost for ever: `kubectl pgherd move CLUSTER POD --force`",
        "troubleshoot.md#no-primary";
    NobodyAnswers => NeedsYou, "no instance can take over", "bring one back: `kubectl describe pod POD`";
    ChosenInVain => NeedsYou, "the elected instance does not become primary",
        "let it reach the API server: `kubectl logs POD -c postgres`";
    CommitsWait | TooFewVoters => Passing, "commits hang: too few replicas stream",
        r#"bring a replica back, or accept the risk: `kubectl patch pgc CLUSTER --type=merge -p '{"spec":{"synchronous":{"mode":"Preferred"}}}'`"#,
        "failures.md";
    DataLost => NeedsYou, "no instance has the data", "put the volumes back, or `kubectl pgherd restore CLUSTER --to TIME`",
        "restore.md#from-a-bucket-alone";
    Suspended => NeedsYou, "a cluster does not fail over; a schedule makes no backups", "remove its `spec.suspend`";
    Hibernated => Notice, "stopped on purpose", "`kubectl scale pgc CLUSTER --replicas=N`";

    // Instances.
    NotStreaming => Passing, "a replica does not follow", "`kubectl logs POD -c postgres`";
    ReplayStalled => NeedsYou, "a replica receives WAL and has replayed none for over a minute, so its data is old",
        "wait for the blocking query, or end it: `kubectl exec POD -c postgres -- psql -c 'SELECT pg_terminate_backend(PID)'`";
    ReplicaBehind => Passing, "a replica replays WAL too slowly, so its data is old",
        "check its CPU, disk and network, and look for long queries: `kubectl exec POD -c postgres -- psql -c 'TABLE pg_stat_activity'`";
    ReplicaDamaged => NeedsYou, "pages of a replica have failed their checksum", "rebuild the replica: `kubectl pgherd rebuild CLUSTER POD`";
    PrimaryDamaged => NeedsYou, "pages of the primary have failed their checksum",
        "make a replica the primary, and rebuild the damaged instance: `kubectl pgherd move CLUSTER; kubectl pgherd rebuild CLUSTER POD`";
    AllInstancesDamaged => NeedsYou, "pages have failed their checksum on every instance",
        "restore a backup beside the cluster, and compare the data: `kubectl pgherd restore CLUSTER --to TIME`";
    ErrorRepeats => NeedsYou, "an instance has met an error at every attempt for over a minute",
        "remove the cause that its log shows: `kubectl logs POD -c postgres`; if a replica's data is damaged, rebuild it: `kubectl pgherd rebuild CLUSTER POD`";
    ProcessKilled => Notice, "PostgreSQL restarted because one of its processes was killed, probably for lack of memory",
        "raise the memory in `spec.resources`, or lower `work_mem`: `kubectl edit pgc CLUSTER`";
    NoResourceRequests => Notice, "the instances request no CPU or no memory",
        "set `cpu` and `memory` in `spec.resources.requests`: `kubectl edit pgc CLUSTER`";
    InstanceFailed | CrashLoopBackOff => NeedsYou, "an instance can't start",
        "`kubectl logs POD -c postgres`; for a damaged replica `kubectl pgherd rebuild CLUSTER POD`";
    ImagePullBackOff | ErrImagePull | ErrImageNeverPull | InvalidImageName => NeedsYou, "an image can't be pulled",
        "correct `spec.image` or `spec.imagePullSecrets`: `kubectl edit pgc CLUSTER`";
    CreateContainerConfigError | CreateContainerError | RunContainerError | StartError => NeedsYou, "a container can't start",
        "`kubectl describe pod POD`";
    Unschedulable | Unreachable | Terminating => Passing, "a pod has no node, is silent, or ends", "`kubectl describe pod POD`";
    PodRefused | ApplyFailed | PodMonitorFailed => NeedsYou, "Kubernetes refuses an object",
        "check policies and `kubectl describe quota,limitrange`";
    VolumeNearlyFull => NeedsYou, "writes fail soon", "raise `spec.storage.size` or `spec.walStorage.size`: `kubectl edit pgc CLUSTER`",
        "troubleshoot.md#a-disk-is-full";
    VolumeExpansionRefused | VolumesLarger => NeedsYou, "volumes can't get that size",
        "set the size back, or another storage class: `kubectl edit pgc CLUSTER`", "operate.md#volumes";
    ClaimDeleted => NeedsYou, "the primary's volume claim is being deleted, and its data goes when the pod ends",
        "do not delete the pod. Add an instance, which then takes over: `kubectl scale pgc CLUSTER --replicas=N`", "volumes.md";
    ReplicaClaimDeleted => NeedsYou, "a replica's volume claim is being deleted, and its volume goes when the pod ends",
        "let pgherd rebuild the replica on a new volume: `kubectl annotate pgc CLUSTER pgherd.dev/restart=now`", "volumes.md";
    ForeignData | RegisterLost => NeedsYou, "a volume holds another cluster's data", "put the right one back: `kubectl get pvc`";
    RegisterUnreadable => NeedsYou, "the cluster's Lease was edited", "undo that: `kubectl edit lease CLUSTER`";
    ForeignObject => NeedsYou, "a name is taken", "choose another cluster name, or `kubectl delete KIND NAME`";
    RecoverySkipped | VolumesKept => NeedsYou, "old volumes were used instead of the backup",
        "remove `spec.bootstrap`, or delete cluster and volumes and apply again", "operate.md#delete-a-cluster";

    // Changes.
    InvalidSpec | Unreadable | ParametersRefused | ClusterInvalid => NeedsYou, "a value is refused",
        "correct the named field: `kubectl edit pgc CLUSTER`";
    SizeTooSmall => NeedsYou, "a size lacks its unit, or has m for Mi", "correct the named field: `kubectl edit pgc CLUSTER`";
    LoadBalancerKept => NeedsYou, "a load balancer's class can't change",
        "remove that entry of `spec.services` and add it again, which changes its address";
    UpdateStopped => NeedsYou, "an instance did not start with the new spec", "correct the last change: `kubectl edit pgc CLUSTER`";
    UpdatePending => Notice, "a restart waits for its window, or for you", "with strategy `Supervised`: `kubectl pgherd move CLUSTER`",
        "operate.md#changes-that-need-a-restart";
    RestartNeeded => Notice, "instances run with earlier settings", "when convenient: `kubectl annotate pgc CLUSTER pgherd.dev/restart=now`";
    ImageKept => NeedsYou, "the chart's image is older, or of another system",
        "correct the chart's `postgresImages`, or set `spec.image`";
    HibernationWaiting | RestoreWaiting | VolumeChangeWaiting | RolloutWaiting | UpgradeWaiting | MigrationWaiting => Passing,
        "another change goes first", "`kubectl get pgc CLUSTER -o jsonpath='{.status.changes}'`", "operate.md#several-changes-at-once";
    RestoreRefused | UpgradeRefused | MigrationRefused => NeedsYou, "the change does not begin",
        "remove the named obstacle, or take the change back: `kubectl edit pgc CLUSTER`";
    RestoreRolledBack => NeedsYou, "a restore in place was given up, and the data from before serves again",
        "remove the cause and set a new `spec.restore.id`, or remove `spec.restore`: `kubectl edit pgc CLUSTER`";
    UpgradeFailed => NeedsYou, "the old version serves again", "remove the cause, then `kubectl annotate pgc CLUSTER pgherd.dev/upgrade=retry`";
    UpgradeOpen => Notice, "an instance keeps the old version's data",
        "give up the way back: `kubectl annotate pgc CLUSTER pgherd.dev/upgrade=accept`";
    AlterSystem => NeedsYou, "a setting will be lost", "move it into the spec, then `ALTER SYSTEM RESET name` on that instance";

    // Databases, roles and clients.
    ReindexNeeded => NeedsYou, "queries may miss rows", "`REINDEX DATABASE NAME`, then the second statement of the message";
    LocaleMissing => NeedsYou, "a database can't be opened", "use an image built with its locale: `localedef -i de_DE -f UTF-8 de_DE.UTF-8`";
    Md5Passwords => NeedsYou, "a role can't log in", r"`\password NAME` in psql, or allow `md5` in `spec.postgresql.pgHba`";
    RoleRefused | RoleSecretMissing | RoleConflict | DropBlocked => NeedsYou, "a role is not as declared",
        "remove the named obstacle or duplicate: `kubectl describe pgc,pgr`";
    ClusterMissing | ClusterNotFound | ClusterDeleted => NeedsYou, "no such cluster", "compare `spec.clusterRef` with `kubectl get pgc`";
    AppSecretIncomplete | CertificateUnusable => NeedsYou, "a Secret can't be used", "`kubectl edit secret NAME`";
    UnusableCertificateAuthority => NeedsYou, "the CA is damaged",
        "restore its Secret, or get a new CA: `kubectl delete secret CLUSTER-ca CLUSTER-tls`";
    PoolerFailing => NeedsYou, "PgBouncer's pods don't come up", "`kubectl describe pod CLUSTER-pooler`";
    PoolerLoginFails => NeedsYou, "the poolers can't look up passwords, and restoring their role did not help",
        "remove the cause of PostgreSQL's error in the database `postgres`: `kubectl exec -it POD -c postgres -- psql`";
    NoPodMonitors => NeedsYou, "the Prometheus Operator is missing", "install it, or remove `spec.monitoring.podMonitor`";
    QueriesBroken => NeedsYou, "a metrics query is malformed", "`kubectl edit configmap NAME`";

    // Backups.
    NotConfigured | NoObjectStore => Notice, "nothing is backed up", "set `spec.backup.objectStore`", "backup.md";
    NoBackup => NeedsYou, "nothing can be restored yet", "`kubectl pgherd backup CLUSTER`, and add a BackupSchedule", "backup.md";
    FirstBackupPending => Notice, "the first backup is under way or scheduled, and nothing can be restored until then",
        "wait for it, or make a backup now: `kubectl pgherd backup CLUSTER`", "backup.md";
    ArchivingPending => Passing, "archiving begins when the instances have restarted with the object store's Secrets",
        "wait: `kubectl pgherd status CLUSTER -w`";
    ArchivingNeedsRestart => NeedsYou, "WAL is not archived until the instances restart, and that restart is waiting",
        "restart them now: `kubectl annotate pgc CLUSTER pgherd.dev/restart=now`";
    ScheduleSuspended => Notice, "every BackupSchedule of the cluster is suspended", "remove its `spec.suspend`: `kubectl edit pgbs NAME`";
    EarlierDatabase => NeedsYou, "the cluster began empty beside backups of an earlier database of its name",
        "to get that data back, recover a cluster from the `systemId` in the message", "restore.md#from-a-bucket-alone";
    Copied => Notice, "a Backup object came back without its result, and is not run again",
        "find its data with `pgherd list-backups`, and delete the Backup";
    BackupFailed | NotRestorable => NeedsYou, "the newest backup is no good", "remove the cause, then `kubectl pgherd backup CLUSTER`";
    BackupGone | WalMissing | WalDamaged | Damaged | DoesNotStart | ParentUnusable => NeedsYou, "the store has lost or damaged data",
        "check the bucket's lifecycle rules, and `kubectl pgherd backup CLUSTER`";
    ArchiveFailing | NotArchiving | WindowUnknown | WalNotArchived | ArchiveUnreadable | StoreUnreachable | StoreFailed => NeedsYou,
        "the store fails, and volumes fill", "repair the store or its Secret; `pgherd check-store` tests it", "object-stores.md#try-yours";
    WrongCredentials | NoCredentials | CredentialsUnreadable | SecretNotFound | EncryptionKey => NeedsYou, "a key is wrong or missing",
        "`kubectl edit secret NAME`", "object-stores.md#keys";
    NoSuchBucket | StoreConfig | StoreTls | BackupMissing => NeedsYou, "the store's settings are wrong",
        "correct `spec.backup.objectStore`: `kubectl edit pgc CLUSTER`";
    ArchiveRefused | ForeignArchive => NeedsYou, "another cluster archives there", "set another `spec.backup.objectStore.prefix`",
        "backup.md#whose-archive-it-is";
    WaitingForBackup | NoPrimary | NoSource | SourceBehind | Retrying | Evicted | LocalBackupNotBegun | LocalBackupLost | RunLeftOut | BackupRunning
        | DeletingData => Lengthy, "a backup waits, runs or goes", "wait: `kubectl get pgb -w`";
    JobNotStarting | JobNameTaken | JobFailed | OOMKilled | OutcomeLost | BadConfig | PruneFailed | DeletionFailed => NeedsYou,
        "a Job failed", "`kubectl describe job NAME; kubectl logs job/NAME`";
    SourceLost | SourceRefused | SourceTls | WrongSystem => NeedsYou, "the instance did not deliver the backup",
        "`kubectl logs POD -c postgres`; if the slot was lost, raise `max_slot_wal_keep_size`";
    CorruptSource => NeedsYou, "a page fails its checksum", "`kubectl pgherd rebuild CLUSTER POD`";
    RestorableByHand => NeedsYou, "it has tablespaces or another key", "`pgherd restore`", "backup-by-hand.md";
    AmcheckFailed | VerifyBackupFailed | ServerFailed => NeedsYou, "a test restore found damage",
        "check the cluster itself: `kubectl exec POD -c postgres -- pg_amcheck --all --install-missing`";
    ServerNotStarted | ServerSlow | NoSpace | WrongVersion | RestoreFailed | VerificationFailed => Passing,
        "a test restore could not run, and is retried", "`kubectl describe pgbs NAME`";
    StatementFailed | NoDatabase => NeedsYou, "your check of a test restore failed", "check the data, then `kubectl edit pgbs NAME`";
    InvalidSchedule | InvalidRetention | InvalidVerify => NeedsYou, "a schedule is refused", "`kubectl edit pgbs NAME`";
    DataKept => Notice, "a deleted Backup is still needed",
        r#"wait, or keep its data: `kubectl patch pgb NAME --type=merge -p '{"spec":{"deletionPolicy":"Retain"}}'`"#;

    // Words of many objects.
    NoRegister | NoPrimaryYet | RolesPending | Routing | PoolerStarting | ChangingVoters | ScalingDown | Hibernating | Waking | VolumesGoing | Updating | Checking
        | Stopping | Starting | Initializing => Passing, "under way", "wait: `kubectl pgherd status CLUSTER -w`";
    Bootstrapping | Restoring | Upgrading | Cloning | Rewinding | Copying | Running => Lengthy, "under way; long with much data",
        "wait: `kubectl pgherd status CLUSTER -w`";
    Pending | Waiting | Stopped | Withdrawn | Cancelled | Ignored => Notice, "not begun, or ended early",
        "read its message: `kubectl describe pgc CLUSTER`";
    Stalled | Refused | Failed => NeedsYou, "it can't go on", "read its message: `kubectl describe pgc CLUSTER`";
    Following | Leading => Fine, "a migration's two sides are in step", "", "move.md";
    Pruned | Deleted => Fine, "old backups were removed", "";
    Ready | Serving | Streaming | Current | Settled | NotStalled | NotBlocked | NotSuspended | Archiving | NothingArchivedYet | Restorable
        | Scheduled | Verified | Passed | Accepted | Completed | Primary | Replica => Fine, "all is well", "";
}
