//! Where the first data directory comes from. Resolved once: what the instances were told stays, even if the Backup object
//! is deleted later.

use jiff::Timestamp;
use kube::ResourceExt;
use pgherd_core::{
    agent_api::{Bootstrap, RecoveryTarget, WalJudge, paths},
    backup::{
        cloud::strip_scheme,
        record::{BackupLocation, ClusterLocation},
    },
    postgres::{lsn::Lsn, time::parse_time, timeline::TimelineId},
};
use pgherd_crds::{
    PostgresCluster,
    v1alpha1::{
        backup::BackupPhase,
        conditions::READY,
        postgres_cluster::{Recovery, RecoverySource, Target},
        shared::ObjectStore,
    },
};

use super::{
    Problems, References, ValidatedStore,
    store::{Folders, add_identity, validate_store},
};

const FIELD: &str = "spec.bootstrap.recovery";
const FOLDERS: Folders =
    Folders { credentials: paths::RECOVERY_STORE, ca: paths::RECOVERY_STORE_CA, identity: paths::RECOVERY_ENCRYPTION };

/// The bootstrap, and the store that pods need for it. None of the latter once there is a database: pods must not depend on
/// the Secrets of another cluster for ever.
pub(super) fn validate_bootstrap(
    cluster: &PostgresCluster,
    own_store: Option<&ValidatedStore>,
    references: &References,
    problems: &mut Problems,
) -> (Bootstrap, Option<ValidatedStore>) {
    let (bootstrap, store) = validate_recovery(cluster, &cluster.namespace().unwrap_or_default(), references, problems);
    if store.is_some() {
        refuse_own_path(&cluster.name_any(), own_store, &bootstrap, problems);
    }
    name_kept_claims(references, problems);
    (bootstrap, store)
}

fn validate_recovery(
    cluster: &PostgresCluster,
    namespace: &str,
    references: &References,
    problems: &mut Problems,
) -> (Bootstrap, Option<ValidatedStore>) {
    let recovery = cluster.spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.recovery.as_ref());
    let Some(recovery) = recovery else { return (Bootstrap::Initdb, None) };
    if cluster.status.as_ref().is_some_and(|status| status.system_id.is_some()) {
        // It is not read any more: whatever it names may be gone.
        let live = references.live_config.as_ref().map(|live| live.bootstrap.clone());
        return (live.unwrap_or(Bootstrap::Initdb), None);
    }
    let target = validate_target(recovery.target.as_ref(), &format!("{FIELD}.target"), problems);
    let judge = WalJudge::of_option(recovery.let_postgres_try == Some(true));
    if judge == WalJudge::Postgres && (recovery.from.archive.is_some() || cluster.is_standby()) {
        problems.add(format!("{FIELD}.letPostgresTry"), "has no effect on from.archive or on a standby: remove it");
    }
    if recovery.from.connection_secret_ref.is_some() {
        check_server(cluster, &recovery.from, problems);
        if recovery.from.object_store.is_none() {
            return (Bootstrap::Initdb, None);
        }
    }
    let timeline = recovery.timeline.map(TimelineId);
    if timeline.is_some() && recovery.from.archive.is_some() {
        problems.add(
            format!("{FIELD}.timeline"),
            "cannot be combined with from.archive: an archive of pg_basebackup holds one history",
        );
    }
    let resolved = match (&recovery.from.archive, &recovery.from.object_store) {
        (Some(key), Some(store)) => Some(resolve_archive(key, store, target, namespace, problems)),
        _ => resolve_source(recovery, namespace, references, problems)
            .map(|(from, store)| (Bootstrap::Recovery { from, target, timeline, judge }, store)),
    };
    match resolved {
        Some((bootstrap, store)) => (bootstrap, Some(store)),
        None => (Bootstrap::Initdb, None),
    }
}

/// Without the standby, such a cluster would begin with an empty database.
fn check_server(cluster: &PostgresCluster, from: &RecoverySource, problems: &mut Problems) {
    let field = format!("{FIELD}.from.connectionSecretRef");
    if !cluster.is_standby() {
        problems.add(&field, "needs target.standby: the cluster follows that server until you promote it");
    }
    if from.object_store.is_none() && (from.cluster.is_some() || from.system_id.is_some() || from.encryption.is_some())
    {
        problems.add(
            &field,
            "names a running server: add from.objectStore with its archive, or remove all other fields of from",
        );
    }
}

