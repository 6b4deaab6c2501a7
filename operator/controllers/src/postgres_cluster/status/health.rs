//! What the agents' health reports add to the entry of each instance. The lag stays as published until it has moved far enough to be worth
//! a write, so a cluster whose replicas keep up has a status that does not change (I9).

use jiff::{SignedDuration, Timestamp};
use pgherd_core::agent_api::{Incident, InstanceStatus, NOTICEABLE_LAG_MS, ReplicaLag};
use pgherd_crds::v1alpha1::postgres_cluster::{LastFailover, LockHolder, MemberIncident, MemberStatus};

use super::input::StatusInput;
use crate::clock::render_seconds;

/// The lag is renewed when it has changed by this part of itself, and by a noticeable time.
const LAG_STEPS: u64 = 4;
/// A process that was killed within this time of a failover is taken for its cause. The two times come from different clocks.
const CAUSED_WITHIN: SignedDuration = SignedDuration::from_secs(30);

/// The lag of an instance that runs as a replica. An instance of a standby cluster knows only the
/// WAL that it has fetched, so a small lag says nothing about the age of its data.
pub(super) fn find_lag(status: &InstanceStatus) -> Option<ReplicaLag> {
    let is_follower = status.follower.is_some() && status.member.is_none();
    let lag = status.health.lag.filter(|lag| !is_follower || lag.ms >= NOTICEABLE_LAG_MS);
    lag.filter(|_| status.postgres_up && !status.is_primary)
}

/// `member` with the fields that come from the agent's health report.
pub(super) fn add_health(input: &StatusInput<'_>, status: &InstanceStatus, member: MemberStatus) -> MemberStatus {
    let (health, before) = (&status.health, input.published_member(&status.pod));
    let (lag_seconds, lag_bytes) = build_lag(input, status, before).unzip();
    let is_late = find_lag(status).is_some_and(|lag| lag.is_stalled || lag.is_behind);
    // While an instance is being rebuilt, the count is about data that it has given up.
    let failures = Some(health.checksum_failures).filter(|count| *count > 0 && status.member.is_some());
    MemberStatus {
        lag_seconds,
        lag_bytes: lag_bytes.flatten(),
        blocking_pid: health.replay_blocker.as_ref().filter(|_| is_late).and_then(|blocker| blocker.blocking_pid),
        lock_holder: find_lock_holder(status),
        checksum_failures: failures.map(to_number),
        // A restarted agent has forgotten these; the status has not.
        last_kill: render_incident(health.last_kill.as_ref()).or_else(|| find_earlier_kill(input, &status.pod)),
        last_fence: render_incident(health.last_fence.as_ref()).or_else(|| before?.last_fence.clone()),
        last_slow_reset: render_incident(health.last_slow_reset.as_ref()).or_else(|| before?.last_slow_reset.clone()),
        last_repair: render_incident(health.last_repair.as_ref()).or_else(|| before?.last_repair.clone()),
        ..member
    }
}

fn find_lock_holder(status: &InstanceStatus) -> Option<LockHolder> {
    let root = Some(&status.health.blockage.as_ref()?.root).filter(|root| root.may_be_ended())?;
    let transaction_start = root.transaction_start.map(|at| at.to_string());
    Some(LockHolder { pid: root.pid, backend_start: root.backend_start?.to_string(), transaction_start })
}

/// The newest kill from before the agent's start. With cgroup v2, running out of memory kills the whole container including the agent,
/// so only Kubernetes knows of it.
fn find_earlier_kill(input: &StatusInput<'_>, pod: &str) -> Option<MemberIncident> {
    let crash = input.observed.pod(pod).filter(|pod| pod.restarted_for_memory).and_then(|pod| pod.last_crash.as_ref());
    let of_container = crash.map(|crash| MemberIncident { at: render_seconds(crash.at), message: crash.why.clone() });
    let published = input.published_member(pod).and_then(|member| member.last_kill.clone());
    of_container.into_iter().chain(published).max_by_key(|kill| kill.at.parse::<Timestamp>().ok())
}

/// Seconds and bytes.
fn build_lag(
    input: &StatusInput<'_>,
    status: &InstanceStatus,
    before: Option<&MemberStatus>,
) -> Option<(i64, Option<i64>)> {
    let ms = find_lag(status)?.ms;
    let known = before.and_then(|before| Some((before.lag_seconds?, before.lag_bytes)));
    if ms < NOTICEABLE_LAG_MS {
        return Some((0, None));
    }
    let is_close = |(seconds, _): &(i64, _)| {
        let known_ms = seconds.unsigned_abs().saturating_mul(1_000);
        known_ms.abs_diff(ms) < NOTICEABLE_LAG_MS.max(known_ms / LAG_STEPS)
    };
    let newest = input.holder_status().filter(|holder| holder.is_primary).unwrap_or(status).received_lsn;
    let measured = (to_number(ms / 1_000), Some(to_number(newest.bytes_since(status.replayed_lsn))));
    Some(known.filter(is_close).unwrap_or(measured))
}

/// The cause of a failover whose former primary has reported a killed process.
pub(super) fn find_kill(input: &StatusInput<'_>, failover: &LastFailover) -> Option<String> {
    let kill = input.observed.pod(&failover.from)?.status()?.health.last_kill.as_ref()?;
    let apart = failover.at.parse::<Timestamp>().ok()?.duration_since(Timestamp::from_second(kill.at).ok()?);
    (apart.abs() <= CAUSED_WITHIN).then(|| format!("{}: check spec.resources and work_mem", kill.what))
}

fn render_incident(incident: Option<&Incident>) -> Option<MemberIncident> {
    let Incident { at, what } = incident?;
    Some(MemberIncident { at: render_seconds(Timestamp::from_second(*at).ok()?), message: what.clone() })
}

fn to_number(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
