//! The condition `ReplicasReady`.

use pgherd_core::{
    agent_api::{InstanceStatus, ReplicaLag},
    message::join_findings,
};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::REPLICAS_READY,
        postgres_cluster::{MemberPhase, MemberStatus},
    },
};

use super::{Draft, StatusInput};
use crate::{
    condition::Status,
    postgres_cluster::{observe::ObservedPod, status::health::find_lag},
};

pub(super) fn replicas_ready(input: &StatusInput<'_>, members: &[MemberStatus]) -> Draft {
    let wanted = input.wanted_instances().saturating_sub(1) as usize;
    let (streaming, others): (Vec<_>, Vec<_>) = input.replicas().partition(|pod| input.replica_streams(pod));
    if streaming.len() >= wanted {
        if let Some(stale) = find_stale(input, &streaming) {
            return stale;
        }
        let message = match wanted {
            0 => "no replicas are asked for".to_owned(),
            1 => "1 replica streams from the primary".to_owned(),
            _ => format!("{wanted} replicas stream from the primary"),
        };
        return Draft::new(REPLICAS_READY, Status::True, Reason::Streaming, message);
    }
    let states: Vec<String> = others
        .iter()
        .filter_map(|pod| members.iter().find(|member| member.pod == pod.name))
        .map(|member| match &member.message {
            Some(message) => format!("{} is {}: {message}", member.pod, member.phase),
            None if member.phase == MemberPhase::Known(Reason::Replica) => {
                format!("{} does not stream from the primary yet", member.pod)
            }
            None => format!("{} is {}", member.pod, member.phase),
        })
        .collect();
    let is_locked_out = others.iter().filter_map(|pod| pod.status()).any(|status| status.health.lockout.is_some());
    let verb = if is_locked_out { "serve reads" } else { "stream from the primary" };
    let message = format!("{} of {wanted} replicas {verb}; {}", streaming.len(), join_findings(states));
    Draft::new(REPLICAS_READY, Status::False, Reason::NotStreaming, message.trim_end_matches("; "))
}

/// Replicas that stream and still serve old data. The message leaves the lag to `status.members`, where it is renewed in steps.
fn find_stale(input: &StatusInput<'_>, streaming: &[&ObservedPod]) -> Option<Draft> {
    let is_stale = |reason: &String| *reason == Reason::ReplayStalled || *reason == Reason::ReplicaBehind;
    // A missed answer changes nothing.
    if let Some(known) = input.published(REPLICAS_READY).filter(|known| is_stale(&known.reason))
        && streaming.iter().any(|pod| pod.status().is_none())
    {
        return Some(Draft::kept(known));
    }
    let lags = streaming.iter().filter_map(|pod| pod.status()).filter_map(|status| Some((status, find_lag(status)?)));
    let mut stale: Vec<_> = lags.filter(|(_, lag)| lag.is_stalled || lag.is_behind || lag.is_withdrawn).collect();
    stale.sort_by_key(|(_, lag)| !lag.is_stalled);
    let reason = if stale.first()?.1.is_stalled { Reason::ReplayStalled } else { Reason::ReplicaBehind };
    let texts: Vec<String> = stale.iter().map(|(status, lag)| describe_stale(input, status, *lag)).collect();
    Some(Draft::new(REPLICAS_READY, Status::False, reason, join_findings(texts)))
}

fn describe_stale(input: &StatusInput<'_>, status: &InstanceStatus, lag: ReplicaLag) -> String {
    let (pod, limit) = (&status.pod, input.cluster.services.max_replica_lag.as_deref());
    let state = match limit {
        _ if lag.is_stalled => "has replayed no WAL for over a minute".to_owned(),
        _ if !lag.is_behind => "catches up after its start".to_owned(),
        Some(limit) => format!("has fallen behind by more than spec.services.maxReplicaLag ({limit})"),
        None => "has fallen behind by more than a minute".to_owned(),
    };
    let effect = if lag.is_withdrawn { "gets no new connections" } else { "serves old data" };
    match &status.health.replay_blocker {
        Some(blocker) => format!("{pod} {state} and {effect}. Its replay stands still: {}", blocker.cause),
        None => format!("{pod} {state} and {effect}"),
    }
}
