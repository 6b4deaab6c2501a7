//! Moves the replacement of the CA to its next stage once nothing depends on the present one. [`crate::postgres_cluster::tls::replacement`]
//! has the stages.

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use pgherd_core::agent_api::{Phase, PoolerTarget, paths::SERVER_CA};
use pgherd_crds::{
    Reason,
    names::{self, keys},
    v1alpha1::{
        backup::BackupPhase,
        postgres_cluster::{CaPhase, CaReplacementStatus},
    },
};
use pgherd_protocol::trust::fingerprint;
use serde_json::json;

use super::Secrets;
use crate::{
    kubernetes::agent_client::{AgentAddress, AgentClient},
    postgres_cluster::{
        build::pooler::pooler_app,
        tls::{
            Certificates, POOLER, REPLICATION, SecretData, read_identity,
            replacement::{ReplacementStage, is_confirmed, read_name},
        },
    },
    telemetry::error_chain,
};

/// What the next stage waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wait {
    /// Something that passes, in words.
    For(String),
    Confirmation,
}

impl Wait {
    pub(super) fn for_pods() -> Self {
        Self::For("the pods to load the changed Secret".to_owned())
    }
}

/// The status, and the reason for a replacement that is under way. None if the CA was never replaced.
pub(super) fn describe(ca: &SecretData, wait: Wait) -> Option<(CaReplacementStatus, Option<Reason>)> {
    let name = read_name(ca)?.to_owned();
    let phase = match ReplacementStage::of(ca) {
        None => return Some((CaReplacementStatus { name, phase: CaPhase::Completed, message: None }, None)),
        Some(_) if wait == Wait::Confirmation => CaPhase::AwaitingConfirmation,
        Some(ReplacementStage::Publishing) => CaPhase::Publishing,
        Some(ReplacementStage::Reissuing) => CaPhase::Reissuing,
        Some(ReplacementStage::Withdrawing) => CaPhase::Withdrawing,
    };
    let (reason, what) = match wait {
        Wait::For(what) => (Reason::CaReplacing, what),
        Wait::Confirmation => {
            (Reason::CaAwaitsConfirmation, "you to confirm that the clients have the new ca.crt".to_owned())
        }
    };
    Some((
        CaReplacementStatus { name, phase, message: Some(format!("the replacement of the CA waits for {what}")) },
        Some(reason),
    ))
}

