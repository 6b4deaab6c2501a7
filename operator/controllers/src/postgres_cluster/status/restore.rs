//! The last restore in place, and the last major upgrade: what the plan says of them, with times and with what was reached.

use pgherd_crds::v1alpha1::postgres_cluster::{RestorePhase, RestoreStatus, UpgradePhase, UpgradeStatus};

use super::{input::StatusInput, recovery::describe_source};
use crate::{clock::Now, postgres_cluster::effective::LossConsent};

/// `status.restore`, and the last completed one while that shows another.
pub(super) fn build_restores(input: &StatusInput<'_>) -> (Option<RestoreStatus>, Option<RestoreStatus>) {
    let published = &input.cluster.status;
    let is_completed = |restore: &&RestoreStatus| restore.phase == RestorePhase::Completed;
    let completed = published.restore.as_ref().filter(is_completed).or(published.earlier_restore.as_ref()).cloned();
    match build_restore(input, input.now) {
        Some(newest) if is_completed(&&newest) => (Some(newest), None),
        Some(newest) => (Some(newest), completed),
        None => (completed, None),
    }
}

fn build_restore(input: &StatusInput<'_>, now: Now) -> Option<RestoreStatus> {
    let published = input.cluster.status.restore.as_ref();
    let Some(draft) = input.plan.changes.restore.clone() else {
        // Nothing stands in the spec any more: what came to an end is remembered.
        return published.filter(|known| known.phase.has_ended()).cloned();
    };
    let known = published.into_iter().chain(&input.cluster.status.earlier_restore).find(|known| known.id == draft.id);
    let started_at = known.and_then(|known| known.started_at.clone());
    match draft.phase {
        RestorePhase::Completed => Some(match known.filter(|known| known.phase == RestorePhase::Completed) {
            Some(known) => backed_up(input, known.clone()),
            None => completed(input, RestoreStatus { started_at, ..draft }, now),
        }),
        RestorePhase::Stopping | RestorePhase::Restoring => {
            Some(RestoreStatus { started_at: started_at.or_else(|| Some(now.wall.to_string())), ..draft })
        }
        RestorePhase::Failed => {
            let backup_id = known.and_then(|known| known.backup_id.clone());
            Some(RestoreStatus { started_at, backup_id, ..draft })
        }
        _ => Some(draft),
    }
}

/// Complete is what serves.
fn completed(input: &StatusInput<'_>, draft: RestoreStatus, now: Now) -> RestoreStatus {
    let holder = input.observed.holder_pod().map(|pod| pod.name.clone());
    if !input.primary_available() {
        return RestoreStatus { phase: RestorePhase::Restoring, pod: holder, ..draft };
    }
    let (timeline, lsn, last_transaction) = input.reached();
    let ((source_timeline, differences), completed_at) = (describe_source(input), Some(now.wall.to_string()));
    RestoreStatus { pod: holder, completed_at, timeline, source_timeline, lsn, last_transaction, differences, ..draft }
}

fn backed_up(input: &StatusInput<'_>, known: RestoreStatus) -> RestoreStatus {
    let made = input.executed.and_then(|executed| executed.restore_backup.clone());
    RestoreStatus { backup: known.backup.clone().or(made), ..known }
}

/// The newest word on a major upgrade, with the Backup that followed it.
pub(super) fn build_upgrade(input: &StatusInput<'_>) -> Option<UpgradeStatus> {
    let known = input.plan.changes.upgrade.as_ref().or(input.cluster.status.upgrade.as_ref())?.clone();
    let made = input.executed.and_then(|executed| executed.restore_backup.clone());
    let backup = known.backup.clone().or(made.filter(|_| known.phase == UpgradePhase::Completed));
    let cluster = input.cluster;
    let asked = cluster.upgrade.as_ref().map(|pending| pending.version).or(cluster.refused_rollback);
    let requested_generation = asked.map(|version| LossConsent { cluster, version }.requested_generation());
    Some(UpgradeStatus { backup, kept: input.kept().map(str::to_owned), requested_generation, ..known })
}
