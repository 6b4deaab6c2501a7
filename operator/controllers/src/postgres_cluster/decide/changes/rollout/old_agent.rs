//! When instances restart for the agent alone. Otherwise a new operator leaves them running with the agent that they have.

use pgherd_crds::v1alpha1::postgres_cluster::UpgradePhase;

use crate::postgres_cluster::{observe::Observed, validate::ValidatedCluster};

/// The primary has another agent than the template, and a job that the agent of 0.11.0 gets wrong.
pub(super) fn is_in_the_way(cluster: &ValidatedCluster, observed: &Observed) -> bool {
    let Some(primary) = observed.holder_pod() else { return false };
    // The first container brings the agent.
    let is_old = primary.images.first().zip(observed.template.images.first()).is_some_and(|(has, new)| has != new);
    is_old && awaits_upgrade(cluster)
}

/// It can't tell what a major upgrade would lose. With replicas the user has to ask for the restart, because it may move the primary.
fn awaits_upgrade(cluster: &ValidatedCluster) -> bool {
    let phase = cluster.status.upgrade.as_ref().map(|upgrade| &upgrade.phase);
    cluster.instances == 1
        && cluster.upgrade.as_ref().is_some_and(|pending| !pending.goes_back)
        && !matches!(phase, Some(UpgradePhase::Refused | UpgradePhase::Failed))
}
