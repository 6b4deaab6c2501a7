//! The words, in the order of the manual. A row is: words => urgency, meaning, what to type, and perhaps a page of the manual.
//! Advice that can lose data follows what to type, as: `or` that advice, `losing` what would be lost.

use super::{Help, LastResort, Urgency};

macro_rules! reasons {
    (@page) => { None };
    (@page $page:literal) => { Some($page) };
    (@resort) => { None };
    (@resort $action:literal $loses:literal) => { Some(LastResort { action: $action, loses: $loses }) };
    ($($($word:ident)|+ => $urgency:ident, $means:literal, $action:literal $(or $resort:literal losing $loses:literal)?
        $(, $page:literal)?;)+) => {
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
                        last_resort: reasons!(@resort $($resort $loses)?),
                        page: reasons!(@page $($page)?),
                    },)+
                }
            }
        }
    };
}

reasons! {
    // The primary.
    FailingOver | SwitchingOver | Sealed | Promoting | HandingOver => Passing, "another instance is becoming the primary",
        "wait, and watch it: `kubectl pgherd status CLUSTER -w`";
    PrimaryRestarting => Passing, "the primary restarts in place, because a switchover would lose unlogged rows or logical slots",
        "wait, and watch it: `kubectl pgherd status CLUSTER -w`", "operate.md#when-the-primary-restarts-in-place";
    CheckpointerAwaited => Passing, "commits wait for no replica any more, but PostgreSQL's checkpointer is too busy to release them",
        "wait, and check the primary's storage if it lasts: `kubectl describe pod POD`", "high-availability.md#which-replicas-vote";
    PrimaryUnavailable => Passing, "the primary is down", "read its log: `kubectl logs POD -c postgres`";
    PrimaryStalled => Passing, "the primary runs, but its disk or its PostgreSQL does not respond",
        "check its storage and its load: `kubectl describe pod POD`", "failures.md#a-slow-primary";
    SlowDisk | SlowPostgres => Passing, "an instance's disk or its PostgreSQL responds slowly, or not at all",
        "check its storage, its node and `spec.resources`: `kubectl describe pod POD`", "failures.md#a-slow-primary";
    FailoverBlocked | QuorumMissing => NeedsYou, "too few instances answer for a safe failover",
        "bring back the missing instances, starting with why their pods are down: `kubectl describe pod POD`"
        or "if they are lost for good, force a failover: `kubectl pgherd switchover CLUSTER POD --force`"
        losing "the commits that only the missing instances have",
        "troubleshoot.md#no-primary";
    FormerPrimaryAwaited => Passing, "the failover waits for the former primary, which has the newest commits",
        "wait, or find out why its pod is down: `kubectl describe pod POD`"
        or "force a failover: `kubectl pgherd switchover CLUSTER POD --force`" losing "the commits that only the former primary has",
        "failures.md#what-you-can-lose";
    RestoreWouldBeUndone => NeedsYou, "only instances with the data from before a restore in place answer",
        "bring back the restored primary, starting with why its pod is down: `kubectl describe pod POD`"
        or "force a failover: `kubectl pgherd switchover CLUSTER POD --force`" losing "the restore, and all commits since",
        "troubleshoot.md#no-primary";
    OldData => NeedsYou, "the best instance has older data than the Lease, the archive or another volume knows, so it takes no writes",
        "let the instance with the newer data start, or bring back its volume. If that data is gone, restore the archive into a new cluster: `kubectl pgherd restore CLUSTER --to latest`"
        or "let the old data serve: `kubectl pgherd switchover CLUSTER POD --force`" losing "the newer commits",
        "old-data.md#an-instance-stays-closed";
    CommitsLost => NeedsYou, "the archive or an instance has commits that the present database lacks",
        "if the message has a command that restores them into a copy, run it, and take the rows that you need: `kubectl pgherd psql CLUSTER-lost`"
        or "dismiss the report: `kubectl annotate --overwrite pgc CLUSTER pgherd.dev/dismiss-lost-commits=TIME`"
        losing "the commits that you have not taken",
        "old-data.md#lost-commits-are-reported";
    NoRoomToRejoin => NeedsYou, "an instance keeps a data directory with commits that exist nowhere else, and has no room for a second one",
        "raise `spec.storage.size`: `kubectl edit pgc CLUSTER`"
        or "let it delete that directory: `kubectl annotate --overwrite pgc CLUSTER pgherd.dev/dismiss-lost-commits=TIME`"
        losing "the commits that only this instance has",
        "failures.md#wal-that-no-replica-received";
    NodeDown => NeedsYou, "the node of the only instance does not answer, and Kubernetes does not move its pod",
        "start the node again. If it stays down, make sure that the machine is off, and then let the pod and its volume move: `kubectl taint node NODE node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`",
        "troubleshoot.md#the-node-of-a-single-instance-is-down";
    WalDestroyed => NeedsYou, "the only instance can't start, because the WAL with its last checkpoint is destroyed",
        "repair the storage, or bring the volume back from a snapshot: `kubectl describe pvc data-POD`"
        or "start it without that WAL, and then dump the data into a new cluster: `kubectl exec POD -c postgres -- pg_resetwal -f /var/lib/pgherd/data/pgdata`"
        losing "the commits since the last checkpoint, and can leave tables and indexes inconsistent",
        "troubleshoot.md#the-wal-of-a-single-instance-is-destroyed";
    NobodyAnswers => NeedsYou, "no instance is able to become the primary",
        "bring an instance back, starting with why its pod is down: `kubectl describe pod POD`";
    ChosenInVain => NeedsYou, "the elected instance has not become the primary",
        "make sure that it can reach the API server, and read its log: `kubectl logs POD -c postgres`";
    CommitsWait | TooFewVoters => Passing, "commits are waiting because too few replicas are streaming",
        "bring a replica back, starting with why it does not stream: `kubectl logs POD -c postgres`"
        or r#"commit without replicas: `kubectl patch pgc CLUSTER --type=merge -p '{"spec":{"synchronous":{"mode":"Preferred"}}}'`"#
        losing "the newest commits if the primary's volume is lost next",
        "failures.md";
    DataLost => NeedsYou, "no instance has the data", "put the volumes back, if they still exist: `kubectl get pv`"
        or "restore the archive into a new cluster: `kubectl pgherd restore CLUSTER --to latest`" losing "the commits that were not archived",
        "recover.md";
    WalVolumeMissing => NeedsYou, "the data has its WAL on separate volumes, but the manifest has no `walStorage`",
        "add `spec.walStorage` again: `kubectl edit pgc CLUSTER`", "volumes.md#create-a-cluster-again-on-its-volumes";
    DataUnusable => NeedsYou, "a volume holds data that can't start, and pgherd leaves it as it is",
        "read what the data needs: `kubectl describe pgc CLUSTER`", "volumes.md#create-a-cluster-again-on-its-volumes";
    Suspended => NeedsYou, "a suspended cluster does not fail over, and a suspended schedule makes no backups", "remove `spec.suspend` from the object";
    Hibernated => Notice, "stopped on purpose", "`kubectl scale pgc CLUSTER --replicas=N`";

    // A new cluster that would start empty.
    BackupsFound => NeedsYou, "the new cluster does not start empty, because the object store has backups under its name",
        "restore them, or set the annotation `pgherd.dev/start-empty`. The message has both commands", "recover.md#the-cluster-shows-backupsfound";
    WaitingForStore => NeedsYou, "the new cluster does not start, because it can't ask the object store for backups under its name",
        "repair the object store or its Secret, or correct `spec.backup.objectStore`: `kubectl edit pgc CLUSTER`", "recover.md#the-cluster-shows-backupsfound";

    // A cluster that restores itself.
    ArchiveInUse => NeedsYou, "the new cluster does not start, because a running cluster of the same name uses its archive",
        "set another `spec.backup.objectStore.prefix`. If the other cluster has been lost since, delete this one and create it again",
        "recover.md#when-the-new-cluster-does-not-start";
    RestoreInDoubt => NeedsYou, "the new cluster has found its database, but restoring it may be wrong",
        "read the message. If you want the restore, set the annotation `pgherd.dev/restore-anyway` as it says", "recover.md#when-the-new-cluster-does-not-start";
    RestoreOnCreateBlocked => NeedsYou, "the new cluster can't restore its database, and does not start empty",
        "correct what the message names. pgherd keeps trying: `kubectl pgherd status CLUSTER -w`", "recover.md#when-the-new-cluster-does-not-start";
    NotRestoredOnCreate => NeedsYou, "after a loss, another database of this name would be restored instead of this one",
        "to keep this database, set another `spec.backup.objectStore.prefix`", "restore-on-create.md#check-that-it-would-work";
    RecordNotWritten => NeedsYou, "the cluster can't keep `current.json` in the object store up to date",
        "correct the error in the message. pgherd keeps trying: `kubectl pgherd status CLUSTER -w`", "restore-on-create.md#check-that-it-would-work";
    NotingRest => Passing, "the cluster notes in the object store that it stops on purpose", "wait: `kubectl pgherd status CLUSTER -w`";
    RestNotNoted => NeedsYou, "the cluster has stopped without a note in the object store, so a second cluster could claim its archive",
        "when the object store works, wake the cluster, and then hibernate it again: `kubectl scale pgc CLUSTER --replicas=N`", "restore-on-create.md#hibernation-and-demotion";
    RestoredOnCreate | RestNoted => Fine, "the object store names this database as the one to restore", "", "restore-on-create.md";

    // A standby and its source.
    Standby => Fine, "the cluster is a standby: it serves reads, and takes no writes", "", "standby.md";
    SourceUnreadable => NeedsYou, "the standby can't read the archive of its source, so its data gets older",
        "repair the source's object store, or correct `spec.bootstrap.recovery.from`: `kubectl edit pgc CLUSTER`"
        or "if the source is lost, promote the standby: `kubectl pgherd take-over CLUSTER`" losing "the commits that the standby has not replayed",
        "standby.md#when-the-standby-stands-still";
    SourceWalMissing => NeedsYou, "the source's archive has a gap or a break, and no backup from after it",
        "make a backup of the source: `kubectl pgherd backup NAME`", "standby.md#when-the-standby-stands-still";
    SourceReplaced => NeedsYou, "the source has become another database, as after a major upgrade",
        "delete the standby and its volumes, and create it again: `kubectl delete pgc CLUSTER`", "standby.md#when-the-standby-stands-still";
    SourceMoved => NeedsYou, "the source archives to another place now, so the standby's data gets older",
        "name the source's present object store in `spec.bootstrap.recovery.from`: `kubectl edit pgc CLUSTER`", "standby.md#when-the-standby-stands-still";
    DiscardedCommitsKept => NeedsYou, "an instance of the standby keeps a folder with commits that a failover of the source has lost",
        "take the rows that you need from that folder. The message names it: `kubectl describe pgc CLUSTER`"
        or "delete the folder, with its path in place of NAME: `kubectl exec POD -c postgres -- rm -r NAME`" losing "the commits that you have not taken",
        "standby.md#if-the-source-loses-commits";
    CopyingAnew => Lengthy, "an instance of the standby can't go on with its data, and copies the source's newest backup",
        "wait, and watch it: `kubectl pgherd status CLUSTER -w`", "standby.md#when-the-standby-stands-still";
    CopyFailing => NeedsYou, "an instance of the standby needs a new copy and can't make it, for example without room",
        "correct what the message names: `kubectl edit pgc CLUSTER`", "standby.md#when-the-standby-stands-still";
    SourceUnreachable => Passing, "no host of the source answers as a primary, as during its failover or after you have stopped it",
        "if the source runs, correct the hosts in the Secret's `uri`: `kubectl edit secret NAME`", "move-by-streaming.md#if-the-cluster-does-not-follow";
    SourceUnusable => NeedsYou, "the source refuses the standby, or the standby must not follow it",
        "correct what the message names, on the source or in the Secret: `kubectl edit secret NAME`", "move-by-streaming.md#if-the-cluster-does-not-follow";
    CopyNeeded => NeedsYou, "an instance can't follow the source with its data, and copies the source again only on request",
        "read what it lacks before you delete its volumes and its pod: `kubectl logs POD -c postgres`", "move-by-streaming.md#if-the-cluster-does-not-follow";
    TakeOverBlocked => NeedsYou, "something would break if the standby took over from its source",
        "correct what the message names, on the source or in the manifest: `kubectl edit pgc CLUSTER`", "move-by-streaming.md#3-check-what-would-break";
    ReadyToTakeOver => Fine, "the standby follows its source, and has found no blocker to its promotion", "", "move-by-streaming.md#4-take-over";
    ClientsLockedOut => Notice, "the promotion would lock clients of the source out, by a password or by TLS. That does not block it",
        "correct the password's Secret, or set `spec.tls.mode: Optional`: `kubectl edit pgc CLUSTER`", "move-by-streaming.md#3-check-what-would-break";
    OutsideReplicaStalled => NeedsYou, "the replica outside the cluster is connected, but has replayed nothing for a minute",
        "read that server's log, and don't promote it. Its position is in `kubectl pgherd status CLUSTER`", "move-by-streaming.md#failback";
    OutsideReplicaGone => Notice, "the replica outside the cluster was connected, and has been away for two minutes",
        "start it, and read its log. If you no longer need it, remove `spec.outsideReplica`: `kubectl edit pgc CLUSTER`", "move-by-streaming.md#failback";
    ForeignVoter => NeedsYou, "a client has streamed WAL with the name or the slot of an instance, and pgherd has disconnected it",
        "give that client its own `application_name` and slot, or remove `spec.outsideReplica`: `kubectl edit pgc CLUSTER`", "move-by-streaming.md#failback";
    PromotionPending => Passing, "the standby does not have what `promote` asks for yet",
        "wait, or change `promote` as the message says: `kubectl edit pgc CLUSTER`", "standby.md#after-a-disaster";
    PromotionRefused => NeedsYou, "the token or the control data in `promote` does not prove that the source has stopped there",
        "set the source's present token or control data, or remove `promote`: `kubectl edit pgc CLUSTER`", "standby.md#when-the-switchover-is-blocked";
    LeaseLeftOver => NeedsYou, "the Lease of a standby names a primary of an earlier cluster",
        "make sure that the earlier cluster is gone, and delete its Lease: `kubectl delete lease CLUSTER`";
    StandbyData => NeedsYou, "the volumes hold the data of a standby, but the cluster is not one",
        "add `target.standby` to the manifest, and create the cluster again"
        or "delete the cluster and the volumes that this lists: `kubectl get pvc -l pgherd.dev/cluster=CLUSTER`" losing "the standby's data", "standby.md";
    PromotedData => NeedsYou, "the manifest is that of a standby, but the volumes hold a database that was promoted",
        "to serve that database, check that `deletionPolicy` keeps the volumes, delete the PostgresCluster, and apply it without `spec.bootstrap`",
        "standby.md#an-old-manifest-over-the-volumes";
    TakenOver => NeedsYou, "the volumes are those of a demoted cluster, and its standby was promoted",
        "delete this PostgresCluster, and apply it with `target.standby` as a standby of the other side", "standby.md#an-old-manifest-over-the-volumes";
    TokenUnchecked => NeedsYou, "the volumes are those of a demoted cluster, and its archive can't tell whether its standby was promoted",
        "repair the object store. Or make sure that no standby was promoted, and set the annotation `pgherd.dev/retirement` as the message says",
        "standby.md#an-old-manifest-over-the-volumes";
    RetirementUndone => NeedsYou, "a demoted cluster serves again, and its standby may take writes too",
        "make sure that no standby was promoted, and then set the annotation `pgherd.dev/retirement` as the message says",
        "standby.md#an-old-manifest-over-the-volumes";
    FormerServerWrites => NeedsYou, "after a move, both servers take writes, and each lacks those of the other",
        "lead the applications to one server, and copy the rows that they wrote to the other one. The message names it: `kubectl describe pgc CLUSTER`",
        "move.md#if-both-servers-take-writes";
    Retiring => Passing, "the cluster archives its last WAL and stops, so that its standby can be promoted",
        "wait, and watch it: `kubectl pgherd status CLUSTER -w`", "standby.md#a-regional-switchover";
    RetirementBlocked => NeedsYou, "the cluster can't be demoted yet",
        "correct what the message names, or remove `spec.retired` and set `spec.instances` back: `kubectl edit pgc CLUSTER`",
        "standby.md#when-the-switchover-is-blocked";
    Retired => Notice, "the cluster has stopped for good, and its status has the token for its standby",
        "promote the standby: `kubectl pgherd take-over NAME --handover TOKEN`", "standby.md#a-regional-switchover";

    // Instances.
    NotStreaming => Passing, "a replica is not streaming from the primary", "read its log: `kubectl logs POD -c postgres`";
    ReplayStalled => NeedsYou, "a replica or an instance of a standby receives WAL and has replayed none for over a minute, so its data is old",
        "wait for the blocking query, or end it: `kubectl exec POD -c postgres -- psql -c 'SELECT pg_terminate_backend(PID)'`";
    ReplicaBehind => Passing, "a replica replays WAL too slowly, so its data is old",
        "check its CPU, disk and network, and look for long queries: `kubectl exec POD -c postgres -- psql -c 'TABLE pg_stat_activity'`";
    ReplicaDamaged => NeedsYou, "pages of a replica have failed their checksum", "rebuild the replica: `kubectl pgherd rebuild CLUSTER POD`";
    PrimaryDamaged => NeedsYou, "pages of the primary have failed their checksum",
        "make a replica the primary, and rebuild the damaged instance: `kubectl pgherd switchover CLUSTER; kubectl pgherd rebuild CLUSTER POD`";
    AllInstancesDamaged => NeedsYou, "pages have failed their checksum on every instance",
        "restore a backup beside the cluster, and compare the data: `kubectl pgherd restore CLUSTER --to TIME`";
    ErrorRepeats => NeedsYou, "an instance has met an error at every attempt for over a minute",
        "remove the cause that its log shows: `kubectl logs POD -c postgres`; if a replica's data is damaged, rebuild it: `kubectl pgherd rebuild CLUSTER POD`";
    WritesAlone => Notice, "no replica confirms commits, so new commits are on one disk, and a failover would wait for this primary",
        "if no restart explains it, check the replicas' disks and network: `kubectl pgherd status CLUSTER`", "high-availability.md#which-replicas-vote";
    MemoryShort => Notice, "a client was ended in the last hour, because an instance had nearly reached its memory limit",
        "raise the memory in `spec.resources`, or lower `work_mem` or the number of sessions: `kubectl edit pgc CLUSTER`", "operate.md#a-query-that-needs-too-much-memory";
    ProcessKilled => Notice, "PostgreSQL restarted because one of its processes was killed, probably for lack of memory",
        "raise the memory in `spec.resources`, or lower `work_mem`: `kubectl edit pgc CLUSTER`";
    LeaseNotRenewed => Notice, "PostgreSQL was killed because its instance had not renewed the Lease in time",
        "check whether the pod lacked memory or CPU, or could not reach the API server: `kubectl logs POD -c postgres`";
    WraparoundNear | WraparoundReached => NeedsYou, "the primary is running out of transaction IDs, or has none left and refuses writes",
        "end what the message names, and then vacuum the databases: `kubectl exec POD -c postgres -- vacuumdb --all`";
    CleanupBlocked => NeedsYou, "a replication slot or a transaction has held WAL or transaction IDs for long",
        "if nobody needs it any more, run the statement in the message: `kubectl pgherd psql CLUSTER`";
    SlotsAtRisk => Notice, "a failover could lose a logical replication slot, because a replica has no usable copy of it",
        "follow the advice for each slot: `kubectl get pgc CLUSTER -o jsonpath='{.status.logicalSlots}'`", "postgresql.md#keep-the-slot-after-a-failover";
    LogicalSlotsLost => Notice, "a logical replication slot was lost, so its consumer misses changes",
        "create the slot again, and let its consumer copy the tables again: `kubectl pgherd psql CLUSTER`", "postgresql.md#if-a-slot-is-lost";
    UnloggedTablesEmptied => Notice, "a change of the primary has emptied unlogged tables, because PostgreSQL does not replicate them",
        "fill them again, and run ALTER TABLE ... SET LOGGED on those that must keep their rows: `kubectl pgherd psql CLUSTER`", "operate.md#switchover";
    ReturnPending => Notice, "the primary is not on a preferred node, and returns when the blocker in the message is gone",
        "wait, or move it now: `kubectl pgherd switchover CLUSTER POD`", "placement.md#prefer-a-place-for-the-primary";
    PrimaryLeftElsewhere => Notice, "the primary is not on a preferred node, and does not return by itself",
        "move it back when you want to: `kubectl pgherd switchover CLUSTER POD`", "placement.md#prefer-a-place-for-the-primary";
    NoPreferredInstance => Notice, "no instance runs on a node that `spec.primary` prefers",
        "correct the selector, or place an instance on such a node; see the labels with `kubectl get nodes --show-labels`", "placement.md#prefer-a-place-for-the-primary";
    NodesUnreadable => Notice, "`spec.primary` has no effect, because the operator is not allowed to read nodes",
        "allow the operator to get, list and watch nodes, or remove the field: `kubectl edit pgc CLUSTER`", "placement.md#prefer-a-place-for-the-primary";
    OnArchive => Notice, "the standby does not stream at present, so a promotion would lose what the source has not archived",
        "wait. If it lasts, repair what the message names, in the Secret of `connectionSecretRef` or on the source: `kubectl pgherd status CLUSTER -w`",
        "standby.md#the-stream";
    OneZoneConfirms => Notice, "the cluster spans zones, but the replicas in the primary's zone can confirm a commit alone",
        "spread the instances over more zones, or raise `spec.synchronous.replicas`: `kubectl edit pgc CLUSTER`", "placement.md#spread-over-zones";
    NoResourceRequests => Notice, "the instances request no CPU or no memory",
        "set `cpu` and `memory` in `spec.resources.requests`: `kubectl edit pgc CLUSTER`";
    InstanceFailed | CrashLoopBackOff => NeedsYou, "an instance can't start",
        "read its log: `kubectl logs POD -c postgres`; if a replica's data is damaged, rebuild it: `kubectl pgherd rebuild CLUSTER POD`";
    ImagePullBackOff | ErrImagePull | ErrImageNeverPull | InvalidImageName => NeedsYou, "an image can't be pulled",
        "correct the image in the spec, or `spec.imagePullSecrets`: `kubectl edit pgc CLUSTER`";
    CreateContainerConfigError | CreateContainerError | RunContainerError | StartError => NeedsYou, "a container can't start",
        "`kubectl describe pod POD`";
    Unschedulable | Unreachable | Terminating => Passing, "a pod has no node, does not answer, or is being deleted",
        "read the pod's Events: `kubectl describe pod POD`";
    FailedMount => Passing, "a pod's volume can't be attached or mounted",
        "remove the cause that the pod's Events name, and keep the volume claim: `kubectl describe pod POD`", "troubleshoot.md#a-volume-cannot-be-used";
    PodRefused | ApplyFailed | PodMonitorFailed => NeedsYou, "Kubernetes refuses an object that pgherd needs",
        "find the rule and its fix: `kubectl pgherd check CLUSTER`", "platforms.md#admission-policies";
    LabelsRefused => NeedsYou, "the pods' role labels can't be changed, so the Services select instances by name",
        "find the policy or the webhook that refuses them: `kubectl pgherd check CLUSTER`", "platforms.md#if-pods-cannot-be-changed";
    MemoryLimitLowered => Notice, "a policy or an autoscaler has given a pod less memory than `spec.resources` allows",
        "raise the request to the limit: `kubectl edit pgc CLUSTER`", "platforms.md#admission-policies";
    AccountMissing => NeedsYou, "the pods' ServiceAccount was deleted, so the API server refuses the instances",
        "create the account again, with its annotations: `kubectl create serviceaccount NAME`";
    AccountReplaced => Passing, "the pods' ServiceAccount was created again, and pgherd replaces the pods",
        "delete the pods that the message names, if pgherd does not: `kubectl delete pod POD`";
    StorageClassMissing => NeedsYou, "a pod gets no volume, because its storage class does not exist",
        "choose a class from `kubectl get storageclass`, and correct the field: `kubectl edit pgc CLUSTER`";
    VolumeNearlyFull => NeedsYou, "a volume is nearly full, and writes will fail soon",
        "raise `spec.storage.size` or `spec.walStorage.size`: `kubectl edit pgc CLUSTER`", "troubleshoot.md#a-disk-is-full";
    VolumeFull => NeedsYou, "an instance can't start, because its volume is full",
        "if archiving fails, repair the object store, and the instance makes room by itself. Otherwise raise `spec.storage.size` or `spec.walStorage.size`: `kubectl edit pgc CLUSTER`",
        "troubleshoot.md#a-disk-is-full";
    VolumeUnwritable => NeedsYou, "an instance's volume has become read-only, or fails every write",
        "pgherd replaces the pod once, which mounts the volume again. If that does not help, repair the storage, and then delete the pod: `kubectl delete pod POD`",
        "troubleshoot.md#a-volume-cannot-be-used";
    VolumeExpansionRefused | VolumesLarger => NeedsYou, "the volumes can't be changed to the requested size",
        "set the size back, or choose another storage class: `kubectl edit pgc CLUSTER`", "volumes.md#grow-a-volume";
    VolumeNeedsRestart => NeedsYou, "a file system could not grow while it was mounted",
        "let new pods mount the volumes: `kubectl pgherd restart CLUSTER`", "volumes.md#grow-a-volume";
    ClaimDeleted => NeedsYou, "the primary's volume claim is being deleted, and its data goes when the pod ends",
        "do not delete the pod. Add an instance, which then takes over: `kubectl scale pgc CLUSTER --replicas=N`", "volumes.md";
    ReplicaClaimDeleted => NeedsYou, "a replica's volume claim is being deleted, and its volume goes when the pod ends",
        "let pgherd rebuild the replica on a new volume: `kubectl pgherd restart CLUSTER`", "volumes.md";
    ForeignData | RegisterLost => NeedsYou, "a volume holds another cluster's data", "put the right volume back: `kubectl get pvc`";
    RegisterUnreadable => NeedsYou, "the cluster's Lease was edited and can't be read", "undo the edit: `kubectl edit lease CLUSTER`";
    ForeignObject => NeedsYou, "another object has a name that pgherd needs",
        "choose another cluster name, or delete that object: `kubectl delete KIND NAME`";
    RecoverySkipped => NeedsYou, "the cluster refuses clients, because its volumes hold a database that has not come from the recovery in its spec",
        "to serve the data of these volumes, remove `spec.bootstrap`"
        or "delete the cluster and its volumes, and apply it again" losing "the data on these volumes", "volumes.md#if-the-manifest-asks-for-a-recovery";
    VolumesKept => NeedsYou, "the cluster serves the data of its existing volumes, and has not repeated the recovery",
        "to keep the data of these volumes, remove `spec.bootstrap`"
        or "delete the cluster and its volumes, and apply it again" losing "the data on these volumes", "volumes.md#if-the-manifest-asks-for-a-recovery";

    // Changes.
    InvalidSpec | Unreadable | ParametersRefused | ClusterInvalid => NeedsYou, "a value in the spec was refused",
        "correct the field that the message names: `kubectl edit pgc CLUSTER`";
    SizeTooSmall => NeedsYou, "a size has no unit, or has the unit m instead of Mi",
        "correct the field that the message names: `kubectl edit pgc CLUSTER`";
    RuleFormUnknown => Notice, "a rule of `pgHba` has a form that pgherd takes for a plain name, such as a regular expression",
        "list the names instead: `kubectl edit pgc CLUSTER`", "postgresql.md#who-may-connect";
    ModuleNotLoaded => Notice, "a parameter has no effect, because its module is not loaded",
        "add the module to `shared_preload_libraries`, or remove the parameter: `kubectl edit pgc CLUSTER`", "postgresql.md#parameters";
    AltNamesIgnored => Notice, "pgherd can't add `tls.altNames` to the certificate of `tls.secretRef`",
        "put the names into your certificate, and remove `tls.altNames`: `kubectl edit pgc CLUSTER`", "tls.md#use-your-own-certificate";
    CopyOverdue => NeedsYou, "the time of `keepFor` is over, but pgherd does not delete the copy",
        "if nobody needs its data, delete it yourself: `kubectl delete pgc CLUSTER`", "look-reference.md#a-copy-that-deletes-itself";
    LoadBalancerKept => NeedsYou, "the class of an existing load balancer can't be changed",
        "remove that entry of `spec.services` and add it again, which changes its address";
    UpdateStopped => NeedsYou, "the update stopped because an instance did not start with the new spec",
        "correct the last change: `kubectl edit pgc CLUSTER`";
    UpdatePending => Notice, "a restart is waiting for its update window, or for your approval",
        "wait for the window; with the strategy `Supervised`, approve it: `kubectl pgherd switchover CLUSTER`", "operate.md#changes-that-need-a-restart";
    RestartNeeded => Notice, "instances still run with earlier settings",
        "restart them when it is convenient: `kubectl pgherd restart CLUSTER`";
    AgentsOutdated => NeedsYou, "instances run a pgherd that is more than one release old, so they only serve, archive and fail over",
        "restart them: `kubectl pgherd restart CLUSTER`", "upgrade.md#find-clusters-with-old-instances";
    ImageKept => NeedsYou, "the cluster keeps its image, because the chart's image is older or has another operating system",
        "correct the chart's `postgresImages`, or set `spec.image`";
    ExtensionInUse => NeedsYou, "the instances keep an extension image that was removed from the spec, because a database uses it",
        "run `DROP EXTENSION NAME` in that database, or put the image back into the spec", "extensions.md#remove-an-extension";
    HibernationWaiting | RestoreWaiting | VolumeChangeWaiting | RolloutWaiting | UpgradeWaiting | MigrationWaiting | RetirementWaiting => Passing,
        "this change is waiting for another one to finish", "see which change is running: `kubectl get pgc CLUSTER -o jsonpath='{.status.changes}'`",
        "operate.md#several-changes-at-once";
    RestoreRefused | UpgradeRefused | MigrationRefused => NeedsYou, "the change was refused and has not begun",
        "remove the blocker that the message names, or revert the change: `kubectl edit pgc CLUSTER`";
    RollbackRefused => NeedsYou, "`version` was set back after a major upgrade, but the cluster keeps the new version and its data",
        "raise `version` again: `kubectl edit pgc CLUSTER`"
        or "roll back with the command in the message" losing "everything that was written since the upgrade",
        "major-upgrades.md#roll-back";
    RestoreRolledBack => NeedsYou, "a restore in place was given up, and the data from before serves again",
        "remove the cause and set a new `spec.restore.id`, or remove `spec.restore`: `kubectl edit pgc CLUSTER`";
    MigrationFailing => NeedsYou, "a migration can't copy a table, apply a change or perform the cutover until you act",
        "correct what the message names. After a move that has failed, raise `spec.migration.attempt`. For a schema change, first run `SET pgherd.migration_guard = off`, and make it on both servers: `kubectl pgherd psql CLUSTER`",
        "move.md#if-a-table-fails";
    UpgradeFailed => NeedsYou, "the major upgrade failed, and the old version is serving again",
        "remove the cause, then try again: `kubectl annotate pgc CLUSTER pgherd.dev/upgrade=retry`";
    UpgradeOpen => Notice, "an instance keeps the old version's data for a rollback",
        "once you no longer need a rollback, accept the upgrade: `kubectl annotate pgc CLUSTER pgherd.dev/upgrade=accept`";
    AlterSystem => NeedsYou, "a setting was made with ALTER SYSTEM, and will be lost at the next restart or failover",
        "move the setting into the spec unless pgherd manages it, then run `ALTER SYSTEM RESET name` on that instance";

    // Databases, roles and clients.
    Reindexing => Notice, "the image sorts text differently than when the indexes were built, so pgherd rebuilds them, and queries can be slow meanwhile",
        "wait, and watch it: `kubectl pgherd status CLUSTER -w`", "images.md#if-the-new-image-sorts-text-differently";
    ReindexNeeded => NeedsYou, "an index or a partition does not fit the image's sort order or the processor, and pgherd can't repair it",
        "remove the cause that the message names, such as duplicate rows, and then run `REINDEX INDEX CONCURRENTLY NAME`", "images.md#what-pgherd-cant-repair";
    DatabaseDropped => NeedsYou, "a declared database was dropped, and pgherd does not create it again",
        "run the command in the message to go on with an empty database. Otherwise find the drop in this list, and undo it: `kubectl pgherd look CLUSTER`", "troubleshoot.md#the-applications-database-is-gone";
    SessionRefused => NeedsYou, "PostgreSQL refuses pgherd's own session",
        "a primary repairs the role and the database `postgres` by itself, but a standby needs the repair on its source. If the word stays, read why: `kubectl logs POD -c postgres`", "troubleshoot.md#postgresql-refuses-pgherd";
    ConnectionsTaken => NeedsYou, "all connections of an instance are taken, so it refuses new clients",
        "make the applications' pools smaller, raise `max_connections`, or add a pooler in mode `Transaction` with PgBouncer 1.26.2 or later: `kubectl edit pgc CLUSTER`", "troubleshoot.md#all-connections-are-taken";
    HousekeepingFailed => NeedsYou, "the primary serves, but pgherd can't make its own roles, or the application's role or database",
        "remove the cause that the message names, and pgherd tries again within about a minute: `kubectl pgherd psql CLUSTER`", "troubleshoot.md#pgherds-own-statements-fail";
    LocaleMissing => NeedsYou, "a database can't be opened because the image lacks its locale",
        "build an image with that locale, for example with `localedef -i de_DE -f UTF-8 de_DE.UTF-8`";
    Md5Passwords => NeedsYou, "a role can't log in because its password is stored as MD5",
        r"set the password again with `\password NAME` in psql, or allow `md5` in `spec.postgresql.pgHba`";
    RoleRefused | RoleSecretMissing | RoleConflict | DropBlocked => NeedsYou, "a role differs from its declaration",
        "remove the blocker or the duplicate that the message names: `kubectl describe pgc,pgr`";
    RightsRemain => NeedsYou, "a role has special rights, although the manifest no longer declares the role or these rights",
        "declare the role as it should be, or run the statements of the message: `kubectl pgherd psql CLUSTER`", "databases.md#take-a-right-away";
    NamespaceRefused => NeedsYou, "a PostgresRole names a cluster that does not admit its namespace",
        "have the cluster's owner add the namespace to `spec.roleNamespaces`: `kubectl edit pgc CLUSTER`", "tenants.md";
    ScriptFailed => NeedsYou, "a script of `spec.scripts` has failed, and the scripts after it wait",
        "correct the line that the message names, for example with `kubectl edit configmap NAME`; the script then runs again", "scripts.md#when-a-script-fails";
    CopyNotMasked => NeedsYou, "a script with `run: EachCopy` has never run on the data of this recovered cluster",
        "if the cluster should be masked, delete it and its volume claims, and apply it again. This lists the claims: `kubectl get pvc -l pgherd.dev/cluster=CLUSTER`", "scripts.md#copies-that-are-not-masked";
    OldValuesRemain => NeedsYou, "pgherd 0.4.0 masked this copy, so its statistics and backups may hold real data",
        "make the copy again with a new `spec.backup.objectStore.prefix`, and delete its old backups", "scripts.md#copies-that-are-not-masked";
    ClusterMissing | ClusterNotFound | ClusterDeleted => NeedsYou, "the cluster that this object refers to does not exist",
        "compare `spec.clusterRef` with the names of the clusters: `kubectl get pgc`";
    AppSecretIncomplete | CertificateUnusable => NeedsYou, "a Secret can't be used", "`kubectl edit secret NAME`";
    CertificateExpiring | CertificateExpired => NeedsYou, "a certificate or a CA expires soon, or has expired",
        "renew it in the Secret that the message names: `kubectl edit secret NAME`", "tls.md#when-a-certificate-expires";
    CaReplacing | Publishing | Reissuing | Withdrawing => Lengthy, "the CA is being replaced, and the message says what the next stage waits for",
        "wait, and watch it: `kubectl pgherd status CLUSTER -w`", "tls.md#replace-the-ca";
    CaAwaitsConfirmation | AwaitingConfirmation => Notice, "the cluster trusts the old and the new CA, and still uses the certificates of the old one",
        "give the new `ca.crt` to the clients that verify the server, and then go on: `kubectl pgherd replace-ca CLUSTER --finish`", "tls.md#replace-the-ca";
    UnusableCertificateAuthority => NeedsYou, "the cluster's certificate authority is damaged",
        "restore its Secret, or have pgherd create a new authority: `kubectl delete secret CLUSTER-ca CLUSTER-tls`";
    PoolerVulnerable => Notice, "a pooler runs a PgBouncer in which a client can act as another role",
        "set the pooler's `image` to one with PgBouncer 1.26.2 or later, or set its `mode` to `Session`";
    PoolModeRefused => NeedsYou, "a pooler runs in mode `Session`, because in mode `Transaction` its PgBouncer would let a client act as another role",
        "set the pooler's `image` to one with PgBouncer 1.26.2 or later, or set its `mode` to `Session`. If all roles trust each other, accept the flaw as the message says",
        "pooler.md#the-flaw-of-the-mode-transaction";
    NoClientAdmitted => Notice, "a NetworkPolicy of yours restricts the cluster's pods, and no policy admits a client to PostgreSQL or to the metrics",
        "name the clients in `spec.networkPolicy.clients` or `metricsClients`, as the message says", "network.md#a-namespace-that-restricts-ingress";
    OpenDespitePolicy => Notice, "a NetworkPolicy of yours restricts the cluster's pods, but pgherd's policy admits everybody, so that no client is cut off",
        "name the clients in `spec.networkPolicy.clients` or `metricsClients`, as the message says", "network.md#a-namespace-that-restricts-ingress";
    Bottleneck => Notice, "for a minute, one cause has taken most of the time that clients wait, such as a missing index or a transaction that holds back VACUUM",
        "see the statement, the table and the remedy: `kubectl pgherd top CLUSTER`", "slow.md#causes-and-remedies";
    SessionsBlocked => Notice, "one transaction has held up other sessions for a minute, because they need its locks",
        "see who waits for whom, and end the transaction at the root: `kubectl pgherd top CLUSTER`", "slow.md#a-session-holds-a-lock";
    CpuThrottled => Notice, "for two minutes, an instance has been paused at its CPU limit in most periods",
        "see which statements use the CPU: `kubectl pgherd top CLUSTER`; or raise or remove the CPU limit in `spec.resources`: `kubectl edit pgc CLUSTER`", "slow.md#the-cpu-is-throttled";
    PoolFull => Notice, "clients of a pooler have been waiting for a minute, because all connections of their pool are in use",
        "end long transactions, raise `default_pool_size`, or use the mode `Transaction` with PgBouncer 1.26.2 or later: `kubectl edit pgc CLUSTER`", "pooler.md#the-size-of-the-pools";
    PoolerFailing => NeedsYou, "PgBouncer's pods don't become ready", "read their Events: `kubectl describe pod CLUSTER-pooler`";
    RelayNotReady => Passing, "some nodes have no ready relay, so the clients on those nodes can't connect through it",
        "wait a moment, and then read the Events of the DaemonSet and its pods: `kubectl describe daemonset,pod -l pgherd.dev/relay-of=CLUSTER`",
        "relay.md#a-node-without-a-relay";
    PoolerLoginFails => NeedsYou, "the poolers can't look up passwords, and restoring their role did not help",
        "remove the cause of PostgreSQL's error in the database `postgres`: `kubectl exec -it POD -c postgres -- psql`";
    NoPodMonitors => NeedsYou, "the Prometheus Operator is not installed", "install it, or remove `spec.monitoring.podMonitor`";
    QueriesBroken => NeedsYou, "a metrics query is malformed", "correct the query: `kubectl edit configmap NAME`";

    // Backups.
    NotConfigured | NoObjectStore => Notice, "the cluster has no object store, so nothing is backed up",
        "set `spec.backup.objectStore`", "backup.md";
    NoBackup => NeedsYou, "there is no backup, so nothing can be restored",
        "make a backup now, and add a BackupSchedule if there is none: `kubectl pgherd backup CLUSTER`", "backup.md";
    FirstBackupPending => Notice, "the first backup is under way or scheduled, and nothing can be restored until then",
        "wait for it, or make a backup now: `kubectl pgherd backup CLUSTER`", "backup.md";
    ArchivingPending => Passing, "archiving begins when the instances have restarted with the object store's Secrets, or when a copy is proven to be masked",
        "wait: `kubectl pgherd status CLUSTER -w`";
    EncryptionNeedsRestart => NeedsYou, "WAL is not encrypted as the spec says until the instances restart, and that restart is waiting",
        "restart them now: `kubectl pgherd restart CLUSTER`";
    ArchivingNeedsRestart => NeedsYou, "WAL is not archived until the instances restart, and that restart is waiting",
        "restart them now: `kubectl pgherd restart CLUSTER`";
    NoSchedule => Notice, "the cluster has an object store, but no BackupSchedule",
        "set `spec.backup.automatic: true`, or add a BackupSchedule with `clusterRef: {name: CLUSTER}`, unless something else creates its Backups";
    ScheduleSuspended => Notice, "every BackupSchedule of the cluster is suspended", "remove its `spec.suspend`: `kubectl edit pgbs NAME`";
    EarlierDatabase => NeedsYou, "the cluster started empty, and the object store has backups of an earlier database with its name",
        "to get that data back, recover a cluster from the `systemId` in the message. Otherwise wait for a day, or dismiss this: `kubectl annotate pgc CLUSTER pgherd.dev/earlier-database=dismiss`",
        "recover.md#if-the-cluster-has-started-empty";
    Copied => Notice, "a Backup object was created again without its status, and pgherd does not repeat the backup",
        "find its data with `pgherd list-backups`, and delete the Backup";
    BackupFailed | NotRestorable => NeedsYou, "the newest backup failed or can't be restored",
        "remove the cause, then make a new backup: `kubectl pgherd backup CLUSTER`";
    BackupStalled => NeedsYou, "a backup can't start or makes no progress, and later backups wait for it",
        "remove the cause that the message names, or delete that Backup: `kubectl get pgb`";
    BackupOverdue => NeedsYou, "a schedule has no backup for its last due time",
        "read why with `kubectl describe pgbs NAME`, and make a backup now: `kubectl pgherd backup CLUSTER`";
    WalDiscarded => NeedsYou, "ALTER SYSTEM has replaced pgherd's archiver, so PostgreSQL discards WAL that is not in the object store",
        "run the statements in the message with `kubectl pgherd psql CLUSTER`, and then make a backup: `kubectl pgherd backup CLUSTER`";
    ArchiverStalled => NeedsYou, "finished WAL has waited for five minutes, although no request to the object store has failed",
        "read what the archiver reports: `kubectl logs POD -c postgres`";
    BackupGone | WalMissing | Damaged | DoesNotStart | ParentUnusable => NeedsYou,
        "backups or WAL in the object store are missing or damaged",
        "check the bucket's lifecycle rules, and make a new backup: `kubectl pgherd backup CLUSTER`";
    WalDamaged => NeedsYou, "the archived WAL is damaged or was reset, so earlier backups restore only up to that place",
        "make a new backup: `kubectl pgherd backup CLUSTER`", "restore.md#if-the-wal-has-a-break";
    ArchiveFailing | NotArchiving | WindowUnknown | WalNotArchived | ArchiveUnreadable | StoreFailed => NeedsYou,
        "requests to the object store fail, so WAL fills the volumes", "repair the object store or its Secret, and test it with `pgherd check-store`",
        "object-stores.md#try-yours";
    StoreUnreachable => NeedsYou, "the object store does not answer",
        "bring the store back, or correct `spec.backup.objectStore.endpoint`: `kubectl edit pgc CLUSTER`", "object-stores.md#try-yours";
    SecretNotFound => NeedsYou, "a Secret of the object store does not exist",
        "create the Secret that the message names, or correct its name: `kubectl edit pgc CLUSTER`", "object-stores.md#keys";
    NoCredentials => NeedsYou, "the spec names no keys for the object store, and the pods get no token of a cloud identity",
        "set up the identity as the message says, or set `credentialsSecretRef`: `kubectl edit pgc CLUSTER`", "object-stores.md#keys";
    WrongCredentials | CredentialsUnreadable | EncryptionKey => NeedsYou,
        "an access key or an encryption key is wrong or missing", "correct the Secret: `kubectl edit secret NAME`", "object-stores.md#keys";
    CredentialsExpiring => NeedsYou, "a SAS token of an object store expires within a week, or has expired",
        "put a new token into the key `sasToken`: `kubectl edit secret NAME`", "object-stores.md#an-account-key-or-a-sas-token";
    MirrorFailing | MirrorBehind => NeedsYou, "backups and WAL don't reach the second object store",
        "remove the cause that the message names; the Job's log has more: `kubectl logs job/NAME`", "mirror.md#when-the-mirror-fails";
    MirrorPending => Notice, "the second object store has no backup yet", "wait for the next run of its Job: `kubectl get jobs -w`", "mirror.md";
    NoSuchBucket | StoreConfig | StoreTls | BackupMissing => NeedsYou, "the object store's settings are wrong",
        "correct `spec.backup.objectStore`: `kubectl edit pgc CLUSTER`";
    ArchiveRefused | ForeignArchive => NeedsYou, "another cluster archives its WAL under the same prefix, or the archive has another history",
        "set another `spec.backup.objectStore.prefix`", "recover.md#give-the-new-cluster-its-own-prefix";
    WaitingForBackup | NoPrimary | NoSource | SourceBehind | Retrying | Evicted | LocalBackupNotBegun | LocalBackupLost | RunLeftOut
        | DeletingData => Lengthy, "a backup is waiting, running or being deleted", "wait, and watch it: `kubectl get pgb -w`";
    JobNotStarting | JobNameTaken | JobFailed | OOMKilled | OutcomeLost | BadConfig | PruneFailed | DeletionFailed => NeedsYou,
        "a Job failed or did not start", "read its Events and its log: `kubectl describe job NAME; kubectl logs job/NAME`";
    SourceLost | SourceRefused | SourceTls | WrongSystem => NeedsYou, "the instance did not deliver the backup",
        "read its log: `kubectl logs POD -c postgres`; if the replication slot was lost, raise `max_slot_wal_keep_size`";
    CorruptSource => NeedsYou, "a page of the instance that was backed up has failed its checksum",
        "rebuild that instance: `kubectl pgherd rebuild CLUSTER POD`";
    TablespaceFound => NeedsYou, "somebody has created a tablespace, for which instances have no place",
        "move its tables and indexes to `pg_default`, drop it, and then make a backup: `kubectl pgherd backup CLUSTER`", "restore.md#tablespaces";
    RestorableByHand => NeedsYou, "the backup has tablespaces or another encryption key, so a cluster can't restore it",
        "restore it by hand with `pgherd restore`", "backup-by-hand.md";
    AmcheckFailed | VerifyBackupFailed | ServerFailed => NeedsYou, "a test restore found damage",
        "check the cluster itself: `kubectl exec POD -c postgres -- env PGOPTIONS=-cdefault_transaction_read_only=off pg_amcheck --all --install-missing`";
    AttemptFailed => Passing,
        "a test restore or a dump could not run, and will be tried again", "read the cause: `kubectl describe pgbs NAME`";
    StatementFailed | NoDatabase => NeedsYou, "your SQL check failed on a test restore",
        "check the data, then correct the statement if it is wrong: `kubectl edit pgbs NAME`";
    DumpFailed | TestRestoreFailed => NeedsYou, "a scheduled dump or a test restore has failed, and is not repeated",
        "remove the cause, and then run the command that ends the message: `kubectl describe pgbs NAME`", "backup.md#test-restores";
    InvalidSchedule | InvalidRetention | InvalidVerify | InvalidDump => NeedsYou, "a BackupSchedule has an invalid value",
        "correct the field that the message names: `kubectl edit pgbs NAME`";
    DataKept => Notice, "the data of a deleted Backup is still needed, or its cluster is suspended",
        r#"wait, or keep its data: `kubectl patch pgb NAME --type=merge -p '{"spec":{"deletionPolicy":"Retain"}}'`"#;

    // Words of many objects.
    NoPrimaryYet | RolesPending | Routing | PoolerStarting | ChangingVoters | ScalingDown | Hibernating | Waking | VolumesGoing | Updating | Checking
        | Stopping | Starting | Initializing => Passing, "pgherd is working on it", "wait, and watch it: `kubectl pgherd status CLUSTER -w`";
    Bootstrapping | Restoring | Upgrading | Cloning | Rewinding | Copying | Running | ScriptsPending | ScriptsPostponed => Lengthy,
        "pgherd is working on it, which takes long with much data", "wait, and watch it: `kubectl pgherd status CLUSTER -w`";
    Pending | Waiting | Stopped | Withdrawn | Cancelled | Ignored => Notice, "the work has not begun, or has ended early",
        "read the message: `kubectl describe pgc CLUSTER`";
    Stalled | Refused | Failed => NeedsYou, "the work can't go on without you", "read the message: `kubectl describe pgc CLUSTER`";
    Following | Leading => Fine, "the two sides of a migration are in sync, or a standby follows its source", "", "move.md";
    WritesMoved => Fine, "a migration has moved the writes to another cluster, and the Services lead there", "", "move.md";
    OnPreferredNode => Fine, "the primary runs on a node that `spec.primary` prefers", "";
    Pruned | Deleted => Fine, "old backups were deleted", "";
    Ready | Serving | Streaming | Current | AsExpected | Archiving | NothingArchivedYet | Restorable
        | Scheduled | Verified | Dumped | Passed | Accepted | Completed | Promoted | Primary | Replica => Fine, "all is well", "";
}
