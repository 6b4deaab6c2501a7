//! Reports every field that no translation has taken, also one that this release has never seen.

use super::source::{Field, FieldVerdict, Kind, Note, Source, is_empty};

/// Kubernetes and its tools write these fields, or they identify the object. Each is the beginning of a path.
const BOOKKEEPING: &[&str] = &[
    "apiVersion",
    "kind",
    "status",
    "metadata.name",
    "metadata.uid",
    "metadata.generation",
    "metadata.resourceVersion",
    "metadata.creationTimestamp",
    "metadata.managedFields",
    "metadata.finalizers",
    "metadata.ownerReferences",
    "metadata.annotations.kubectl.kubernetes.io/",
];

// The following tables have the ends of paths.
const NOT_NEEDED: &[&str] = &[
    "cnpg.io/skipEmptyWalArchiveCheck",
    "cnpg.io/reloadedAt",
    "spec.description",
    "spec.externalClusters",
    "spec.startDelay",
    "spec.stopDelay",
    "spec.switchoverDelay",
    "spec.smartShutdownTimeout",
    "spec.livenessProbeTimeout",
    "spec.probes",
    "spec.primaryUpdateMethod",
    "spec.replicationSlots",
    "spec.logLevel",
    "spec.postgresUID",
    "spec.postgresGID",
    "spec.nodeMaintenanceWindow",
    "spec.backupOwnerReference",
    "spec.instanceSidecarConfiguration",
    "monitoring.disableDefaultQueries",
    "certificates.replicationTLSSecret",
    "synchronous.failoverQuorum",
    "initdb.dataChecksums",
    "wal.compression",
    "wal.maxParallel",
    "data.compression",
    "data.jobs",
    "data.immediateCheckpoint",
    "pvcTemplate.accessModes",
];

/// With these values, CloudNativePG does what pgherd does anyway. `kubectl get` prints most of them.
const SAME_BEHAVIOUR: &[(&str, &str)] = &[
    ("spec.enablePDB", "true"),
    ("spec.enableSuperuserAccess", "false"),
    ("spec.failoverDelay", "0"),
    ("spec.minSyncReplicas", "0"),
    ("spec.maxSyncReplicas", "0"),
    ("spec.primaryUpdateStrategy", "unsupervised"),
    ("spec.imagePullPolicy", "IfNotPresent"),
    ("spec.immediate", "false"),
    ("spec.method", "barmanObjectStore"),
    ("spec.method", "plugin"),
    ("spec.type", "rw"),
    ("spec.template", "template0"),
    ("spec.databaseReclaimPolicy", "retain"),
    ("affinity.enablePodAntiAffinity", "true"),
    ("affinity.podAntiAffinityType", "preferred"),
    ("syncReplicaElectionConstraint.enabled", "false"),
    ("synchronous.method", "any"),
    ("synchronous.dataDurability", "required"),
    ("pgbouncer.paused", "false"),
    ("monitoring.enablePodMonitor", "false"),
    ("pvcTemplate.volumeMode", "Filesystem"),
    ("cnpg.io/hibernation", "off"),
    ("cnpg.io/fencedInstances", "[]"),
    (".resizeInUseVolumes", "true"),
    (".target", "prefer-standby"),
    (".ensure", "present"),
    (".inherit", "true"),
    (".disablePassword", "false"),
];

const MOVE_DATA: &str =
    "The new cluster is empty, and can't read Barman's backups. Bring the data over with spec.migration.";
