//! Keeps complete Backups true to the store: asks the primary's agent for its verdicts and publishes them.

use std::{sync::Arc, time::Duration};

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    Resource, ResourceExt,
    runtime::{controller::Action, events::EventType},
};
use pgherd_core::{
    agent_api::{BackupCheck, BackupVerdict},
    stored_time::has_passed,
};
use pgherd_crds::{
    Backup, BackupStatus, Reason, names,
    v1alpha1::{
        backup::{BackupPhase, WalRetention},
        conditions::{COMPLETED, READY},
    },
};

use super::{
    error::BackupError,
    observe::find_completed_at,
    reconcile_state::BackupReconcile,
    status::apply_status,
    verdict::{build_judged, find_verdict, has_reason, is_open},
};
use crate::{
    condition::Status,
    context::Context,
    kubernetes::agent_client::{AgentAddress, AgentClient, OperatorIdentity},
    postgres_cluster::tls,
    telemetry::error_chain,
};

/// How long the archive may take to receive the WAL behind a new backup.
const ARCHIVE_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
/// How often the primary is asked meanwhile.
const ASK_SOON: Duration = Duration::from_secs(15);
/// How often it is asked later, once for all Backups of its cluster. It answers from memory.
const ASK_EVERY: Duration = Duration::from_secs(60);

/// It is complete, and its conditions have said so.
pub(super) fn is_announced(backup: &Backup) -> bool {
    backup.status.as_ref().filter(|status| status.phase == Some(BackupPhase::Completed)).is_some_and(|status| {
        status.pitr_ready.is_some()
            || status
                .conditions
                .iter()
                .any(|condition| condition.type_ == COMPLETED && condition.status == Status::True)
    })
}

