//! Every label, annotation and derived object name. Object names come from here and from nowhere else.

/// The longest name of a cluster. The names of its objects are longer, and may have only 63 characters.
pub const MAX_CLUSTER_LENGTH: usize = 40;

/// Label and annotation keys.
pub mod keys {
    /// Label: the cluster that an object belongs to.
    pub const CLUSTER: &str = "pgherd.dev/cluster";
    /// Label on the pods of a relay: its cluster. They lack [`CLUSTER`], because anti-affinity by that label would then exclude every node.
    pub const RELAY_OF: &str = "pgherd.dev/relay-of";
    /// Label on pods: `primary` or `replica`, set by the operator alone.
    pub const ROLE: &str = "pgherd.dev/role";
    /// Label on Services: the cluster that their clients are led to, since its databases have moved there.
    pub const LEADS_TO: &str = "pgherd.dev/leads-to";
    /// Annotation on the Secrets of a PostgresRole whose cluster is in another namespace: that cluster, as `NAMESPACE/NAME`.
    pub const ROLE_OF: &str = "pgherd.dev/role-of";
    /// Label on backups and Jobs: the schedule that made them.
    pub const SCHEDULE: &str = "pgherd.dev/schedule";
    /// Label on the BackupSchedule that the operator gives a cluster, and on that schedule's Backups: `true`.
    pub const AUTOMATIC: &str = "pgherd.dev/automatic";
    /// Label on Jobs and their pods: the backup that they run.
    pub const BACKUP: &str = "pgherd.dev/backup";
    /// Label on the operator's own pods, by which a NetworkPolicy lets them in: `operator`.
    pub const COMPONENT: &str = "pgherd.dev/component";
    /// Annotation on a PostgresCluster: move the primary role to this pod, or to the best one (`any`). Removed when it was
    /// taken up or refused.
    pub const SWITCHOVER: &str = "pgherd.dev/switchover";
    /// Annotation on a PostgresCluster: `POD@TERM`, promote this pod although no quorum can be had. Removed likewise.
    pub const FORCE_PROMOTE: &str = "pgherd.dev/force-promote";
    /// Annotation of a Backup that the operator made by itself. Its value says why.
    pub const MADE_BECAUSE: &str = "pgherd.dev/made-because";
    /// Annotation on a PostgresCluster: build this replica anew. Removed likewise.
    pub const REBUILD: &str = "pgherd.dev/rebuild";
    /// Annotation on a PostgresCluster: `accept` gives up the rollback of a major upgrade. Removed likewise.
    pub const UPGRADE: &str = "pgherd.dev/upgrade";
    /// Annotation on a PostgresCluster: the losses that the user accepts, separated by commas. The status prints each value, which names
    /// one loss on one occasion, so it may stay on the object.
    pub const ACCEPT_LOSS: &str = "pgherd.dev/accept-loss";
    /// Annotation on a PostgresCluster: `dismiss` ends the report of an earlier database in the object store. It stays on the object.
    pub const EARLIER_DATABASE: &str = "pgherd.dev/earlier-database";
    /// Annotation on a PostgresCluster that shows `CommitsLost`. Its value is the time that the status names, so it can't apply to a later loss.
    pub const DISMISS_LOST_COMMITS: &str = "pgherd.dev/dismiss-lost-commits";
    /// Annotation on a standby whose image sorts text differently from its source. Its value is the source's system identifier.
    pub const ACCEPT_SORT_ORDER: &str = "pgherd.dev/accept-sort-order";
    /// Annotation on a PostgresCluster whose roles trust each other. Its value is the number of the flaw, so it can't accept another one.
    pub const ACCEPT_POOLER_FLAW: &str = "pgherd.dev/accept-pooler-flaw";
    /// Annotation on a cluster's ConfigMap, StatefulSet and NetworkPolicy: what it may leave open for the clients that it has, as JSON.
    pub const ALLOWANCE: &str = "pgherd.dev/allowance";
    /// Annotation on a PostgresCluster that shows `RestoreInDoubt`. Its value is the object's UID, so it can't apply to a later object.
    pub const RESTORE_ANYWAY: &str = "pgherd.dev/restore-anyway";
    /// Annotation on a PostgresCluster that shows `BackupsFound`. Its value is the object's UID, so it can't apply to a later object.
    pub const START_EMPTY: &str = "pgherd.dev/start-empty";
    /// Annotation on a demoted PostgresCluster and on its volume claims: a [`crate::handover::DemotionNote`].
    pub const HANDOVER: &str = "pgherd.dev/handover";
    /// Annotation on a PostgresCluster whose volumes are those of a demoted cluster: `dismiss-ID` ends the warning, and `override-ID` also
    /// starts a cluster whose standby has taken over. The ID is that of one token, so the annotation may stay on the object.
    pub const RETIREMENT: &str = "pgherd.dev/retirement";
    /// Annotation on a BackupSchedule: repeat the test restore or the dump that this Job ran. It names one Job, so it may stay on the object.
    pub const RETRY: &str = "pgherd.dev/retry";
    /// Annotation on a finished Backup: its name and status as JSON, for copies that lose the status.
    pub const RESULT: &str = "pgherd.dev/result";
    /// Annotation on a PostgresCluster: `now` restarts all instances, one by one and the primary last. Removed likewise. On pods: when that was asked for.
    pub const RESTART: &str = "pgherd.dev/restart";
    /// Annotation on a PostgresCluster: a new `NAME` begins to replace the CA, and `NAME/confirmed` says that the clients trust both CAs.
    /// It may stay on the object.
    pub const REPLACE_CA: &str = "pgherd.dev/replace-ca";
    /// Annotation on pods: the certificates that they are to use. A kubelet brings a changed Secret at once to a pod that changes.
    pub const CERTIFICATES: &str = "pgherd.dev/certificates";
    /// Annotation on a PostgresCluster: the last undos as JSON. The plugin writes it, and shows it in `history`.
    pub const UNDOS: &str = "pgherd.dev/undos";
    /// Annotation of a connection Secret: the keys that pgherd has added for the role's field `secret`, with commas between them.
    pub const EXTRA_KEYS: &str = "pgherd.dev/extra-keys";
    /// Annotation on pods: the configuration that they are to read. A kubelet brings a changed ConfigMap at once to a pod that changes.
    pub const CONFIG: &str = "pgherd.dev/config";
    /// Annotation on pods: the images that the operator asked for, separated by commas. An admission policy may rewrite those in the spec.
    pub const IMAGES: &str = "pgherd.dev/images";
    /// Annotation on volume claims: the keys that `spec.storage` or `spec.walStorage` has put there, as JSON.
    pub const CLAIM_KEYS: &str = "pgherd.dev/claim-keys";
    /// Annotation on volume claims: the `bootstrap.recovery` that their data has come from, as JSON.
    pub const RECOVERY: &str = "pgherd.dev/recovery";
    /// Label that Kubernetes gives each pod of a StatefulSet: the pod's name.
    pub const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
    /// The standard label whose value is `pgherd`.
    pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
    /// The standard label whose value is `postgresql`, `pgherd-backup` or the like.
    pub const NAME: &str = "app.kubernetes.io/name";
}

