//! Takes a pooler on a lost node out of its Service. Kubernetes would send new clients there for most of a minute.
//!
//! The pod is marked as not ready, as Kubernetes does later. That ends no connection, and the kubelet takes the mark back as soon as it
//! can. Another pooler that is ready has to confirm the silence, so the Service never loses its last pod.

use std::collections::BTreeMap;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::{Resource, ResourceExt, api::Patch, runtime::events::EventType};
use pgherd_core::agent_api::Reach;
use pgherd_crds::PostgresCluster;
use serde_json::json;

use super::Asked;
use crate::{
    context::Context,
    kubernetes::agent_client::{AgentCallError, AgentClient},
    telemetry::error_chain,
};

/// The reason of the pod's condition, and of the Event.
const REASON: &str = "PoolerUnreachable";
/// No more poolers are asked about one pod.
const CHECKERS: usize = 3;

/// How far the suspicion of a pod has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Suspicion {
    /// One confirmation could come from a few lost packets.
    ConfirmedOnce,
    /// The pod is not marked again until it has answered. Otherwise a kubelet that can reach it would take the mark back for ever.
    Withdrawn,
}

/// The suspected pods of one Deployment, by their UIDs.
#[derive(Default)]
pub(super) struct SilentPods(BTreeMap<String, Suspicion>);

impl SilentPods {
    pub(super) fn is_confirming(&self) -> bool {
        self.0.values().any(|suspicion| *suspicion == Suspicion::ConfirmedOnce)
    }

    pub(super) async fn withdraw_confirmed(
        &mut self,
        context: &Context,
        cluster: &PostgresCluster,
        client: &AgentClient,
        asked: &[Asked],
    ) {
        let checkers = asked.iter().filter(|it| it.is_ready() && it.answer.is_ok()).take(CHECKERS);
        let silent = asked.iter().filter(|it| matches!(it.answer, Err(AgentCallError::Unreachable { .. })));
        let judge = async |silent: &Asked| {
            let uid = silent.pod.uid()?;
            let before = self.0.get(&uid).copied();
            if before == Some(Suspicion::Withdrawn) || !silent.is_ready() {
                return Some((uid, before.filter(|before| *before == Suspicion::Withdrawn)?));
            }
            let questions = checkers.clone().map(|checker| client.reach(&checker.address, &silent.address.pod));
            let answers: Vec<Reach> = join_all(Vec::from_iter(questions)).await.into_iter().flatten().collect();
            let after = advance(before, &answers)?;
            if after == Suspicion::Withdrawn {
                withdraw(context, cluster, &silent.pod).await;
            }
            Some((uid, after))
        };
        self.0 = join_all(Vec::from_iter(silent.map(judge))).await.into_iter().flatten().collect();
    }
}

/// The next step for a ready pod that the operator can't reach. `answers` are those of the other poolers.
fn advance(before: Option<Suspicion>, answers: &[Reach]) -> Option<Suspicion> {
    let is_confirmed = answers.contains(&Reach::Silent) && !answers.contains(&Reach::Answers);
    is_confirmed.then_some(if before.is_some() { Suspicion::Withdrawn } else { Suspicion::ConfirmedOnce })
}

async fn withdraw(context: &Context, cluster: &PostgresCluster, pod: &Pod) {
    let (name, why) = (pod.name_any(), "neither the operator nor another pooler can reach it");
    let since = context.clock.now().wall.strftime("%FT%TZ").to_string();
    let unready =
        json!({"type": "Ready", "status": "False", "reason": REASON, "message": why, "lastTransitionTime": since});
    let patch = Patch::Strategic(json!({"metadata": {"uid": pod.uid()}, "status": {"conditions": [unready]}}));
    let namespace = pod.namespace().unwrap_or_default();
    let note = match context.client.patch_subresource::<Pod>(&namespace, &name, "status", &patch).await {
        Ok(()) => format!("the pooler {name} gets no new clients, because {why}"),
        Err(error) => format!(
            "the pooler {name} is unreachable, but keeps getting new clients until Kubernetes notices that: {}",
            error_chain(&error)
        ),
    };
    context.recorder.publish(&cluster.object_ref(&()), EventType::Warning, REASON, "Route", &note);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_withdrawn_only_if_another_pooler_twice_confirms_its_silence_and_none_reaches_it() {
        let once = advance(None, &[Reach::Silent, Reach::Unknown]);
        assert_eq!(
            (once, advance(once, &[Reach::Silent])),
            (Some(Suspicion::ConfirmedOnce), Some(Suspicion::Withdrawn))
        );
        for answers in [&[][..], &[Reach::Unknown], &[Reach::Silent, Reach::Answers]] {
            assert_eq!(advance(once, answers), None, "{answers:?}");
        }
    }
}
