//! What each instance is like, for a rollout.

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::{InstanceStatus, Phase},
    cluster::{
        rollout::{
            Instance, InstanceState,
            progress::{Progress, Sighting},
        },
        switchover::MAX_REPLAY_LAG,
        view::replay_lag,
    },
};
use pgherd_crds::names;

use super::{PlanInput, STALL_TIMEOUT_MS};
use crate::postgres_cluster::{
    build::config_map::build_instance_config,
    observe::{ObservedPod, outdated::find_outdated},
};

/// An instance that serves is not looked at as settled before this many milliseconds: it may fall over again.
const SETTLED_MS: u64 = 5_000;
/// The same for a replica that admits no session while another replica still serves reads. The transaction that causes this may end soon,
/// but it may also last until the rollout restarts the primary.
const LOCKED_OUT_MS: u64 = 30_000;

/// Every instance that should be there.
pub(super) fn observe_instances(
    input: &PlanInput<'_>,
    replicas: u32,
    progress: &mut Progress,
) -> BTreeMap<String, Instance> {
    let cluster = input.cluster;
    let wanted: Vec<String> = (0..replicas).map(|ordinal| names::pod(&cluster.name, ordinal)).collect();
    let config = build_instance_config(cluster, replicas).revision;
    let now_ms = input.now.monotonic_ms;
    let seen = wanted.iter().map(|name| {
        let pod = input.observed.pod(name);
        let status = pod.and_then(ObservedPod::status);
        let is_good = is_applied(input, &config)
            && pod.is_some_and(|pod| !pod.terminating)
            && status.is_some_and(|status| serves(input, status) && has_read(status, &config));
        let position = status.map_or(0, find_position);
        (name.as_str(), Sighting { uid: pod.map(|pod| pod.uid.as_str()), is_good, position })
    });
    progress.update(now_ms, seen);
    let primary = input.view.admitting_primary();
    let instance = |name: String| {
        let pod = input.observed.pod(&name);
        let is_outdated = pod.is_some_and(|pod| find_outdated(input.observed, pod, primary).is_some());
        let settled_ms = pod.map_or(SETTLED_MS, |pod| decide_settled_ms(input, pod));
        let is_settled = progress.good_ms(&name, now_ms).is_some_and(|ms| ms >= settled_ms);
        // One that keeps the data of before an upgrade stays as it is.
        if input.view.register.kept().is_some_and(|kept| kept.pod == name) {
            return (name, Instance { state: InstanceState::Settled, is_outdated: false });
        }
        let state = match pod {
            _ if is_settled => InstanceState::Settled,
            None if is_held(input, &name) => InstanceState::Held,
            // That it finds no node says nothing against its volume.
            Some(pod)
                if pod.is_unschedulable() && pod.volume_change.as_ref().is_some_and(|change| !change.is_unbound) =>
            {
                InstanceState::Busy
            }
            Some(pod)
                if is_broken(pod)
                    || (!pod.terminating && pod.has_former_data(input.view.register))
                    || (!pod.terminating && progress.stuck_ms(&name, now_ms) >= STALL_TIMEOUT_MS) =>
            {
                InstanceState::Broken
            }
            _ => InstanceState::Busy,
        };
        (name, Instance { state, is_outdated })
    };
    wanted.into_iter().map(instance).collect()
}

/// A number that grows while the instance copies data or replays WAL, also before PostgreSQL opens.
fn find_position(status: &InstanceStatus) -> u64 {
    let replayed = status.work.and_then(|work| work.replayed_lsn).unwrap_or_default().max(status.replayed_lsn);
    let copied = status.progress.map_or(0, |progress| progress.bytes_done);
    replayed.0.saturating_add(copied).saturating_add(status.work.map_or(0, |work| work.advances))
}

/// For how many milliseconds the instance must have served before the rollout goes on.
fn decide_settled_ms(input: &PlanInput<'_>, pod: &ObservedPod) -> u64 {
    let another_serves_reads = input.view.others().any(|other| input.view.seems_to_stream(other));
    match pod.status() {
        Some(status) if status.health.lockout.is_some() && another_serves_reads => LOCKED_OUT_MS,
        _ => SETTLED_MS,
    }
}

/// How many instances run PostgreSQL with the present template and configuration.
pub(super) fn count_current(input: &PlanInput<'_>, replicas: u32) -> usize {
    let config = build_instance_config(input.cluster, replicas).revision;
    let is_current = |pod: &&ObservedPod| {
        let runs = pod.status().is_some_and(|status| status.postgres_up && has_read(status, &config));
        runs && pod.ordinal < replicas && find_outdated(input.observed, pod, input.view.admitting_primary()).is_none()
    };
    if is_applied(input, &config) { input.observed.pods.iter().filter(is_current).count() } else { 0 }
}

/// Until it is known what pods are made from now, none counts as current.
fn is_applied(input: &PlanInput<'_>, config: &str) -> bool {
    let template = &input.observed.template;
    template.revision.is_some() && template.config.as_deref() == Some(config)
}

/// The StatefulSet makes no pod while one below it has other volumes than its claim templates.
fn is_held(input: &PlanInput<'_>, name: &str) -> bool {
    let is_below = |pod: &&ObservedPod| names::ordinal(&input.cluster.name, name).is_some_and(|own| pod.ordinal < own);
    let mut below = input.observed.pods.iter().filter(is_below);
    input.observed.template.gives_wanted_volumes && below.any(ObservedPod::has_other_mounts)
}

fn serves(input: &PlanInput<'_>, status: &InstanceStatus) -> bool {
    let Some(primary) = input.view.admitting_primary() else { return false };
    let lag = replay_lag(primary, status);
    status.pod == primary.pod || (input.view.streams(status) && lag <= MAX_REPLAY_LAG)
}

/// An agent that does not say what it has read must not hold up its own restart.
fn has_read(status: &InstanceStatus, config: &str) -> bool {
    status.config.as_deref().is_none_or(|read| read == config)
}

fn is_broken(pod: &ObservedPod) -> bool {
    let has_failed = pod.status().is_some_and(|status| status.phase == Phase::Failed);
    !pod.terminating && (has_failed || (pod.problem.is_some() && pod.answer.is_none()))
}

#[cfg(test)]
mod tests {
    use pgherd_core::{
        agent_api::{Work, WorkKind},
        postgres::lsn::Lsn,
    };

    use super::*;
    use crate::postgres_cluster::observe::testing::{at_work, empty_agent};

    #[test]
    fn an_instance_that_recovers_without_opening_gets_further() {
        let positions = [(1, None), (2, None), (2, Some(Lsn(16 << 20))), (3, Some(Lsn(16 << 20)))].map(
            |(advances, replayed_lsn)| {
                let work = Some(Work { advances, replayed_lsn, ..at_work(WorkKind::Recovery, 0) });
                find_position(&InstanceStatus { work, ..empty_agent(1) })
            },
        );
        assert!(positions.is_sorted_by(|before, after| before < after), "{positions:?}");
    }
}
