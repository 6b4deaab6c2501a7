//! The condition `ReplicasReady`.

use pgherd_crds::{
    Reason,
    v1alpha1::{conditions::REPLICAS_READY, postgres_cluster::MemberStatus},
};

use super::{Draft, StatusInput};

pub(super) fn replicas_ready(input: &StatusInput<'_>, members: &[MemberStatus]) -> Draft {
    let wanted = input.wanted_instances().saturating_sub(1) as usize;
    let (streaming, others): (Vec<_>, Vec<_>) = input.replicas().partition(|pod| input.replica_streams(pod));
    if streaming.len() >= wanted {
        let message = match wanted {
            0 => "no replicas are asked for".to_owned(),
            1 => "1 replica streams from the primary".to_owned(),
            _ => format!("{wanted} replicas stream from the primary"),
        };
        return Draft::new(REPLICAS_READY, "True", Reason::Streaming, message);
    }
    let states: Vec<String> = others
        .iter()
        .filter_map(|pod| members.iter().find(|member| member.pod == pod.name))
        .map(|member| match &member.message {
            Some(message) => format!("{} is {}: {message}", member.pod, member.phase),
            None if member.phase == Reason::Replica => format!("{} does not stream from the primary yet", member.pod),
            None => format!("{} is {}", member.pod, member.phase),
        })
        .collect();
    let message = format!("{} of {wanted} replicas stream from the primary; {}", streaming.len(), states.join("; "));
    Draft::new(REPLICAS_READY, "False", Reason::NotStreaming, message.trim_end_matches("; "))
}
