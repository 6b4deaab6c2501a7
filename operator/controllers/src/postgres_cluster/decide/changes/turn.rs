//! How far each planned change has come, from the spec, the status and the register. Pure; whose turn it is is decided in `pgherd_core`.

use pgherd_core::cluster::{
    changes::{Change, ChangeStage, Turn, decide_turn},
    register::{Register, UpgradeEntry},
    restore::is_restoring,
    upgrade::has_upgraded_holder,
    view::ClusterView,
};
use pgherd_crds::v1alpha1::postgres_cluster::{
    MigrationPhase, PostgresClusterStatus, RestorePhase, RolloutPhase, UpgradePhase, WritesGo,
};

use super::{
    hibernation::was_asleep,
    rollout::{is_asked_for, is_due, kind_of_rollout},
};
use crate::postgres_cluster::{
    observe::Observed,
    validate::{InstancesKept, ValidatedCluster},
};

/// Which change runs in this reconcile, and which wait.
#[must_use]
pub fn find_turn(cluster: &ValidatedCluster, observed: &Observed) -> Turn {
    let register = observed.register().filter(|register| register.system_id.is_some());
    let stages = [
        (Change::Hibernation, stage_of_hibernation(cluster, observed)),
        (Change::Restore, register.and_then(|register| stage_of_restore(cluster, register))),
        (kind_of_rollout(observed), stage_of_rollout(cluster)),
        (Change::Upgrade, register.and_then(|register| stage_of_upgrade(cluster, &observed.view_over(register)))),
        (Change::Migration, stage_of_migration(cluster)),
        (Change::Retirement, (cluster.demoted && cluster.instances > 0).then_some(ChangeStage::Asked)),
    ];
    decide_turn(&stages.into_iter().filter_map(|(change, stage)| Some((change, stage?))).collect())
}

/// Whether the published status says that this change waits for another one.
#[must_use]
pub fn is_waiting(status: &PostgresClusterStatus, change: Change) -> bool {
    status.changes.as_ref().is_some_and(|changes| changes.waiting.contains(&format!("{change:?}")))
}

fn stage_of_hibernation(cluster: &ValidatedCluster, observed: &Observed) -> Option<ChangeStage> {
    match cluster.instances {
        0 if observed.template.replicas == 0 => Some(ChangeStage::Begun),
        0 => Some(ChangeStage::Asked),
        _ if cluster.instances_kept == Some(InstancesKept::ForShutdownMarker) => {
            (!cluster.demoted).then_some(ChangeStage::Asked)
        }
        _ => (cluster.instances_kept == Some(InstancesKept::ForOtherChange) || was_asleep(cluster))
            .then_some(ChangeStage::Asked),
    }
}

fn stage_of_restore(cluster: &ValidatedCluster, register: &Register) -> Option<ChangeStage> {
    if is_restoring(register) {
        return Some(ChangeStage::Begun);
    }
    let id = &cluster.restore.as_ref()?.id;
    let published = cluster.status.restore.as_ref().filter(|known| known.id == *id);
    match published.map(|known| &known.phase) {
        _ if register.list_used_restores().contains(id) => None,
        Some(RestorePhase::Completed | RestorePhase::Ignored) => None,
        Some(RestorePhase::Refused) => Some(ChangeStage::Held),
        _ if cluster.is_last_valid_spec => Some(ChangeStage::Held),
        _ => Some(ChangeStage::Asked),
    }
}

fn stage_of_rollout(cluster: &ValidatedCluster) -> Option<ChangeStage> {
    let known = cluster.status.rollout.as_ref()?;
    match known.phase {
        _ if cluster.requests.restart.is_some() => Some(ChangeStage::Asked),
        RolloutPhase::Completed => is_due(cluster, known).then_some(ChangeStage::Asked),
        RolloutPhase::Running => Some(ChangeStage::Asked),
        _ if is_waiting(&cluster.status, Change::Rollout) || is_waiting(&cluster.status, Change::VolumeChange) => {
            Some(ChangeStage::Asked)
        }
        _ => Some(ChangeStage::Held),
    }
}

fn stage_of_upgrade(cluster: &ValidatedCluster, view: &ClusterView<'_>) -> Option<ChangeStage> {
    let register = view.register;
    // The upgraded data serves from the next term on.
    let is_open = |entry: &UpgradeEntry| register.upgraded_to().is_none() || entry.term == Some(register.term);
    if register.upgrade.as_ref().is_some_and(is_open) || has_upgraded_holder(view) {
        return Some(ChangeStage::Begun);
    }
    let pending = cluster.upgrade.as_ref().filter(|pending| register.upgraded_to() != Some(pending.version))?;
    let published = cluster.status.upgrade.as_ref().filter(|known| known.version == pending.version);
    match published.map(|known| &known.phase) {
        // It must not wait for the rollout of the version that it leaves.
        _ if pending.goes_back && register.kept().is_some() => Some(ChangeStage::Begun),
        Some(UpgradePhase::Pending | UpgradePhase::Refused | UpgradePhase::Failed) => Some(ChangeStage::Held),
        _ => Some(ChangeStage::Asked),
    }
}

fn stage_of_migration(cluster: &ValidatedCluster) -> Option<ChangeStage> {
    let known = cluster.status.migration.as_ref();
    let phase = known.map(|known| &known.phase);
    let is_open = phase.is_some_and(MigrationPhase::is_begun);
    let restarts_now = cluster.requests.restart.is_some() || cluster.status.rollout.as_ref().is_some_and(is_asked_for);
    match (cluster.migration, phase) {
        // One that can't be ended must not hold up a restore for ever.
        (None, _) => (is_open && known?.message.is_none()).then_some(ChangeStage::Replicating),
        (Some(_), _) if !is_open => Some(ChangeStage::Asked),
        (Some(WritesGo::Source), Some(MigrationPhase::Following))
        | (Some(WritesGo::Here), Some(MigrationPhase::Leading)) => Some(ChangeStage::Replicating),
        (Some(_), _) if restarts_now => Some(ChangeStage::Replicating),
        (Some(_), _) => Some(ChangeStage::Begun),
    }
}