/// Two clusters that archive to one path would meet at the first failover of either: each begins the same next timeline, and
/// what the one has archived of it keeps the other's away. Whether the cluster that wrote the backup still lives can't be known.
fn refuse_own_path(name: &str, own: Option<&ValidatedStore>, bootstrap: &Bootstrap, problems: &mut Problems) {
    let (Some(own), Bootstrap::Recovery { from, .. }) = (own, bootstrap) else { return };
    if from.cluster.cluster != name || !from.cluster.store.is_same_place(&own.config) {
        return;
    }
    let message = format!(
        "this cluster would archive to where it is recovered from, {name} in {}, and the cluster that wrote there may be alive: give another \
         prefix; or, if that is not where the backups are, correct {FIELD}.from.objectStore.prefix, which is the namespace's name unless it is given",
        own.config.url(&own.config.prefix)
    );
    problems.add("spec.backup.objectStore.prefix", message);
}

/// Whoever applies an old manifest again wants the newest data back, and may have nothing left of what the cluster once began with.
fn name_kept_claims(references: &References, problems: &mut Problems) {
    if !references.kept_claims.is_empty()
        && problems.0.iter().any(|problem| problem.field.starts_with(FIELD) && !problem.passing)
    {
        let message = format!(
            "without it the cluster goes on with what the PersistentVolumeClaims of its name hold: {}",
            references.kept_claims.join(", ")
        );
        problems.add("spec.bootstrap", message);
    }
}

fn resolve_archive(
    key: &str,
    store: &ObjectStore,
    target: RecoveryTarget,
    namespace: &str,
    problems: &mut Problems,
) -> (Bootstrap, ValidatedStore) {
    let store = validate_store(store, namespace, &format!("{FIELD}.from.objectStore"), FOLDERS, problems);
    (Bootstrap::Import { store: store.config.clone(), key: key.to_owned(), target }, store)
}

fn resolve_source(
    recovery: &Recovery,
    namespace: &str,
    references: &References,
    problems: &mut Problems,
) -> Option<(BackupLocation, ValidatedStore)> {
    let from = &recovery.from;
    match (&from.backup_ref, &from.object_store) {
        (Some(_), None) if from.encryption.is_some() => {
            let message = "goes with objectStore: with backupRef the identity of the Backup's cluster is used";
            problems.add(format!("{FIELD}.from.encryption"), message);
            None
        }
        (Some(reference), None) => resolve_backup(&reference.name, namespace, references, problems),
        (None, Some(store)) => {
            let mut store = validate_store(store, namespace, &format!("{FIELD}.from.objectStore"), FOLDERS, problems);
            if let Some(encryption) = &from.encryption {
                let field = format!("{FIELD}.from.encryption");
                add_identity(&mut store, &encryption.identity_secret_ref, &field, FOLDERS, problems);
            }
            let Some(name) = from.cluster.clone().filter(|name| !name.is_empty()) else {
                let message = "objectStore needs cluster: the name that the cluster had when it was backed up";
                problems.add(format!("{FIELD}.from.cluster"), message);
                return None;
            };
            Some((location(&store, name, from), store))
        }
        _ => {
            problems.add(format!("{FIELD}.from"), "give exactly one of backupRef and objectStore");
            None
        }
    }
}

fn location(store: &ValidatedStore, cluster: String, from: &RecoverySource) -> BackupLocation {
    let system_id = from.system_id.clone().unwrap_or_default();
    BackupLocation {
        cluster: ClusterLocation { store: store.config.clone(), cluster, system_id },
        backup_id: from.backup_id.clone().unwrap_or_default(),
    }
}

