//! Deletes a restored copy when its `bootstrap.recovery.keepFor` is over. This is the only place where the operator deletes a
//! PostgresCluster, and `decide_expiry` alone allows it. An idle cluster has a reconcile twice a minute, which is often enough.

use async_trait::async_trait;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{
    Resource, ResourceExt,
    api::{DeleteParams, ListParams, Preconditions},
    runtime::events::EventType,
};
use pgherd_core::{
    cluster::removal::expiry::{Expiry, ExpiryError, Origin, decide_expiry},
    quantity::parse_spec_duration,
};
use pgherd_crds::{
    PostgresCluster, Reason,
    names::keys,
    v1alpha1::{conditions::RECONCILING, postgres_cluster::ClusterDeletionPolicy},
};

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    clock::Now,
    context::Context,
    kubernetes::{answers::is_gone_or_changed, primary::find_primary},
    postgres_cluster::{apply::Applied, problem::ApplyProblem},
    telemetry::error_chain,
};

/// A copy counts as overdue when it should have been deleted this long ago.
const GRACE: SignedDuration = SignedDuration::from_mins(1);

/// Runs before the reconcile, because a deleted cluster needs none. True if it has deleted the cluster.
/// A failure is reported and tried again in the next reconcile; the copy runs meanwhile.
pub(crate) async fn delete_if_expired(context: &Context, cluster: &PostgresCluster) -> bool {
    if cluster.spec.keep_for().is_none() || cluster.metadata.deletion_timestamp.is_some() || !context.leadership.holds()
    {
        return false;
    }
    let now = context.clock.now();
    let watched = context.stores.claims.of_cluster(&cluster.namespace().unwrap_or_default(), &cluster.name_any());
    if !has_expired(cluster, watched.iter().map(AsRef::as_ref), now) || may_be_read(context, cluster).await {
        return false;
    }
    let about = cluster.object_ref(&());
    match delete(context, cluster, now).await {
        Ok(false) => false,
        Ok(true) => {
            let note = "the copy was deleted with its volumes, because bootstrap.recovery.keepFor is over";
            context.recorder.publish(&about, EventType::Normal, "Expired", "Delete", note);
            true
        }
        // The cluster has changed or is gone, and the watch is about to show that.
        Err(kube::Error::Api(status)) if is_gone_or_changed(&status) => false,
        Err(error) => {
            let note = format!("the copy has expired, but can't be deleted: {}", error_chain(&error));
            tracing::warn!("{note}");
            context.recorder.publish(&about, EventType::Warning, "ExpiryFailed", "Delete", &note);
            false
        }
    }
}

/// A copy stays while the running cluster loads a database from it. An agent that does not answer is asked again in the next reconcile.
async fn may_be_read(context: &Context, cluster: &PostgresCluster) -> bool {
    let Some((_, address)) = find_primary(&context.stores, cluster) else { return false };
    let Some((_, client)) = context.agents.known(&cluster.uid().unwrap_or_default()) else { return true };
    client.status(&address).await.map_or(true, |status| status.health.is_being_read)
}

/// Asks again with claims that are read anew. The preconditions make sure that the cluster is still the one that was judged.
async fn delete(context: &Context, cluster: &PostgresCluster, now: Now) -> kube::Result<bool> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let of_cluster = ListParams::default().labels(&format!("{}={name}", keys::CLUSTER));
    let claims = context.client.list::<PersistentVolumeClaim>(&namespace, &of_cluster).await?;
    if !has_expired(cluster, claims.iter(), now) {
        return Ok(false);
    }
    let unchanged = Preconditions { uid: cluster.uid(), resource_version: cluster.resource_version() };
    let params = DeleteParams::background().preconditions(unchanged);
    context.client.delete::<PostgresCluster>(&namespace, &name, &params).await.map(|()| true)
}

#[derive(Debug, Default)]
pub(super) struct WarnOfOverdueCopy;

#[async_trait]
impl HousekeepingTask for WarnOfOverdueCopy {
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        if !input.observed.pods.iter().filter_map(|pod| pod.status()).any(|status| status.health.is_being_read) {
            applied.warnings.extend(warn_if_overdue(input.context, input.object, input.now));
        }
    }
}

/// Says in the status why a copy is still there after its time.
fn warn_if_overdue(context: &Context, cluster: &PostgresCluster, now: Now) -> Option<ApplyProblem> {
    cluster.spec.keep_for()?;
    let claims = context.stores.claims.of_cluster(&cluster.namespace().unwrap_or_default(), &cluster.name_any());
    let expiry = observe_expiry(cluster, claims.iter().map(AsRef::as_ref))?;
    // The status shows a long recovery only a moment after the database.
    let is_starting = cluster.status.as_ref().is_none_or(|status| status.is_true(RECONCILING));
    let why = explain_overdue(&expiry, now.wall).filter(|_| !(is_starting && expiry.origin == Origin::Other))?;
    Some(ApplyProblem::new(
        Reason::CopyOverdue,
        format!("bootstrap.recovery.keepFor is over, but the copy stays, because {why}"),
    ))
}

