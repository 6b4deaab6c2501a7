//! The condition `ChangesProceed`: a planned change that does not happen is never silent.

use pgherd_core::{cluster::changes::Change, message::join_findings};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::CHANGES_PROCEED,
        postgres_cluster::{MigrationPhase, RestorePhase, UpgradePhase},
    },
};

use super::{Draft, StatusInput};
use crate::{condition::Status, postgres_cluster::effective::LossConsent};

/// Only there while a change that the spec asks for was refused, has failed, or waits for another one.
pub(super) fn changes_proceed(input: &StatusInput<'_>) -> Option<Draft> {
    let (cluster, plan) = (input.cluster, input.plan);
    let upgrade =
        plan.changes.upgrade.as_ref().or(cluster.status.upgrade.as_ref()).filter(|_| cluster.upgrade.is_some());
    let migration = input.migration.filter(|_| cluster.migration.is_some());
    let restore = plan.changes.restore.as_ref();
    let ended = [
        restore.filter(|it| it.phase == RestorePhase::Refused).map(|it| (Reason::RestoreRefused, &it.message)),
        restore.filter(|it| it.phase == RestorePhase::Failed).map(|it| (Reason::RestoreRolledBack, &it.message)),
        upgrade.filter(|it| it.phase == UpgradePhase::Refused).map(|it| (Reason::UpgradeRefused, &it.message)),
        upgrade.filter(|it| it.phase == UpgradePhase::Failed).map(|it| (Reason::UpgradeFailed, &it.message)),
        migration.filter(|it| it.phase == MigrationPhase::Refused).map(|it| (Reason::MigrationRefused, &it.message)),
        migration.filter(|it| it.failing).map(|it| (Reason::MigrationFailing, &it.message)),
    ];
    let ended = ended.into_iter().flatten().map(|(reason, why)| (reason, why.clone().unwrap_or_default()));
    let rollback = cluster.refused_rollback.map(|version| LossConsent { cluster, version }.explain_rollback());
    let ended = rollback.map(|why| (Reason::RollbackRefused, why)).into_iter().chain(ended);
    let turn = &plan.changes.turn;
    let waiting = turn.waiting.iter().filter_map(|change| Some((name_waiting(*change), turn.why_waiting(*change)?)));
    let all: Vec<(Reason, String)> = ended.chain(waiting).collect();
    let ((reason, why), others) = all.split_first()?;
    let others = others.iter().map(|(reason, why)| format!("{reason}: {why}"));
    let message = join_findings(std::iter::once(why.clone()).chain(others));
    Some(Draft::new(CHANGES_PROCEED, Status::False, *reason, message))
}

fn name_waiting(change: Change) -> Reason {
    match change {
        Change::Hibernation => Reason::HibernationWaiting,
        Change::Restore => Reason::RestoreWaiting,
        Change::VolumeChange => Reason::VolumeChangeWaiting,
        Change::Rollout => Reason::RolloutWaiting,
        Change::Upgrade => Reason::UpgradeWaiting,
        Change::Migration => Reason::MigrationWaiting,
        Change::Retirement => Reason::RetirementWaiting,
    }
}