const USE_SQL: &str = "Set this with SQL, for example in spec.scripts.";
const POOLER_PLACEMENT: &str = "A pooler has no placement of its own. It follows that of its cluster.";
const ADVICE: &[(&str, &str)] = &[
    ("bootstrap.recovery", MOVE_DATA),
    ("bootstrap.pg_basebackup", MOVE_DATA),
    ("initdb.import", MOVE_DATA),
    ("spec.replica", "Convert its source first, and then set bootstrap.recovery.target.standby."),
    ("spec.tablespaces", "pgherd has no tablespaces. Add their sizes to storage.size."),
    ("spec.envFrom", "Name each variable in spec.env."),
    ("spec.projectedVolumeTemplate", "Use spec.files."),
    ("backup.volumeSnapshot", "pgherd takes no volume snapshots. Use backup.objectStore."),
    ("managed.services", "pgherd makes no further Services. Set the type and annotations of its own in spec.services."),
    ("postgresql.ldap", "pgherd has no LDAP logins. Use passwords or certificates."),
    ("monitoring.customQueriesSecret", "Move the queries into a ConfigMap, and name it in monitoring.queries."),
    ("certificates.serverCASecret", "Put ca.crt, tls.crt and tls.key into one Secret, and name it in tls.secretRef."),
    ("template.spec.affinity", POOLER_PLACEMENT),
    ("template.spec.nodeSelector", POOLER_PLACEMENT),
    ("template.spec.tolerations", POOLER_PLACEMENT),
    ("template.spec.topologySpreadConstraints", POOLER_PLACEMENT),
    (".retentionPolicy", "Set backup.objectStore, and add a BackupSchedule with retention.keepFor."),
    (".encryption", "Turn on the bucket's default encryption, or set backup.encryption."),
    (".disablePassword", "Set passwordPolicy: External, or pgherd gives the role a password."),
    (".comment", USE_SQL),
    (".inherit", USE_SQL),
    (".icuRules", USE_SQL),
    (".postInitTemplateSQL", USE_SQL),
];
const UNKNOWN: &str =
    "This is not translated. If you rely on it, look for a field of the same meaning with kubectl explain pgc.spec.";

pub(super) fn list_notes(source: Source) -> Vec<Note> {
    let (root, is_unused) = (source.root(), source.handled.borrow().is_empty());
    match source.kind {
        Kind::Unrelated => {
            root.note(FieldVerdict::Differs, "It is not part of the output. Keep it if the new cluster refers to it.")
        }
        Kind::Unsupported => root.refuse(
            "Only a named Cluster, ScheduledBackup, Pooler, Database, ObjectStore or image catalog is translated.",
        ),
        _ if is_unused => root.refuse(
            "No Cluster of the input uses it. Add that Cluster with -f, or give both the same namespace with -n.",
        ),
        _ => {
            report(&source, &root);
        }
    }
    source.notes.into_inner()
}

/// True if all of the field is unknown.
fn report(source: &Source, field: &Field<'_>) -> bool {
    let path = &field.path;
    let text = field.value.as_str().map_or_else(|| field.value.to_string(), str::to_owned);
    if is_empty(field.value)
        || source.handled.borrow().contains(path)
        || BOOKKEEPING.iter().any(|start| path.starts_with(start))
        || SAME_BEHAVIOUR.iter().any(|(end, value)| path.ends_with(end) && text == *value)
    {
        return false;
    }
    let children: Vec<_> = field.entries().into_iter().map(|(_, child)| child).chain(field.items()).collect();
    if NOT_NEEDED.iter().any(|end| path.ends_with(end)) {
        field.note(FieldVerdict::NotNeeded, "");
    } else if let Some((_, advice)) = ADVICE.iter().find(|(end, _)| path.ends_with(end)) {
        field.refuse(*advice);
    } else if !children.is_empty() {
        return report_children(source, field, &children);
    } else if path.starts_with("metadata.") && !path.contains("cnpg.io/") {
        field.note(
            FieldVerdict::Differs,
            "It is not copied, because a tool such as Argo CD could take it as a mark of ownership.",
        );
    } else {
        field.refuse(UNKNOWN);
        return true;
    }
    false
}

/// A structure that is unknown as a whole gets one note, instead of one for each of its fields.
fn report_children(source: &Source, field: &Field<'_>, children: &[Field<'_>]) -> bool {
    let known = source.notes.borrow().len();
    let is_unknown = children.iter().filter(|child| report(source, child)).count() == children.len();
    if is_unknown && children.len() > 1 && field.path.starts_with("spec.") {
        source.notes.borrow_mut().truncate(known);
        field.refuse(UNKNOWN);
    }
    is_unknown
}