fn explain_overdue(expiry: &Expiry, now: Timestamp) -> Option<String> {
    let origin = if expiry.origin == Origin::Other { Origin::Recovered(expiry.created_at) } else { expiry.origin };
    let unhindered = Expiry { origin, is_disposable: true, has_backups: false, is_suspended: false, ..*expiry };
    decide_expiry(&unhindered, now.checked_sub(GRACE).ok()?).ok()?;
    Some(match decide_expiry(expiry, now) {
        Ok(()) => "its agent does not answer, or its deletion fails: see the Event ExpiryFailed".to_owned(),
        Err(ExpiryError::NoCopy) => {
            "its volumes are older than it, or no record shows that its data came from its own recovery. \
            Delete it yourself, or remove spec.bootstrap to keep it"
                .to_owned()
        }
        Err(blocker) => blocker.to_string(),
    })
}

fn has_expired<'a>(
    cluster: &PostgresCluster,
    claims: impl Iterator<Item = &'a PersistentVolumeClaim>,
    now: Now,
) -> bool {
    observe_expiry(cluster, claims).is_some_and(|expiry| decide_expiry(&expiry, now.wall).is_ok())
}

fn observe_expiry<'a>(
    cluster: &PostgresCluster,
    mut claims: impl Iterator<Item = &'a PersistentVolumeClaim>,
) -> Option<Expiry> {
    let (spec, status, created_at) = (&cluster.spec, cluster.status.as_ref(), cluster.creation_timestamp()?.0);
    let has_older_claim = claims.any(|claim| claim.creation_timestamp().is_none_or(|claimed| claimed.0 < created_at));
    let completed_at = status.and_then(|status| status.recovery.as_ref()?.completed_at.as_ref()?.parse().ok());
    let origin = match completed_at {
        _ if has_older_claim => Origin::Other,
        Some(at) => Origin::Recovered(at),
        None if status.is_some_and(|status| status.system_id.is_some()) => Origin::Other,
        None => Origin::Pending(status.and_then(|status| status.recovery_advanced_at.as_ref()?.parse().ok())),
    };
    Some(Expiry {
        keep_for: spec.keep_for().and_then(|text| parse_spec_duration(text).ok()),
        created_at,
        origin,
        is_disposable: spec.deletion_policy == Some(ClusterDeletionPolicy::Delete),
        has_backups: spec.backup.is_some(),
        is_suspended: spec.suspend == Some(true),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::postgres_cluster::test_support::cluster;

    #[test]
    fn a_cluster_on_an_older_claim_or_with_a_database_of_unknown_origin_never_expires() {
        let has_expired = |keep_for: &str, status: Value, claimed: &str| {
            let recovery = format!("{{{keep_for} from: {{backupRef: {{name: b}}}}}}");
            let mut copy = cluster(&format!(
                "{{instances: 1, storage: {{size: 1Gi}}, deletionPolicy: Delete, bootstrap: {{recovery: {recovery}}}}}"
            ));
            copy.metadata.creation_timestamp = from_value(json!("2026-01-02T00:00:00Z")).unwrap();
            copy.status = from_value(status).unwrap();
            let claim = from_value(json!({"metadata": {"creationTimestamp": claimed}})).unwrap();
            has_expired(
                &copy,
                [&claim].into_iter(),
                Now { wall: "2026-02-01T00:00:00Z".parse().unwrap(), monotonic_ms: 0 },
            )
        };
        let recovered = || json!({"systemId": "7", "recovery": {"from": "b", "completedAt": "2026-01-02T00:05:00Z"}});
        let (older, newer) = ("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z");
        assert!(has_expired("keepFor: 2h,", recovered(), newer) && has_expired("keepFor: 2h,", Value::Null, newer));
        assert!(!has_expired("keepFor: 2h,", recovered(), older) && !has_expired("keepFor: 2h,", Value::Null, older));
        assert!(!has_expired("keepFor: 2h,", json!({"systemId": "7"}), newer));
        let advanced = |at| json!({"recoveryAdvancedAt": at});
        assert!(!has_expired("keepFor: 2h,", advanced("2026-01-31T12:00:00Z"), newer), "it still advances");
        assert!(has_expired("keepFor: 2h,", advanced("2026-01-30T12:00:00Z"), newer));
        assert!(!has_expired("", recovered(), newer) && !has_expired("", Value::Null, newer));
    }

    #[test]
    fn a_copy_that_stays_after_its_time_says_why() {
        let minute = |minute: i64| Timestamp::from_second(60 * minute).unwrap();
        let copy = Expiry {
            keep_for: Some(SignedDuration::from_mins(10)),
            created_at: minute(0),
            origin: Origin::Recovered(minute(5)),
            is_disposable: true,
            has_backups: false,
            is_suspended: false,
        };
        for (expiry, overdue_at, words) in [
            (copy, 16, "deletion fails"),
            (Expiry { is_suspended: true, ..copy }, 16, "suspended"),
            (Expiry { origin: Origin::Other, ..copy }, 11, "no record shows"),
        ] {
            assert_eq!(explain_overdue(&expiry, minute(overdue_at - 1)), None, "{words}");
            assert!(explain_overdue(&expiry, minute(overdue_at)).unwrap().contains(words), "{words}");
        }
    }
}