fn resolve_backup(
    name: &str,
    namespace: &str,
    references: &References,
    problems: &mut Problems,
) -> Option<(BackupLocation, ValidatedStore)> {
    let field = format!("{FIELD}.from.backupRef");
    let Some(backup) = &references.backup else {
        problems.add(field, format!("there is no Backup {name} in this namespace"));
        return None;
    };
    let status = backup.status.clone().unwrap_or_default();
    let phase = status.phase.unwrap_or_default();
    let ready = status.conditions.iter().find(|condition| condition.type_ == READY);
    let why = ready.map(|ready| format!(": {}", ready.message)).unwrap_or_default();
    if phase != BackupPhase::Failed && status.restorable.is_none() {
        problems.wait(field, format!("waits until the Backup {name} is completed, which is {phase:?}{why}"));
        return None;
    }
    let (true, Some(backup_id), Some(system_id)) = (status.restorable == Some(true), status.id, status.system_id)
    else {
        problems.add(
            field,
            format!(
                "the Backup {name} is not restorable (phase {phase:?}{why}); choose another one, or wait until it is"
            ),
        );
        return None;
    };
    let source = &backup.spec.cluster_ref.name;
    let store = references.backup_cluster.as_ref().and_then(|cluster| cluster.spec.backup.as_ref());
    let Some(store) = store else {
        problems.add(field, format!("the PostgresCluster {source} of this Backup is gone or has no object store any more; give from.objectStore and from.cluster: {source} instead"));
        return None;
    };
    let encryption = store.encryption.as_ref();
    let mut store = validate_store(&store.object_store, namespace, &field, FOLDERS, problems);
    // The cluster may archive elsewhere by now, or be the one that is to be made.
    if let Some((bucket, prefix)) = status.destination.as_deref().and_then(|at| parse_place(at, source, &system_id)) {
        (store.config.bucket, store.config.prefix) = (bucket, prefix);
    }
    if let Some(encryption) = encryption {
        add_identity(&mut store, &encryption.identity_secret_ref, &field, FOLDERS, problems);
    }
    let cluster = ClusterLocation { store: store.config.clone(), cluster: source.clone(), system_id };
    Some((BackupLocation { cluster, backup_id }, store))
}

/// Bucket and prefix of `s3://<bucket>/<prefix>/<cluster>/<system id>/base/<id>/`.
fn parse_place(destination: &str, cluster: &str, system_id: &str) -> Option<(String, String)> {
    let (bucket, key) = strip_scheme(destination).split_once('/')?;
    let (place, _) = key.rsplit_once("/base/")?;
    let prefix = place.strip_suffix(&format!("{cluster}/{system_id}"))?;
    let whole = prefix.is_empty() || prefix.ends_with('/');
    whole.then(|| (bucket.to_owned(), prefix.trim_end_matches('/').to_owned()))
}

pub(super) fn validate_target(target: Option<&Target>, field: &str, problems: &mut Problems) -> RecoveryTarget {
    let Some(target) = target else { return RecoveryTarget::Latest };
    let immediate = target.immediate.unwrap_or(false);
    match (&target.time, &target.lsn, &target.name, immediate) {
        (None, None, None, false) if target.standby.is_some() => RecoveryTarget::Latest,
        _ if target.standby.is_some() => {
            problems.add(field, "standby cannot be combined with time, lsn, name or immediate");
            RecoveryTarget::Latest
        }
        (Some(time), None, None, false) => {
            // The agent gets the time in a form that jiff reads.
            let rewritten = parse_time(time).filter(|_| time.parse::<Timestamp>().is_err());
            let time = rewritten.map_or_else(|| time.clone(), |time| time.to_string());
            problems.keep(&format!("{field}.time"), time.parse::<Timestamp>());
            RecoveryTarget::Time(time)
        }
        (None, Some(lsn), None, false) => {
            let lsn = problems.keep(&format!("{field}.lsn"), lsn.parse::<Lsn>());
            lsn.map_or(RecoveryTarget::Latest, RecoveryTarget::Lsn)
        }
        (None, None, Some(name), false) => RecoveryTarget::Name(name.clone()),
        (None, None, None, true) => RecoveryTarget::Immediate,
        _ => {
            problems.add(field, "give exactly one of time, lsn, name and immediate: true");
            RecoveryTarget::Latest
        }
    }
}
