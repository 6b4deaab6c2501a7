//! Starts an attempt at a backup: its account, then its Job.

use jiff::SignedDuration;
use k8s_openapi::api::batch::v1::Job;
use kube::{
    ResourceExt,
    runtime::{controller::Action, events::EventType},
};
use pgherd_core::{backup::chain::DEFAULT_MAX_CHAIN, quantity::parse_rate};
use pgherd_crds::{
    BackupSpec, PostgresCluster, Reason,
    v1alpha1::backup::{BackupMethod, WalRetention},
};

use super::{
    apply::apply_account,
    build::{Account, AttemptJob, build_account, build_attempt_job},
    decide::{ClusterFacts, Wait, count_failures},
    error::BackupError,
    identity::observe_wrong_identity,
    observe::Observed,
    reconcile_state::{BackupReconcile, WATCH_JOB, WATCH_START},
    status::{Report, is_good},
};
use crate::{
    job::create::create_job,
    job_api::backup::config::{CompressionConfig, IncrementalConfig},
    kubernetes::{apply::ApplyError, owner::controller_reference},
    retention_rules::find_maker,
    telemetry::error_chain,
};

/// After Kubernetes refused the account or the Job.
const TRY_AGAIN: SignedDuration = SignedDuration::from_secs(15);

impl BackupReconcile<'_> {
    /// What the Job is told of an incremental backup, if one is wanted: nothing is to be built on a backup that turned out bad.
    fn find_incremental(&self) -> Option<IncrementalConfig> {
        let wanted = self.backup.spec.incremental.as_ref()?;
        let backups = self.context.stores.backups.of_cluster(&self.namespace, &self.backup.spec.cluster_ref.name);
        let bad = backups.iter().filter_map(|other| {
            let status = other.status.as_ref().filter(|status| status.restorable == Some(false) && !is_good(status))?;
            status.id.clone()
        });
        Some(IncrementalConfig { max_chain: wanted.max_chain.unwrap_or(DEFAULT_MAX_CHAIN), damaged: bad.collect() })
    }

    /// Starts an attempt that reads this pod.
    pub(super) async fn start(
        &self,
        observed: &Observed,
        attempt: u32,
        source_pod: &str,
    ) -> Result<Action, BackupError> {
        let (Some(cluster), Some(store)) = (&observed.cluster, &observed.store) else {
            return Ok(Action::requeue(WATCH_JOB));
        };
        let cluster_owner = controller_reference(&**cluster).ok_or(BackupError::Incomplete("cluster"))?;
        let local = decide_local(cluster, &self.backup.spec, count_failures(&observed.facts.attempts));
        let job = build_attempt_job(&AttemptJob {
            owner: controller_reference(self.backup).ok_or(BackupError::Incomplete("name"))?,
            made_by: find_maker(self.backup),
            keeps_all_wal: self.backup.spec.wal_retention == Some(WalRetention::All),
            attempt,
            source_pod,
            primary: observed.facts.cluster.as_ref().and_then(ClusterFacts::primary),
            cluster,
            store,
            compression: find_compression(cluster),
            max_rate: find_max_rate(cluster),
            incremental: self.find_incremental(),
            local,
            by_hand_reason: observe_wrong_identity(self.context, &self.namespace, store).await?,
            image: &self.context.settings.image,
        })?;
        let account = build_account(&cluster.name_any(), &self.namespace, &cluster_owner).fitted_to(&cluster.spec);
        if let Err((reason, message)) = self.create(&cluster_owner.uid, &account, &job).await {
            return self.wait(&Wait { reason, message, stalled: true, again: TRY_AGAIN }).await;
        }
        self.publish(&Report::Running { source_pod, trouble: None }).await?;
        let source = match local {
            true => format!("has the agent of {source_pod} read its files"),
            false => format!("reads {source_pod}"),
        };
        let note = format!("attempt {attempt} {source} and writes to {}", store.config.url("").trim_end_matches('/'));
        self.event_of(&format!("Attempt{attempt}"), EventType::Normal, "BackupStarted", &note).await;
        Ok(Action::requeue(WATCH_START))
    }

    /// The error is for the Backup's conditions.
    async fn create(&self, cluster_uid: &str, account: &Account, job: &Job) -> Result<(), (Reason, String)> {
        apply_account(self.context, cluster_uid, account).await.map_err(|error| match error {
            ApplyError::Foreign { .. } => (Reason::ForeignObject, error.to_string()),
            _ => (Reason::ApplyFailed, error_chain(&error)),
        })?;
        if create_job(self.context, job).await.map_err(|error| (Reason::ApplyFailed, error_chain(&error)))? {
            return Ok(());
        }
        let message = format!(
            "a Job {} exists that does not belong to this Backup; delete it, or make a Backup with another name",
            job.name_any()
        );
        Err((Reason::JobNameTaken, message))
    }
}

/// What the Job is told of its level of compression.
fn find_compression(cluster: &PostgresCluster) -> Option<CompressionConfig> {
    let compression = cluster.spec.backup.as_ref()?.compression?;
    Some(CompressionConfig { min_level: compression.min_level, max_level: compression.max_level })
}

/// Kilobytes per second. What is no rate was refused with the rest of the spec.
fn find_max_rate(cluster: &PostgresCluster) -> Option<u32> {
    parse_rate(cluster.spec.backup.as_ref()?.max_rate.as_deref()?).ok()
}

/// Whether the agent beside the instance reads its files. An incremental backup is the server's to make; and what did not come to a
/// good end this way, for whatever reason, goes the other way.
pub(super) fn decide_local(cluster: &PostgresCluster, backup: &BackupSpec, failures: u32) -> bool {
    let of_cluster = || cluster.spec.backup.as_ref().and_then(|backup| backup.method);
    let method = backup.method.or_else(of_cluster).unwrap_or_default();
    method == BackupMethod::Local && backup.incremental.is_none() && failures == 0
}
