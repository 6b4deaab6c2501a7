//! A restore in place or a major upgrade: asks an instance whether it can be done, and makes the Backup that follows it.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PostParams};
use pgherd_core::agent_api::{RestoreAnswer, UpgradeAnswer};
use pgherd_crds::{
    Backup, BackupSpec,
    names::{self, keys},
    v1alpha1::shared::LocalReference,
};
use serde_json::json;

use super::{AT_ONCE_MS, ExecuteError, Execution};
use crate::{
    kubernetes::agent_client::AgentCallError,
    postgres_cluster::{
        build::stateful_set::containers::{build_etc_copier, build_upgrade_helper},
        decide::changes::{Answered, ChangesMemory, Check, Question, judge_room},
        observe::ObservedPod,
    },
    telemetry::error_chain,
};

/// Kubernetes neither restarts nor removes the container of an upgrade, so a pod gets only so many of one image.
const MAX_HELPERS: usize = 5;
const RESTART: &str = "annotate the PostgresCluster with pgherd.dev/restart=now";

impl Execution<'_> {
    /// Asks, and remembers the answer once there is one.
    pub(super) async fn check(&mut self, check: &Check, memory: &mut ChangesMemory) {
        let Some(pod) = self.observed.pod(&check.pod) else { return };
        let Some(address) = pod.address(self.cluster) else { return };
        match &check.question {
            Question::Restore(request) => {
                let reply = self.agents.check_restore(&address, &request.question).await;
                let answer = read_reply(pod, reply);
                let capacity = self.observed.capacities.get(&pod.name).copied();
                let answer = answer.map(|answer| judge_room(self.cluster, capacity, answer));
                memory.restore = match answer.filter(|answer| *answer != RestoreAnswer::Checking) {
                    // It is shown, and asked for again in the next regular reconcile.
                    Some(answer @ RestoreAnswer::Searching { .. }) => Some(Answered {
                        question: request.clone(),
                        answer,
                        at_ms: self.context.clock.now().monotonic_ms,
                    }),
                    answer => self.remember(request.clone(), answer),
                };
            }
            Question::Upgrade { question, image } => {
                let answer = if pod.helper_images.contains(image) {
                    let reply = self.agents.check_upgrade(&address, question).await;
                    read_reply(pod, reply).filter(|answer| *answer != UpgradeAnswer::Checking)
                } else {
                    self.provide_helper(pod, image).await.err().map(UpgradeAnswer::Refused)
                };
                // What another pod said is of no use: this one needs a container of its own.
                memory.upgrade = self.remember((pod.uid.clone(), question.clone()), answer);
            }
        }
    }

    fn remember<Q, A>(&mut self, question: Q, answer: Option<A>) -> Option<Answered<Q, A>> {
        let answer = answer?;
        self.done.requeue_after_ms = AT_ONCE_MS;
        Some(Answered { question, answer, at_ms: self.context.clock.now().monotonic_ms })
    }

    /// Puts a container of the next version beside the primary, or says why that can't be done.
    async fn provide_helper(&self, pod: &ObservedPod, image: &str) -> Result<(), String> {
        let name = &pod.name;
        match self.add_helper(name, &pod.uid, image).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(format!(
                "the container of {image} in {name} has ended {MAX_HELPERS} times, and the pod's status says why. To try again, {RESTART}"
            )),
            Err(error) => Err(format!("{name} can't get a container of {image}: {}", error_chain(&error))),
        }
    }

    /// Such a container needs no restart, and goes with the pod. False if too many have ended.
    async fn add_helper(&self, pod: &str, uid: &str, image: &str) -> kube::Result<bool> {
        let mut helper = build_upgrade_helper(self.cluster, image);
        let (client, namespace) = (&self.context.client, &self.cluster.namespace);
        let live = client.get::<Pod>(namespace, pod).await?;
        let statuses = live.and_then(|live| live.status?.ephemeral_container_statuses);
        let own = statuses.iter().flatten().filter(|status| status.name.starts_with(&helper.name));
        match own.filter_map(|status| status.state.as_ref()?.terminated.as_ref()).count() {
            0 => {}
            MAX_HELPERS.. => return Ok(false),
            ended => helper.name = format!("{}-{ended}", helper.name),
        }
        let containers = [build_etc_copier(&helper), helper];
        let patch = Patch::Strategic(json!({"metadata": {"uid": uid}, "spec": {"ephemeralContainers": containers}}));
        client.patch_subresource::<Pod>(namespace, pod, "ephemeralcontainers", &patch).await.map(|()| true)
    }

    /// One that is there was made by an earlier reconcile.
    pub(super) async fn back_up(&mut self, name: &str) -> Result<(), ExecuteError> {
        let backup = build_backup(name, &self.cluster.name, &self.cluster.namespace);
        match self.context.client.create(&backup, &PostParams::default()).await {
            Err(kube::Error::Api(status)) if status.is_already_exists() => {}
            outcome => {
                outcome.map_err(|source| ExecuteError::Backup { name: name.to_owned(), source: Box::new(source) })?;
            }
        }
        self.done.restore_backup = Some(name.to_owned());
        Ok(())
    }
}

/// None where the question did not arrive: the next reconcile asks again.
fn read_reply<A>(pod: &ObservedPod, reply: Result<A, AgentCallError>) -> Option<A> {
    let warn = |error: &AgentCallError| {
        tracing::warn!(pod = pod.name, error = error_chain(error), "failed to ask about a restore or an upgrade");
    };
    reply.inspect_err(warn).ok()
}

/// It has no owner: a backup outlives its cluster.
fn build_backup(name: &str, cluster: &str, namespace: &str) -> Backup {
    let spec = BackupSpec {
        cluster_ref: LocalReference { name: cluster.to_owned() },
        target: None,
        incremental: None,
        method: None,
        deletion_policy: None,
        wal_retention: None,
    };
    let mut backup = Backup::new(name, spec);
    backup.metadata.namespace = Some(namespace.to_owned());
    backup.metadata.labels = Some(
        [(keys::MANAGED_BY, names::MANAGER), (keys::CLUSTER, cluster)]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
    );
    backup
}
