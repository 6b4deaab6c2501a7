//! `status.standby` and `status.handover`.

use pgherd_core::agent_api::Reached;
use pgherd_crds::v1alpha1::postgres_cluster::{StandbyPhase, StandbyStatus};

use super::input::StatusInput;
use crate::postgres_cluster::decide::{retirement::find_token, standby::name_first_backup};

/// How far the furthest instance is. What was published stays while no instance with data answers, and after the promotion.
pub(super) fn build_standby(input: &StatusInput<'_>) -> Option<StandbyStatus> {
    let published = input.cluster.status.standby.clone();
    let Some(phase) = input.standby_phase() else {
        // Volumes that an earlier life of the cluster has promoted were never seen following.
        let published = published.filter(|known| known.reached_time.is_some())?;
        let made = input.executed.and_then(|executed| executed.restore_backup.clone());
        let backup = published.backup.clone().or(made.filter(|name| *name == name_first_backup(input.cluster)));
        return Some(StandbyStatus { phase: StandbyPhase::Promoted, backup, ..published });
    };
    let statuses = input.observed.pods.iter().filter_map(|pod| pod.status());
    let reached = statuses.filter_map(|status| Some((status.follower.as_ref()?.reached?, &status.system_id)));
    // The instance that is being promoted soon stops reporting, and the others may be behind it.
    let known = published.unwrap_or_default();
    let is_behind = |it: &Reached| known.reached_lsn.as_ref().and_then(|lsn| lsn.parse().ok()) > Some(it.lsn);
    let furthest = reached
        .max_by_key(|(it, _)| (it.timeline, it.lsn))
        .filter(|(it, _)| phase == StandbyPhase::Following || !is_behind(it));
    Some(match furthest {
        Some((Reached { timeline, lsn, time }, system_id)) => StandbyStatus {
            phase,
            reached_time: Some(time.to_string()),
            reached_lsn: Some(lsn.to_string()),
            timeline: Some(timeline.0),
            system_id: system_id.clone().or(known.system_id),
            backup: None,
        },
        None => StandbyStatus { phase, ..known },
    })
}

pub(super) fn build_handover(input: &StatusInput<'_>) -> Option<String> {
    find_token(input.cluster, input.observed)
}
