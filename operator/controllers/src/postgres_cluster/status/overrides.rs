//! Statuses for a reconcile that ends early or late: a few conditions change, and the rest stays.

use pgherd_crds::{
    PostgresCluster, PostgresClusterStatus, Reason,
    v1alpha1::conditions::{PRIMARY_AVAILABLE, READY, RECONCILING, STALLED},
};

use super::attention::build_attention;
use crate::{
    clock::Now,
    condition::{Draft, Status, stamp},
};

/// The status of a cluster whose spec can't be followed: Stalled=True, Ready=False, everything else as `seen`, or as published.
#[must_use]
pub fn build_stalled_status(
    cluster: &PostgresCluster,
    seen: Option<PostgresClusterStatus>,
    reason: Reason,
    message: &str,
    now: Now,
) -> PostgresClusterStatus {
    // That clients can't write stays the reason of Ready; the stall is in `attention` then.
    let outage = seen.as_ref().filter(|seen| seen.system_id.is_some() && !seen.is_true(PRIMARY_AVAILABLE));
    let outage = outage.and_then(|seen| seen.condition(READY)).filter(|ready| ready.status == Status::False);
    let pressing = [
        outage.map_or_else(|| Draft::new(READY, Status::False, reason, message), Draft::kept),
        Draft::new(RECONCILING, Status::False, Reason::Stalled, ""),
        Draft::new(STALLED, Status::True, reason, message),
    ];
    replace_conditions(cluster, seen, &pressing, now)
}

/// The status of a cluster that goes on by itself once something else is ready: Reconciling=True, Ready=False, everything else as published.
#[must_use]
pub fn build_waiting_status(
    cluster: &PostgresCluster,
    reason: Reason,
    message: &str,
    now: Now,
) -> PostgresClusterStatus {
    let new = |type_, status| Draft::new(type_, status, reason, message);
    let pressing = [
        new(READY, Status::False),
        new(RECONCILING, Status::True),
        Draft::new(STALLED, Status::False, Reason::AsExpected, ""),
    ];
    replace_conditions(cluster, None, &pressing, now)
}

/// The status in the middle of a reconcile that replaces the primary. None if the published one shows the outage already.
#[must_use]
pub fn build_outage_status(cluster: &PostgresCluster, reason: Reason, now: Now) -> Option<PostgresClusterStatus> {
    let published = cluster.status.as_ref().filter(|published| published.is_true(PRIMARY_AVAILABLE))?;
    let message = format!("{} is being replaced as primary", published.primary.as_ref()?);
    let new = |type_, status| Draft::new(type_, status, reason, &message);
    let mut pressing = vec![new(READY, Status::False), new(PRIMARY_AVAILABLE, Status::False)];
    pressing.extend((!published.is_true(STALLED)).then(|| new(RECONCILING, Status::True)));
    let ready_instances = Some(format!("0/{}", published.wanted_instances.unwrap_or(published.instances)));
    let observed_generation = published.observed_generation;
    Some(PostgresClusterStatus {
        ready_instances,
        observed_generation,
        ..replace_conditions(cluster, None, &pressing, now)
    })
}

fn replace_conditions(
    cluster: &PostgresCluster,
    seen: Option<PostgresClusterStatus>,
    pressing: &[Draft],
    now: Now,
) -> PostgresClusterStatus {
    let published = cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let seen = seen.or_else(|| cluster.status.clone()).unwrap_or_default();
    let observed_generation = cluster.metadata.generation;
    let kept = seen.conditions.iter().filter(|old| pressing.iter().all(|new| new.type_ != old.type_));
    let drafts = pressing.iter().cloned().chain(kept.map(Draft::kept));
    let conditions = stamp(published, drafts, observed_generation, now.wall);
    PostgresClusterStatus { observed_generation, attention: build_attention(&conditions), conditions, ..seen }
}