impl BackupReconcile<'_> {
    /// The reconcile of a complete Backup.
    pub(super) async fn judge(&self) -> Result<Action, BackupError> {
        let Some(status) = self.backup.status.as_ref().filter(|status| is_open(status)) else {
            return Ok(Action::await_change());
        };
        let cluster = &self.backup.spec.cluster_ref.name;
        let key = format!("{}/{cluster}", self.namespace);
        let is_new = status.pitr_ready.is_none();
        if !is_new
            && self.context.archive_scan_times.age(&key, self.now).is_some_and(|age| age.unsigned_abs() < ASK_EVERY)
        {
            return Ok(Action::requeue(ASK_EVERY));
        }
        self.context.archive_scan_times.note(&key, self.now);
        let cached = self.context.stores.backups.of_cluster(&self.namespace, cluster);
        let others = cached.iter().map(|other| &**other).filter(|other| other.uid() != self.backup.uid());
        let all: Vec<&Backup> = others.chain([self.backup]).filter(|backup| is_announced(backup)).collect();
        if is_new {
            let verdict = self.ask_first(status, &all).await;
            let may_wait = find_completed_at(status).is_some_and(|at| !has_passed(ARCHIVE_TIMEOUT, at, self.now.wall));
            self.publish_verdict(self.backup, &verdict, may_wait, false).await?;
            return Ok(Action::requeue(ASK_SOON));
        }
        match self.ask_again(&all).await {
            Ok(check) => self.publish_all(&all, &check).await?,
            // The cluster's status tells of a primary or a store that is away.
            Err(why) => tracing::debug!(cluster = key, why, "the backups could not be checked"),
        }
        Ok(Action::requeue(ASK_EVERY))
    }

    /// An idle database would keep the backup's last WAL in an open segment, so the primary archives up to now first.
    async fn ask_first(&self, status: &BackupStatus, all: &[&Backup]) -> Result<BackupVerdict, String> {
        let (client, primary) = self.find_primary().await?;
        client.archive_barrier(&primary).await.map_err(|error| error_chain(&error))?;
        let check = client.check_backups(&primary, &list_ids(all)).await.map_err(|error| error_chain(&error))?;
        find_verdict(&check, status)
    }

    async fn ask_again(&self, all: &[&Backup]) -> Result<BackupCheck, String> {
        let (client, primary) = self.find_primary().await?;
        client.check_backups(&primary, &list_ids(all)).await.map_err(|error| error_chain(&error))
    }

    async fn publish_all(&self, all: &[&Backup], check: &BackupCheck) -> Result<(), BackupError> {
        for backup in all {
            let status = backup.status.as_ref().filter(|status| is_open(status) && status.pitr_ready.is_some());
            if let Some(status) = status.filter(|_| backup.metadata.deletion_timestamp.is_none()) {
                let is_released = status.id.as_ref().is_some_and(|id| check.own_wal_only.contains(id));
                self.publish_verdict(backup, &find_verdict(check, status), false, is_released).await?;
            }
        }
        Ok(())
    }

    /// `is_released` says that retention deletes the WAL after this backup on purpose.
    async fn publish_verdict(
        &self,
        backup: &Backup,
        verdict: &Result<BackupVerdict, String>,
        may_wait: bool,
        is_released: bool,
    ) -> Result<(), BackupError> {
        let old = BackupStatus {
            observed_generation: backup.metadata.generation,
            ..backup.status.clone().unwrap_or_default()
        };
        let new = build_judged(&old, verdict, may_wait, self.now.wall);
        if !apply_status(self.context, backup, &new).await? {
            return Ok(());
        }
        let reason = match verdict {
            Ok(BackupVerdict::Gone(_)) => Reason::BackupGone,
            Ok(BackupVerdict::OffHistory) => return Ok(()),
            Ok(BackupVerdict::WalMissing { .. })
                if is_released || backup.spec.wal_retention == Some(WalRetention::Own) =>
            {
                return Ok(());
            }
            _ if new.pitr_ready == Some(false) && old.pitr_ready != Some(false) => Reason::WalNotArchived,
            _ => return Ok(()),
        };
        let note = new.conditions.iter().find(|condition| condition.type_ == READY).map_or("", |ready| &ready.message);
        self.context.recorder.publish(&backup.object_ref(&()), EventType::Warning, reason.as_str(), "Backup", note);
        Ok(())
    }

    async fn find_primary(&self) -> Result<(Arc<AgentClient>, AgentAddress), String> {
        let (context, namespace, name) = (self.context, &self.namespace, &self.backup.spec.cluster_ref.name);
        let Some(cluster) = context.stores.clusters.get(namespace, name) else {
            context.archive_scan_times.forget(&format!("{namespace}/{name}"));
            return Err("the cluster is gone".to_owned());
        };
        let primary = cluster.status.as_ref().and_then(|status| status.primary.as_deref()).unwrap_or_default();
        let pod = context.stores.pods.get(namespace, primary);
        let ip = pod.and_then(|pod| find_ip(&pod)).ok_or("the cluster has no primary")?;
        let identity = read_identity(context, namespace, name).await?;
        let client =
            context.agents.of(&cluster.uid().unwrap_or_default(), &identity).map_err(|error| error_chain(&error))?;
        Ok((client, AgentAddress::new(name, namespace, primary, ip)))
    }
}

/// Of the backups that should have data.
fn list_ids<'a>(backups: &[&'a Backup]) -> Vec<&'a str> {
    let statuses = backups.iter().filter_map(|backup| backup.status.as_ref());
    statuses.filter(|status| !has_reason(status, Reason::Pruned)).filter_map(|status| status.id.as_deref()).collect()
}

fn find_ip(pod: &Pod) -> Option<std::net::IpAddr> {
    pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()
}

/// The operator's identity for the cluster's agents, from the Secret with the cluster's CA.
async fn read_identity(context: &Context, namespace: &str, cluster: &str) -> Result<OperatorIdentity, String> {
    let name = names::ca_secret(cluster);
    let secret = context
        .client
        .get::<Secret>(namespace, &name)
        .await
        .map_err(|error| format!("the Secret {name} cannot be read: {}", error_chain(&error)))?
        .ok_or_else(|| format!("there is no Secret {name}"))?;
    let ca = secret.data.unwrap_or_default().into_iter().map(|(key, value)| (key, value.0)).collect();
    Ok(tls::read_identity(&ca))
}
