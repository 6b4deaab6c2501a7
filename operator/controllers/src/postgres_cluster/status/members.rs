//! One entry an instance.

use pgherd_core::agent_api::{DivergentTail, Phase, SourceReport, Warming};
use pgherd_crds::{
    Reason,
    names::{ROLE_PRIMARY, ROLE_REPLICA},
    v1alpha1::postgres_cluster::{DivergentStatus, MemberPhase, MemberSource, MemberStatus},
};

use super::{
    figures::{build_progress, build_usage},
    health::add_health,
    input::StatusInput,
};
use crate::postgres_cluster::observe::ObservedPod;

/// The entries, by ordinal.
pub(super) fn build_members(input: &StatusInput<'_>) -> Vec<MemberStatus> {
    input.observed.pods.iter().map(|pod| build_member(input, pod)).collect()
}

fn build_member(input: &StatusInput<'_>, pod: &ObservedPod) -> MemberStatus {
    let before = input.published_member(&pod.name);
    let Some(status) = pod.status() else {
        return build_silent(input, pod, before);
    };
    let role = match status.phase {
        _ if is_holder(input, pod) && status.is_primary => ROLE_PRIMARY,
        Phase::Replica => ROLE_REPLICA,
        _ => "unknown",
    };
    let member = status.member.as_ref().map(|member| member.0.clone());
    let message = Some(status.message.clone()).filter(|message| !message.is_empty());
    let message = message.or_else(|| match status.health.warming? {
        Warming::Reading { percent } => Some(format!("warming its cache: {percent}%")),
        Warming::Idle | Warming::Done => None,
    });
    // A restarted agent has forgotten how the data directory was made; the status has not.
    let remembered =
        before.filter(|before| member.is_some() && before.member == member).and_then(|before| before.source.clone());
    let entry = MemberStatus {
        pod: pod.name.clone(),
        role: role.to_owned(),
        phase: MemberPhase::Known(name_phase(status.phase)),
        node: pod.node.clone(),
        timeline: status.history.as_ref().map(|history| history.timeline.0),
        voter: is_voter(input, member.as_deref()),
        source: status.source.as_ref().map(render_source).or(remembered),
        progress: build_progress(status, before.and_then(|before| before.progress.as_ref()), input.now.wall),
        volume: build_usage(status.volume, before.and_then(|before| before.volume.as_ref())),
        wal_volume: build_usage(status.wal_volume, before.and_then(|before| before.wal_volume.as_ref())),
        volume_nearly_full: status.volume_nearly_full,
        vouches_for_term: status.failsafe_ack.as_ref().map(|failsafe_ack| failsafe_ack.term.0),
        divergent: status.divergent.as_ref().map(render_divergent),
        message: message.or_else(|| pod.problem.as_ref().map(|problem| problem.message.clone())),
        member,
        ..MemberStatus::default()
    };
    add_health(input, status, entry)
}

/// A pod whose agent does not answer: as before for a moment, then what is known without it.
fn build_silent(input: &StatusInput<'_>, pod: &ObservedPod, before: Option<&MemberStatus>) -> MemberStatus {
    // A failover can end within that moment, and the list must never have two primaries.
    let is_deposed = before.is_some_and(|before| before.role == ROLE_PRIMARY) && !is_holder(input, pod);
    if let Some(before) = before
        && input.is_briefly_silent(pod)
        && !is_deposed
    {
        return MemberStatus { node: pod.node.clone(), ..before.clone() };
    }
    let (phase, message) = match (pod.blocker(), pod.ip) {
        (Some(problem), _) => (problem.reason, problem.message.clone()),
        (None, None) if pod.terminating => (Reason::Terminating, "the pod is being stopped".to_owned()),
        (None, None) => (Reason::Pending, "the pod's container does not run yet".to_owned()),
        (None, Some(_)) => (Reason::Unreachable, "its agent does not answer".to_owned()),
    };
    let before = before.cloned().unwrap_or_default();
    MemberStatus {
        pod: pod.name.clone(),
        role: "unknown".to_owned(),
        phase: MemberPhase::Known(phase),
        node: pod.node.clone(),
        voter: is_voter(input, before.member.as_deref()),
        message: Some(message),
        vouches_for_term: None,
        progress: None,
        lag_seconds: None,
        lag_bytes: None,
        blocking_pid: None,
        lock_holder: None,
        ..before
    }
}

fn name_phase(phase: Phase) -> Reason {
    match phase {
        Phase::Waiting => Reason::Waiting,
        Phase::Initializing => Reason::Initializing,
        Phase::Restoring => Reason::Restoring,
        Phase::Cloning => Reason::Cloning,
        Phase::Rewinding => Reason::Rewinding,
        Phase::Starting => Reason::Starting,
        Phase::Primary => Reason::Primary,
        Phase::Promoting => Reason::Promoting,
        Phase::HandingOver => Reason::HandingOver,
        Phase::Replica => Reason::Replica,
        Phase::Sealed => Reason::Sealed,
        Phase::Stopped => Reason::Stopped,
        Phase::Failed => Reason::Failed,
    }
}

fn is_holder(input: &StatusInput<'_>, pod: &ObservedPod) -> bool {
    input.observed.holder_pod().is_some_and(|holder| holder.uid == pod.uid)
}

fn is_voter(input: &StatusInput<'_>, member: Option<&str>) -> bool {
    let voters = input.observed.register().into_iter().flat_map(|register| &register.quorum.voters);
    member.is_some_and(|member| voters.into_iter().any(|voter| voter.member.0 == member))
}

fn render_divergent(tail: &DivergentTail) -> DivergentStatus {
    DivergentStatus {
        timeline: tail.timeline.0,
        from_lsn: tail.from_lsn.to_string(),
        to_lsn: tail.to_lsn.to_string(),
        bytes: i64::try_from(tail.to_lsn.bytes_since(tail.from_lsn)).unwrap_or(i64::MAX),
        kept_at: tail.kept_at.clone(),
        error: tail.error.clone(),
    }
}

fn render_source(source: &SourceReport) -> MemberSource {
    let number = |value: Option<u64>| value.map(|value| i64::try_from(value).unwrap_or(i64::MAX));
    MemberSource {
        source: source.source.to_string(),
        from: source.from.clone(),
        reason: source.reason.clone(),
        differences: source.differences.clone(),
        wal_bytes: number(source.wal_bytes),
        copy_bytes: number(source.copy_bytes),
        took_ms: number(source.took_ms),
    }
}
