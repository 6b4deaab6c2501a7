//! When instances restart for the agent alone. Otherwise a new operator leaves them running with the agent that they have.

use pgherd_core::agent_api::ArchiveStatus;
use pgherd_crds::v1alpha1::postgres_cluster::UpgradePhase;

use crate::postgres_cluster::{observe::Observed, validate::ValidatedCluster};

/// The primary has the agent of an earlier release, and a job that this agent gets wrong.
pub(super) fn is_in_the_way(cluster: &ValidatedCluster, observed: &Observed) -> bool {
    let Some(primary) = observed.holder_pod() else { return false };
    // The first container brings the agent.
    let is_old = primary.images.first().zip(observed.template.images.first()).is_some_and(|(has, new)| has != new);
    is_old && (awaits_upgrade(cluster) || primary.status().is_some_and(|status| is_stuck(&status.archive)))
}

/// It can't tell what a major upgrade would lose. With replicas the user has to ask for the restart, because its switchover empties the
/// unlogged tables.
fn awaits_upgrade(cluster: &ValidatedCluster) -> bool {
    let phase = cluster.status.upgrade.as_ref().map(|upgrade| &upgrade.phase);
    cluster.instances == 1
        && cluster.upgrade.as_ref().is_some_and(|pending| !pending.goes_back)
        && !matches!(phase, Some(UpgradePhase::Refused | UpgradePhase::Failed))
}

/// It refuses its own history after a restore, and its own archive without `owner.json`. It does not put a missing history back.
fn is_stuck(archive: &ArchiveStatus) -> bool {
    let refusals = [".history does not belong here", "holds WAL or backups of another cluster"];
    let refuses = archive.last_error.as_ref().is_some_and(|error| refusals.iter().any(|words| error.contains(words)));
    let mut gaps = archive.window.iter().flat_map(|window| &window.gaps);
    // An agent that reports its look has none of these faults.
    archive.look.is_none() && (refuses || gaps.any(|name| name.ends_with(".history")))
}