impl Secrets<'_> {
    /// `live` is what the Secrets hold. None if the next stage can begin.
    pub(super) async fn find_wait(&self, stage: ReplacementStage, live: &Certificates) -> Option<Wait> {
        let Self { context, cluster } = *self;
        // The operator itself must have reached the stage too.
        let Some((_, client)) =
            context.agents.known(&cluster.uid).filter(|(identity, _)| *identity == read_identity(&live.ca))
        else {
            return Some(Wait::for_pods());
        };
        let pods = context.stores.pods.of_cluster(&cluster.namespace, &cluster.name);
        let of_pods = join_all(pods.iter().map(|pod| self.ask_pod(&client, pod, &live.tls))).await;
        let of_roles =
            (stage == ReplacementStage::Publishing).then(|| self.find_waiting_role(&read_identity(&live.ca).ca_pem));
        of_pods.into_iter().chain(of_roles).flatten().min().or_else(|| match stage {
            ReplacementStage::Publishing if !is_confirmed(&live.ca, cluster.requests.replace_ca.as_deref()) => {
                Some(Wait::Confirmation)
            }
            ReplacementStage::Publishing | ReplacementStage::Reissuing => self.find_other_user().map(Wait::For),
            ReplacementStage::Withdrawing => None,
        })
    }

    /// Applications get the new CA from the Secrets of their roles.
    fn find_waiting_role(&self, ca: &str) -> Option<Wait> {
        let Self { context, cluster } = *self;
        let object = context.stores.clusters.get(&cluster.namespace, &cluster.name)?;
        let mut namespaces = [&cluster.namespace].into_iter().chain(object.spec.role_namespaces.iter().flatten());
        let has_waiting_object = namespaces.any(|namespace| {
            let watching = context.watching(namespace);
            let of_roles = watching.as_deref().unwrap_or(context);
            of_roles.stores.postgres_roles.of_namespace(namespace).iter().any(|role| {
                (role.cluster_namespace(), &role.spec.cluster_ref.name) == (&cluster.namespace, &cluster.name)
                    && of_roles.roles.awaits_ca(&role.uid().unwrap_or_default(), ca)
            })
        });
        (has_waiting_object || context.roles.awaits_ca(&cluster.uid, ca))
            .then(|| Wait::For("the Secrets of the roles to get the new CA".to_owned()))
    }

    /// A backup or a migration keeps the certificates with which it has begun.
    fn find_other_user(&self) -> Option<String> {
        let (stores, cluster) = (&self.context.stores, self.cluster);
        let backups = stores.backups.of_cluster(&cluster.namespace, &cluster.name);
        let running = backups
            .iter()
            .find(|backup| backup.status.as_ref().is_some_and(|status| status.phase == Some(BackupPhase::Running)));
        running.map(|backup| format!("the Backup {} to end", backup.name_any())).or_else(|| {
            let targets = self.context.migrations.targets(&cluster.namespace, || stores.clusters.all());
            let takes_part = |target: &&String| {
                let migration =
                    stores.clusters.get(&cluster.namespace, target).and_then(|it| it.spec.migration.clone());
                migration.is_some_and(|it| {
                    **target == cluster.name || it.from.cluster_ref.is_some_and(|from| from.name == cluster.name)
                })
            };
            targets.iter().find(takes_part).map(|target| format!("the migration of {target} to end"))
        })
    }

    async fn ask_pod(&self, client: &AgentClient, pod: &Pod, tls: &SecretData) -> Option<Wait> {
        let (cluster, name, status) = (self.cluster, pod.name_any(), pod.status.as_ref()?);
        let is_pooler = PoolerTarget::ALL
            .iter()
            .any(|target| pod.labels().get(keys::NAME).is_some_and(|app| app == pooler_app(*target)));
        // A pod without a node has not mounted the Secret yet.
        let has_secret =
            pod.spec.as_ref()?.node_name.is_some() && !matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"));
        if !has_secret || !(is_pooler || names::ordinal(&cluster.name, &name).is_some()) {
            return None;
        }
        let waits = |what: &str| Some(Wait::For(format!("{name} {what}")));
        let Some(Ok(ip)) = status.pod_ip.as_deref().map(str::parse) else { return waits("to start") };
        let address = AgentAddress::new(&cluster.name, &cluster.namespace, &name, ip);
        if !is_pooler {
            match client.status(&address).await {
                Err(_) => return waits("to answer"),
                Ok(status) if status.is_agent_outdated() => {
                    return waits("to be restarted, because its agent is outdated");
                }
                Ok(status) if matches!(status.phase, Phase::Cloning | Phase::Rewinding) => {
                    return waits("to end its copy");
                }
                Ok(_) => {}
            }
        }
        let [certificate, _] = if is_pooler { POOLER } else { REPLICATION };
        let wanted = fingerprint(tls.get(SERVER_CA)?, tls.get(certificate)?);
        match client.certificates(&address).await {
            Ok(used) if used == wanted => None,
            Ok(_) => {
                self.hasten(pod, &wanted).await;
                waits("to use the changed Secret")
            }
            Err(_) => waits("to answer on port 8443"),
        }
    }

    /// Without this, the kubelet needs up to a minute more.
    async fn hasten(&self, pod: &Pod, fingerprint: &String) {
        if pod.annotations().get(keys::CERTIFICATES) == Some(fingerprint) {
            return;
        }
        let patch = json!({"metadata": {"uid": pod.uid(), "annotations": {keys::CERTIFICATES: fingerprint}}});
        if let Err(error) = self.context.client.merge::<Pod>(&self.cluster.namespace, &pod.name_any(), patch).await {
            tracing::warn!(pod = pod.name_any(), error = error_chain(&error), "a pod gets its certificates later");
        }
    }
}
