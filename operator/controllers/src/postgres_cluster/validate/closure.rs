//! A new cluster that finds a database on its volumes skips its recovery. It then admits clients only if that database is known to be the
//! result of the same recovery, as when a deleted cluster is applied again. The volume claims keep a note of that recovery.

use pgherd_crds::{PostgresCluster, Reason, v1alpha1::conditions::RECOVERY_SKIPPED};
use serde_json::{Map, Value, json};

use super::{References, masking::awaits_masking};

/// Why the instances must refuse clients, and keep their data out of the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closure {
    /// The volumes may hold other data than the recovery would have brought.
    OtherData,
    /// It is a copy on old volumes, and their data is not proven to be masked.
    Unmasked,
}

/// The value of the annotation `pgherd.dev/recovery`: the fields that choose the data, without the Secrets that lead to it. It is stored, so
/// these keys must stay. None for a standby, which checks the data on its volumes against its source.
#[must_use]
pub fn describe_recovery(cluster: &PostgresCluster) -> Option<Value> {
    let recovery = cluster.spec.bootstrap.as_ref()?.recovery.as_ref()?;
    let (from, store, target) = (&recovery.from, recovery.from.object_store.as_ref(), recovery.target.as_ref());
    if target.is_some_and(|target| target.standby.is_some()) {
        return None;
    }
    let fields = [
        ("backupRef", json!(from.backup_ref.as_ref().map(|backup| &backup.name))),
        ("endpoint", json!(store.map(|store| &store.endpoint))),
        ("bucket", json!(store.map(|store| &store.bucket))),
        ("prefix", json!(store.map(|store| &store.prefix))),
        ("cluster", json!(from.cluster)),
        ("systemId", json!(from.system_id)),
        ("backupId", json!(from.backup_id)),
        ("archive", json!(from.archive)),
        ("target", json!(target)),
        ("timeline", json!(recovery.timeline)),
    ];
    let given = fields.into_iter().filter(|(_, value)| !value.is_null());
    Some(given.map(|(key, value)| (key.to_owned(), value)).collect::<Map<_, _>>().into())
}

/// The spec asks for a recovery, and nothing shows that the data on the volumes has come from it.
pub(super) fn lacks_recovery(cluster: &PostgresCluster, references: &References) -> bool {
    let Some(asked) = describe_recovery(cluster) else { return false };
    let notes = &references.recovery_notes;
    let is_same = |note: &String| serde_json::from_str::<Value>(note).is_ok_and(|noted| noted == asked);
    let is_noted = !notes.is_empty() && notes.iter().all(is_same);
    !is_noted && cluster.status.as_ref().is_none_or(|status| status.recovery.is_none())
}

/// None if clients may connect.
#[must_use]
pub fn find_closure(cluster: &PostgresCluster, references: &References) -> Option<Closure> {
    // Once the cluster has its database, the status says what was found. So a cluster that serves is never closed.
    let may_be_skipped = match cluster.status.as_ref().filter(|status| status.system_id.is_some()) {
        Some(status) => status.condition(RECOVERY_SKIPPED).is_some_and(|found| found.reason == Reason::RecoverySkipped),
        None => !references.kept_claims.is_empty(),
    };
    if may_be_skipped && lacks_recovery(cluster, references) {
        return Some(Closure::OtherData);
    }
    awaits_masking(cluster, references).then_some(Closure::Unmasked)
}