/// The end of a value of [`keys::REPLACE_CA`] that confirms a replacement.
pub const CA_CONFIRMED: &str = "/confirmed";
/// Value of [`keys::ROLE`] on the primary.
pub const ROLE_PRIMARY: &str = "primary";
/// Value of [`keys::ROLE`] on a replica.
pub const ROLE_REPLICA: &str = "replica";
/// Value of [`keys::MANAGED_BY`].
pub const MANAGER: &str = "pgherd";
/// The field manager of all that the controller of PostgresClusters writes.
pub const CLUSTER_FIELD_MANAGER: &str = "pgherd/postgres-cluster";
/// Value of [`keys::NAME`] on backup Jobs and their pods.
pub const BACKUP_APP: &str = "pgherd-backup";

macro_rules! derived {
    ($($(#[$doc:meta])* $name:ident => $suffix:literal;)*) => {
        $($(#[$doc])* #[must_use] pub fn $name(cluster: &str) -> String { format!(concat!("{}", $suffix), cluster) })*
    };
}

derived! {
    /// Headless Service that gives every pod a DNS name.
    pods_service => "-pods";
    /// Service of the primary.
    rw_service => "-rw";
    /// Service of the streaming replicas.
    ro_service => "-ro";
    /// Service of all instances that serve.
    r_service => "-r";
    /// The poolers' Deployment, and all that belongs to it.
    pooler => "-pooler";
    /// The Deployment of the replicas' poolers, and all that belongs to it.
    replica_pooler => "-pooler-ro";
    /// The relay's DaemonSet, its Service that leads to the primary, and all that belongs to it.
    relay => "-relay";
    /// The relay's Service that leads to the poolers.
    pooler_relay => "-pooler-relay";
    /// ConfigMap with `instance.json`.
    config_map => "-config";
    /// Secret with the application's credentials.
    app_secret => "-app";
    /// Secret with the password by which another server and this cluster reach each other.
    migration_secret => "-migration";
    /// Secret with the certificates that pods mount.
    tls_secret => "-tls";
    /// Secret with the cluster's private CA and the operator's client certificate; never mounted.
    ca_secret => "-ca";
    /// ServiceAccount, Role and RoleBinding of the instances.
    instance_account => "-instance";
    /// ServiceAccount, Role and RoleBinding of the backup Jobs.
    backup_account => "-backup";
    /// The BackupSchedule of a cluster that has none of the user's.
    automatic_schedule => "-automatic";
    /// PodDisruptionBudget over all instances.
    pdb => "-pods";
    /// PodDisruptionBudget of the primary.
    primary_pdb => "-primary";
    /// NetworkPolicy of the instances.
    network_policy => "-pods";
}

/// The pod of an ordinal.
#[must_use]
pub fn pod(cluster: &str, ordinal: u32) -> String {
    format!("{cluster}-{ordinal}")
}

/// The ordinal of a pod of this cluster.
#[must_use]
pub fn ordinal(cluster: &str, pod: &str) -> Option<u32> {
    pod.strip_prefix(cluster)?.strip_prefix('-')?.parse().ok()
}

/// A pod's DNS name, which its certificate carries: `<pod>.<cluster>-pods.<namespace>.svc`.
#[must_use]
pub fn pod_host(cluster: &str, namespace: &str, pod: &str) -> String {
    format!("{pod}.{}.{namespace}.svc", pods_service(cluster))
}
