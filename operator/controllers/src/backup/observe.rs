//! All reads of one reconcile of a Backup, as data for [`super::decide`]. Unreachable pods and absent objects are data.

use jiff::Timestamp;
use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{Pod, Secret},
};
use kube::{ResourceExt, api::ListParams};
use pgherd_crds::{
    Backup, BackupStatus, PostgresCluster, Reason,
    names::{self, keys},
    v1alpha1::{backup::BackupPhase, conditions::COMPLETED, shared::Condition},
};

use super::{
    build::render_job_name,
    decide::{AttemptFacts, AttemptState, BackupFacts, ClusterFacts, PodFacts, PodRole},
    error::BackupError,
};
use crate::{
    condition::Status,
    context::Context,
    job::{
        BACKUP,
        end::{WorkEnd, observe_end},
        parse_config,
        start::observe_trouble,
    },
    job_api::backup::{
        config::BackupJobConfig,
        outcome::{BackupFailure, BackupOutcome, parse_outcome},
    },
    kubernetes::{owner::is_controlled_by, pins::Pins, watched::Watched},
    postgres_cluster::{
        references::observe_references,
        validate::{ValidatedStore, find_closure, store::find_store},
    },
};

/// What a reconcile sees.
pub struct Observed {
    /// What the decision is made on.
    pub facts: BackupFacts,
    pub cluster: Option<std::sync::Arc<PostgresCluster>>,
    /// Its store, if it has a usable one.
    pub store: Option<ValidatedStore>,
}

pub async fn observe(context: &Context, backup: &Backup, namespace: &str, uid: &str) -> Result<Observed, BackupError> {
    let status = backup.status.clone().unwrap_or_default();
    let phase = status.phase.unwrap_or_default();
    let unfinished = matches!(phase, BackupPhase::Pending | BackupPhase::Running);
    let cluster_name = backup.spec.cluster_ref.name.clone();
    let cluster = context.stores.clusters.get(namespace, &cluster_name);
    let (mut facts, mut in_use) = (None, None);
    if let Some(cluster) = &cluster {
        let mut seen = ClusterFacts {
            deleting: cluster.metadata.deletion_timestamp.is_some(),
            has_store: cluster.spec.backup.is_some(),
            has_system_id: cluster.status.as_ref().is_some_and(|status| status.system_id.is_some()),
            closure: find_closure(cluster, &observe_references(context, cluster)),
            pods: observe_pods(context, namespace, &cluster_name),
            ..ClusterFacts::default()
        };
        let kept = cluster.status.as_ref().and_then(|status| status.upgrade.as_ref()?.kept.as_ref());
        seen.pods.retain(|pod| Some(&pod.name) != kept);
        match find_store(cluster, namespace) {
            Ok(found) => in_use = found,
            Err(invalid) => seen.invalid = Some(invalid.to_string()),
        }
        if (unfinished || backup.metadata.deletion_timestamp.is_some())
            && let Some(found) = &in_use
        {
            seen.missing_secret = observe_missing_secret(context, namespace, found).await?;
        }
        facts = Some(seen);
    }
    let (attempts, foreign_job) =
        if unfinished { observe_attempts(context, backup, namespace, uid).await? } else { (Vec::new(), None) };
    let older_unfinished =
        if unfinished && attempts.is_empty() { observe_older(context, backup, namespace).await? } else { None };
    let facts = BackupFacts {
        phase,
        target: backup.spec.target.unwrap_or_default(),
        cluster_name,
        cluster: facts,
        older_unfinished,
        foreign_job,
        attempts,
    };
    Ok(Observed { facts, cluster, store: in_use })
}

/// When a backup was complete. The one time that says so is by the clock of a node, which may be ahead, the other by the controller's, which
/// may have looked later.
pub(crate) fn find_completed_at(status: &BackupStatus) -> Option<Timestamp> {
    let completed = |condition: &&Condition| condition.type_ == COMPLETED && condition.status == Status::True;
    let announced = status.conditions.iter().find(completed).map(|condition| &condition.last_transition_time);
    status.completed_at.iter().chain(announced).filter_map(|time| time.parse().ok()).min()
}

fn observe_pods(context: &Context, namespace: &str, cluster: &str) -> Vec<PodFacts> {
    let pins = Pins::observe(&context.stores, namespace, cluster);
    context
        .stores
        .pods
        .of_cluster(namespace, cluster)
        .iter()
        .filter(|pod| names::ordinal(cluster, &pod.name_any()).is_some())
        .map(|pod| PodFacts {
            name: pod.name_any(),
            role: match pod.labels().get(keys::ROLE).map(String::as_str) {
                label if pins.selects_as_primary(&pod.name_any(), label) => PodRole::Primary,
                Some(names::ROLE_REPLICA) => PodRole::Replica,
                _ => PodRole::Unknown,
            },
            ready: pod.metadata.deletion_timestamp.is_none() && is_ready(pod),
        })
        .collect()
}

fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.into_iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// A pod whose Secret is missing waits for ever without a word in its status.
async fn observe_missing_secret(
    context: &Context,
    namespace: &str,
    store: &ValidatedStore,
) -> Result<Option<String>, BackupError> {
    // Without a name there is none: the pod has an identity of its own.
    let credentials = Some(&store.credentials_secret).filter(|name| !name.is_empty());
    for name in credentials.into_iter().chain(&store.ca_secret) {
        let found = context
            .client
            .get_metadata::<Secret>(namespace, name)
            .await
            .map_err(|source| BackupError::ReadSecret { name: name.clone(), source })?;
        if found.is_none() {
            return Ok(Some(name.clone()));
        }
    }
    Ok(None)
}

/// The oldest Backup of the same cluster that was made before this one and isn't finished. Read from the API server, so
/// that two Backups made at the same moment agree on who is first.
async fn observe_older(context: &Context, backup: &Backup, namespace: &str) -> Result<Option<String>, BackupError> {
    let all = context
        .client
        .list::<Watched<Backup>>(namespace, &ListParams::default())
        .await
        .map_err(BackupError::ListBackups)?;
    let age = |backup: &Backup| (backup.creation_timestamp().map(|time| time.0), backup.name_any());
    let mine = age(backup);
    // One that can't be read is left alone, and must not be waited for.
    Ok(all
        .iter()
        .filter_map(Watched::whole)
        .filter(|other| other.spec.cluster_ref == backup.spec.cluster_ref && is_unfinished(other) && age(other) < mine)
        .min_by_key(|other| age(other))
        .map(|older| older.name_any()))
}

/// True until a Backup is completed or failed.
#[must_use]
pub fn is_unfinished(backup: &Backup) -> bool {
    let phase = backup.status.as_ref().and_then(|status| status.phase).unwrap_or_default();
    matches!(phase, BackupPhase::Pending | BackupPhase::Running)
}

async fn observe_attempts(
    context: &Context,
    backup: &Backup,
    namespace: &str,
    uid: &str,
) -> Result<(Vec<AttemptFacts>, Option<String>), BackupError> {
    let name = backup.name_any();
    let selector = ListParams::default().labels(&format!("{}={name}", keys::BACKUP));
    let jobs = context.client.list::<Job>(namespace, &selector).await.map_err(BackupError::ListJobs)?;
    let mut attempts = Vec::new();
    for job in &jobs {
        let config: Option<BackupJobConfig> = parse_config(BACKUP, job);
        let Some(config) = config.filter(|_| is_controlled_by(&job.metadata, uid)) else { continue };
        let state = observe_state(context, job).await?;
        attempts.push(AttemptFacts { number: config.attempt, source_pod: config.source.pod, state });
    }
    attempts.sort_by_key(|attempt| attempt.number);
    let next = render_job_name(&name, attempts.last().map_or(1, |last| last.number + 1));
    let foreign = jobs.iter().any(|job| job.name_any() == next && !is_controlled_by(&job.metadata, uid));
    Ok((attempts, foreign.then_some(next)))
}

async fn observe_state(context: &Context, job: &Job) -> Result<AttemptState, BackupError> {
    match observe_end(context, job).await? {
        Some(end) => Ok(conclude_attempt(&end)),
        None => {
            let trouble = observe_trouble(context, job).await;
            Ok(AttemptState::Active { trouble: trouble.map(|trouble| trouble.message) })
        }
    }
}

/// What an attempt came to, from what its process said, or else from what Kubernetes says of it.
pub(super) fn conclude_attempt(end: &WorkEnd) -> AttemptState {
    let (reason, retry) = match (end.message().and_then(parse_outcome), &end.process, &end.job) {
        (Some(BackupOutcome::Completed(summary)), ..) => return AttemptState::Succeeded(summary),
        _ if end.evicted => (Reason::Evicted, true),
        (Some(BackupOutcome::Failed(failure)), ..) => return AttemptState::Failed { failure, at: end.at },
        // Its backup may be in the store.
        _ if end.succeeded() => (Reason::OutcomeLost, true),
        (None, Some(process), _) => {
            (process.reason.as_deref().and_then(Reason::parse).unwrap_or(Reason::JobFailed), true)
        }
        (None, None, job) => (Reason::JobFailed, job.as_ref().is_none_or(|job| job.reason != "DeadlineExceeded")),
    };
    AttemptState::Failed {
        failure: BackupFailure { reason: reason.to_string(), error: end.explain(), retry },
        at: end.at,
    }
}
