//! `status.standby`, `status.handover` and `status.shutdownCheckpoint`.

use jiff::Timestamp;
use pgherd_core::agent_api::{Reached, StreamReport};
use pgherd_crds::v1alpha1::postgres_cluster::{
    ClientLockout, FormerServerStatus, StandbyPhase, StandbyStatus, StandbyWay,
};

use super::{failback::build_failback, input::StatusInput};
use crate::postgres_cluster::decide::{demotion::find_token, standby::name_first_backup};

const RENEW_AFTER_SECONDS: i64 = 5;

/// How far the furthest instance is. What was published stays while no instance with data answers, and after the promotion.
pub(super) fn build_standby(input: &StatusInput<'_>) -> Option<StandbyStatus> {
    let published = input.cluster.status.standby.clone();
    let Some(phase) = input.standby_phase() else {
        // Volumes that an earlier life of the cluster has promoted were never seen following.
        let published = published.filter(|known| known.reached_time.is_some())?;
        let made = input.executed.and_then(|executed| executed.restore_backup.clone());
        let backup = published.backup.clone().or(made.filter(|name| *name == name_first_backup(input.cluster)));
        return Some(StandbyStatus {
            phase: StandbyPhase::Promoted,
            backup,
            via: None,
            seconds_at_risk: None,
            lag_bytes: None,
            differences: Vec::new(),
            lockouts: Vec::new(),
            way_back: None,
            former_server: find_former_server(input),
            ..published
        });
    };
    let statuses = input.observed.pods.iter().filter_map(|pod| pod.status());
    let reached = statuses.filter_map(|status| Some((status.follower.as_ref()?.reached?, &status.system_id)));
    // The instance that is being promoted soon stops reporting, and the others may be behind it.
    let known = published.unwrap_or_default();
    let followers = || input.observed.pods.iter().filter_map(|pod| pod.status()?.follower.as_ref());
    let source_lsn = followers().filter_map(|follower| follower.source_lsn).max();
    let mut known = StandbyStatus { phase, lockouts: list_lockouts(input), ..known };
    if let Some(found) = followers().find_map(|follower| follower.readiness.as_ref()) {
        known.way_back = found.failback.as_ref().map(|found| build_failback(input.cluster, found));
        let wanted_back = known.way_back.iter().filter(|_| input.cluster.outside_replica.is_some());
        let lockouts = known.lockouts.iter().map(|lockout| &lockout.message);
        let all = lockouts.chain(&found.differences).chain(wanted_back.flat_map(|way| &way.obstacles));
        known.differences = all.cloned().collect();
    }
    let stream = find_best_stream(input).filter(|_| known.phase == StandbyPhase::Following);
    let via = stream.map(|(_, it)| if it.blocker.is_none() { StandbyWay::Stream } else { StandbyWay::Archive });
    let has_promotion_target = input.cluster.standby.as_ref().is_some_and(|standby| standby.promote.is_some());
    let still_streams = (source_lsn.is_some() && known.lag_bytes.is_some())
        || (via == Some(StandbyWay::Stream) && via == known.via && !has_promotion_target);
    if still_streams && is_recent(&known, input.now.wall) {
        return Some(known);
    }
    (known.via, known.seconds_at_risk) = (via, stream.map(|(_, it)| it.seconds_at_risk));
    let is_behind = |it: &Reached| known.reached_lsn.as_ref().and_then(|lsn| lsn.parse().ok()) > Some(it.lsn);
    let furthest = reached
        .max_by_key(|(it, _)| (it.timeline, it.lsn))
        .filter(|(it, _)| known.phase == StandbyPhase::Following || !is_behind(it));
    Some(match furthest {
        Some((Reached { timeline, lsn, time }, system_id)) => StandbyStatus {
            reached_time: Some(time.to_string()),
            reached_lsn: Some(lsn.to_string()),
            timeline: Some(timeline.0),
            system_id: system_id.clone().or(known.system_id.clone()),
            lag_bytes: source_lsn.and_then(|end| i64::try_from(end.bytes_since(lsn)).ok()),
            backup: None,
            ..known
        },
        None => StandbyStatus { lag_bytes: None, ..known },
    })
}

/// The pod that a promotion would lose least with, and its report.
pub(super) fn find_best_stream<'a>(input: &StatusInput<'a>) -> Option<(&'a str, &'a StreamReport)> {
    let pods = input.observed.pods.iter();
    let reports = pods.filter_map(|pod| Some((pod.name.as_str(), pod.status()?.follower.as_ref()?.stream.as_ref()?)));
    reports.min_by_key(|(_, report)| (report.blocker.is_some(), report.seconds_at_risk))
}

pub(super) fn list_lockouts(input: &StatusInput<'_>) -> Vec<ClientLockout> {
    let published = input.cluster.status.standby.as_ref().map(|standby| &standby.lockouts);
    input.source.lockouts.as_ref().or(published).cloned().unwrap_or_default()
}

/// None for a cluster without instances: its former server may then take the writes back.
pub(super) fn find_former_server(input: &StatusInput<'_>) -> Option<FormerServerStatus> {
    input.cluster.source_server_secret.as_ref().filter(|_| input.cluster.instances > 0)?;
    input.source.former_server.clone().or_else(|| input.cluster.status.standby.as_ref()?.former_server.clone())
}

/// A standby that streams advances all the time, which is not worth a write in each reconcile.
fn is_recent(known: &StandbyStatus, now: Timestamp) -> bool {
    let time = known.reached_time.as_ref().and_then(|time| time.parse().ok());
    time.is_some_and(|time| now.duration_since(time).as_secs().abs() < RENEW_AFTER_SECONDS)
}

pub(super) fn build_demotion_token(input: &StatusInput<'_>) -> Option<String> {
    find_token(input.cluster, input.observed)
}

/// Shown only while no instance is asked for, and if nobody has served since that stop.
pub(super) fn build_shutdown_checkpoint(input: &StatusInput<'_>) -> Option<String> {
    input.cluster.outside_replica.as_ref().filter(|_| input.cluster.instances == 0)?;
    let lease = &input.observed.register.as_ref()?.view;
    let mark = lease.register.known_mark(lease.position.mark);
    // An instance that was elected just before the hibernation could still begin to serve.
    let is_last = mark.term == lease.register.term || input.observed.pods.is_empty();
    mark.flushed.filter(|_| mark.is_final && is_last).map(|end| end.lsn.to_string())
}
