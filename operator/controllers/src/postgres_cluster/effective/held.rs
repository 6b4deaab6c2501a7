//! The parts of a spec that have to wait for the cluster: the image of a major upgrade, a lower number of instances, and the default mode.

use std::borrow::Cow;

use pgherd_core::cluster::{changes::Change, register::Register};
use pgherd_crds::v1alpha1::postgres_cluster::SynchronousMode;

use super::LossConsent;
use crate::postgres_cluster::{
    decide::{
        changes::{claims::find_claim_in_the_way, turn::find_turn},
        demotion::count_demoting,
    },
    observe::{Observed, outdated::list_outdated_agents},
    validate::{InstancesKept, PendingUpgrade, ValidatedCluster},
};

/// The spec without the changes that the cluster is not ready for.
#[must_use]
pub fn fit_to_cluster<'a>(cluster: &'a ValidatedCluster, observed: &Observed) -> Cow<'a, ValidatedCluster> {
    let mut held = hold_back(cluster, observed.register());
    if stays_asynchronous(cluster, observed) {
        let held = held.to_mut();
        (held.synchronous_mode, held.acks) = (SynchronousMode::Off, 0);
    }
    match held {
        Cow::Borrowed(cluster) => keep_instances(cluster, observed),
        Cow::Owned(held) => Cow::Owned(keep_instances(&held, observed).into_owned()),
    }
}

/// The default mode begins only when the primary answers and no agent is outdated, because its failover relies on what agents report.
fn stays_asynchronous(cluster: &ValidatedCluster, observed: &Observed) -> bool {
    let is_off = cluster.status.effective.as_ref().is_some_and(|it| it.synchronous_mode == SynchronousMode::Off);
    let is_unknown = observed.holder_pod().or(observed.pods.first()).is_some_and(|pod| pod.status().is_none());
    cluster.is_mode_default && is_off && (is_unknown || !list_outdated_agents(observed, &cluster.status).is_empty())
}

/// The cluster as it runs until its data has the version that is asked for.
#[must_use]
pub(in crate::postgres_cluster) fn hold_back<'a>(
    cluster: &'a ValidatedCluster,
    register: Option<&Register>,
) -> Cow<'a, ValidatedCluster> {
    if let Some(held) = register.and_then(|register| hold_upgraded(cluster, register)) {
        return Cow::Owned(held);
    }
    let is_open = |pending: &&PendingUpgrade| register.and_then(Register::upgraded_to) != Some(pending.version);
    let Some(pending) = cluster.upgrade.as_ref().filter(is_open) else { return Cow::Borrowed(cluster) };
    let held = before_upgrade(cluster, pending);
    // A rollback that is in the register has had its consent, and is completed.
    let could_roll_back = register.is_some_and(|register| register.kept().is_some() && !register.awaits_upgrade());
    if pending.goes_back && could_roll_back && !(LossConsent { cluster, version: pending.version }).permits_rollback() {
        return Cow::Owned(ValidatedCluster { upgrade: None, refused_rollback: Some(pending.version), ..held });
    }
    Cow::Owned(held)
}

/// The cluster with the version and the image that it had before this upgrade was asked for.
pub(super) fn before_upgrade(cluster: &ValidatedCluster, pending: &PendingUpgrade) -> ValidatedCluster {
    let mut held = ValidatedCluster { image: pending.image_before.clone(), ..cluster.clone() };
    for (field, value) in &pending.rolled_before {
        match value {
            Some(value) => _ = held.rolled.insert(field.clone(), value.clone()),
            None => _ = held.rolled.remove(field),
        }
    }
    held
}

/// The cluster with the image of its upgraded data, if `spec.version` was changed again too late: no other image starts that data.
fn hold_upgraded(cluster: &ValidatedCluster, register: &Register) -> Option<ValidatedCluster> {
    let version = register.upgraded_to()?;
    let known = cluster.status.upgrade.as_ref().filter(|known| known.version == version)?;
    let served = cluster.served_version();
    let asked = cluster.rolled.get("/version").and_then(serde_json::Value::as_u64).or(served.map(u64::from));
    let is_next_upgrade = cluster.upgrade.is_some() && served == Some(version);
    if asked == Some(u64::from(version)) || is_next_upgrade {
        return None;
    }
    let mut held = ValidatedCluster { image: known.image.clone()?, upgrade: None, ..cluster.clone() };
    held.rolled.insert("/version".to_owned(), version.into());
    Some(held)
}

/// The cluster as it is worked on: while a hibernation, a demotion or a scale-down has to wait, it keeps the instances that it has.
#[must_use]
pub(in crate::postgres_cluster) fn keep_instances<'a>(
    cluster: &'a ValidatedCluster,
    observed: &Observed,
) -> Cow<'a, ValidatedCluster> {
    if cluster.demoted {
        let instances = count_demoting(cluster, observed);
        if instances > 0 || cluster.instances > 0 {
            let instances_kept = (instances > 0).then_some(InstancesKept::ForDemotion);
            return Cow::Owned(ValidatedCluster { instances, instances_kept, ..cluster.clone() });
        }
    }
    let waits_for_turn =
        || cluster.instances == 0 && find_turn(cluster, observed).waiting.contains(&Change::Hibernation);
    let (instances, why) = match find_claim_in_the_way(cluster, observed) {
        Some((running, message)) => (running, InstancesKept::ForDeletedClaim(message)),
        None if waits_for_turn() => (observed.template.replicas, InstancesKept::ForOtherChange),
        None if observed.template.replicas > 0 && !cluster.may_shut_down() => {
            (observed.template.replicas, InstancesKept::ForShutdownMarker)
        }
        // Nothing ends these pods, so they still need failovers.
        None if cluster.is_last_valid_spec
            && cluster.instances == 0
            && !cluster.demoted
            && observed.template.replicas > 0 =>
        {
            (observed.template.replicas, InstancesKept::ForInvalidSpec)
        }
        None => return Cow::Borrowed(cluster),
    };
    Cow::Owned(ValidatedCluster { instances, instances_kept: Some(why), ..cluster.clone() })
}
