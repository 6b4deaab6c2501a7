//! What becomes of a Backup: wait, start an attempt, complete, fail. Pure: everything seen is an argument, `now` too.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::stored_time::has_passed;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        backup::BackupPhase,
        backup_schedule::BackupTarget,
        conditions::{RECOVERY_SKIPPED, SCRIPTS_CURRENT},
    },
};

use crate::{
    job_api::backup::outcome::{BackupFailure, BackupSummary},
    postgres_cluster::validate::Closure,
};

/// A backup is tried this often, each time from another source where there is one.
const MAX_ATTEMPTS: u32 = 3;
/// Some attempts cost nothing, but there is an end to everything.
const MAX_JOBS: u32 = 20;
/// The pause before the second and the third attempt: long enough for a failover.
const RETRY_PAUSES: [SignedDuration; 2] = [SignedDuration::from_secs(10), SignedDuration::from_secs(30)];
/// How soon something that no watch reports is looked at again.
const LOOK_AGAIN: SignedDuration = SignedDuration::from_secs(30);

/// Everything that the decision depends on.
#[derive(Clone, Debug)]
pub struct BackupFacts {
    pub phase: BackupPhase,
    /// Which instance the user wants read.
    pub target: BackupTarget,
    /// The cluster that the Backup names.
    pub cluster_name: String,
    /// The cluster; None when there is none of that name.
    pub cluster: Option<ClusterFacts>,
    /// An older Backup of the cluster that isn't finished.
    pub older_unfinished: Option<String>,
    /// A Job under this Backup's Job name that belongs to somebody else.
    pub foreign_job: Option<String>,
    /// The attempts so far, in their order.
    pub attempts: Vec<AttemptFacts>,
}

/// What is known of the cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterFacts {
    pub deleting: bool,
    /// The spec has an object store.
    pub has_store: bool,
    /// Why the spec can't be used, if so.
    pub invalid: Option<String>,
    /// The name of a Secret that the store needs and that doesn't exist.
    pub missing_secret: Option<String>,
    /// The database system identifier is known.
    pub has_system_id: bool,
    /// Why its data must stay out of the object store.
    pub closure: Option<Closure>,
    /// Without the one that keeps the data from before a major upgrade.
    pub pods: Vec<PodFacts>,
}

impl ClusterFacts {
    /// The pod of the primary, if it is ready.
    #[must_use]
    pub fn primary(&self) -> Option<&str> {
        self.pods.iter().find(|pod| pod.role == PodRole::Primary && pod.ready).map(|pod| pod.name.as_str())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodFacts {
    pub name: String,
    pub role: PodRole,
    /// The Ready condition is true and the pod isn't being deleted.
    pub ready: bool,
}

/// The role label of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodRole {
    Primary,
    Replica,
    /// No label, or another value.
    Unknown,
}

/// One Job.
#[derive(Clone, Debug)]
pub struct AttemptFacts {
    pub number: u32,
    /// The pod that it reads.
    pub source_pod: String,
    pub state: AttemptState,
}

impl AttemptFacts {
    fn failure(&self) -> Option<&BackupFailure> {
        match &self.state {
            AttemptState::Failed { failure, .. } => Some(failure),
            _ => None,
        }
    }
}

/// How an attempt goes.
#[derive(Clone, Debug)]
pub enum AttemptState {
    /// The Job runs; what keeps its pod from starting, if anything does.
    Active {
        /// Such as `ImagePullBackOff: …`.
        trouble: Option<String>,
    },
    Succeeded(Box<BackupSummary>),
    Failed {
        failure: BackupFailure,
        at: Timestamp,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Nothing can be done now.
    Wait(Wait),
    Start {
        attempt: u32,
        /// The pod to read.
        source_pod: String,
    },
    Run {
        /// The pod that it reads.
        source_pod: String,
        /// What keeps the Job's pod from starting.
        trouble: Option<String>,
    },
    /// The Job succeeded and status doesn't say so yet.
    Complete(Box<BackupSummary>),
    Fail(BackupFailure),
    /// Its process said in status that it is complete: the conditions have yet to.
    Announce,
    Idle,
}

/// Why nothing can be done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// One word for the condition.
    pub reason: Reason,
    /// One sentence: what is missing, and what to do about it if it is the user's part.
    pub message: String,
    /// It goes on only when somebody changes something.
    pub stalled: bool,
    /// Look again after this long, if nothing was reported before.
    pub again: SignedDuration,
}

#[must_use]
pub fn decide(facts: &BackupFacts, now: Timestamp) -> Decision {
    match facts.phase {
        BackupPhase::Failed => Decision::Idle,
        BackupPhase::Completed => Decision::Announce,
        BackupPhase::Pending | BackupPhase::Running => match facts.attempts.last() {
            None => decide_start(facts, 1),
            Some(last) => match &last.state {
                AttemptState::Active { trouble } => {
                    Decision::Run { source_pod: last.source_pod.clone(), trouble: trouble.clone() }
                }
                AttemptState::Succeeded(summary) => Decision::Complete(summary.clone()),
                AttemptState::Failed { failure, at } => decide_retry(facts, last.number, failure, *at, now),
            },
        },
    }
}

/// Attempts that failed for a reason of their own.
#[must_use]
pub fn count_failures(attempts: &[AttemptFacts]) -> u32 {
    let free = attempts.iter().filter_map(AttemptFacts::failure).filter(|failure| is_free(failure)).count();
    attempts.last().map_or(0, |last| last.number.saturating_sub(u32::try_from(free).unwrap_or(u32::MAX)))
}

fn is_free(failure: &BackupFailure) -> bool {
    failure.reason == Reason::Evicted || failure.reason == Reason::SourceBehind
}

fn decide_retry(facts: &BackupFacts, number: u32, failure: &BackupFailure, at: Timestamp, now: Timestamp) -> Decision {
    if !failure.retry {
        return Decision::Fail(failure.clone());
    }
    let failures = count_failures(&facts.attempts);
    if failures >= MAX_ATTEMPTS || number >= MAX_JOBS {
        let error = format!("{number} attempts failed, the last one with: {}", failure.error);
        return Decision::Fail(BackupFailure { error, ..failure.clone() });
    }
    let pause = RETRY_PAUSES.get(number.saturating_sub(1) as usize).copied().unwrap_or(LOOK_AGAIN);
    let left = pause - now.duration_since(at);
    if !has_passed(pause, at, now) {
        let message = if is_free(failure) {
            format!("{}; the backup starts again", failure.error)
        } else {
            format!("attempt {failures} of {MAX_ATTEMPTS} failed: {}", failure.error)
        };
        return Decision::Wait(Wait { reason: Reason::Retrying, message, stalled: false, again: left });
    }
    decide_start(facts, number + 1)
}

fn decide_start(facts: &BackupFacts, attempt: u32) -> Decision {
    if let Some(job) = &facts.foreign_job {
        let message = format!(
            "the Job {job} of another object has the name that this Backup needs; delete it if it does not go away"
        );
        return wait(Reason::JobNameTaken, message, false);
    }
    let name = &facts.cluster_name;
    let Some(cluster) = &facts.cluster else {
        let message = format!("there is no PostgresCluster {name} (spec.clusterRef.name) in this namespace");
        return wait(Reason::ClusterNotFound, message, true);
    };
    if cluster.deleting {
        return wait(Reason::ClusterDeleted, format!("the PostgresCluster {name} is being deleted"), true);
    }
    if !cluster.has_store {
        let message =
            format!("the PostgresCluster {name} has no spec.backup.objectStore: add it to say where backups go");
        return wait(Reason::NoObjectStore, message, true);
    }
    if let Some(why) = &cluster.invalid {
        return wait(
            Reason::ClusterInvalid,
            format!("the spec of the PostgresCluster {name} cannot be used: {why}"),
            true,
        );
    }
    if let Some(secret) = &cluster.missing_secret {
        let message =
            format!("there is no Secret {secret}, which spec.backup.objectStore of the PostgresCluster {name} names");
        return wait(Reason::SecretNotFound, message, true);
    }
    if let Some(older) = &facts.older_unfinished {
        return wait(
            Reason::WaitingForBackup,
            format!("the older Backup {older} of the same cluster is not finished"),
            false,
        );
    }
    if cluster.primary().is_none() || !cluster.has_system_id {
        return wait(Reason::NoPrimary, format!("the PostgresCluster {name} has no ready primary yet"), false);
    }
    if let Some(closure) = cluster.closure {
        let (reason, lacks, condition) = match closure {
            Closure::OtherData => (Reason::RecoverySkipped, "recovered", RECOVERY_SKIPPED),
            Closure::Unmasked => (Reason::CopyNotMasked, "masked", SCRIPTS_CURRENT),
        };
        let message = format!(
            "the data of the PostgresCluster {name} is not proven to be {lacks}: see its condition {condition}"
        );
        return wait(reason, message, true);
    }
    match decide_source(&cluster.pods, facts.target, &facts.attempts) {
        Some(source_pod) => Decision::Start { attempt, source_pod },
        None => wait(Reason::NoSource, format!("no instance of the PostgresCluster {name} is ready to be read"), false),
    }
}

fn wait(reason: Reason, message: String, stalled: bool) -> Decision {
    let again = if stalled { LOOK_AGAIN } else { SignedDuration::from_secs(5) };
    Decision::Wait(Wait { reason, message, stalled, again })
}

/// The pod to read: with `PreferReplica` a ready replica, else the primary; one that no attempt has read comes first.
/// Ties go by name. Once a replica was behind, the others may be too.
#[must_use]
pub fn decide_source(pods: &[PodFacts], target: BackupTarget, attempts: &[AttemptFacts]) -> Option<String> {
    let was_behind =
        attempts.iter().filter_map(AttemptFacts::failure).any(|failure| failure.reason == Reason::SourceBehind);
    let target = if was_behind { BackupTarget::Primary } else { target };
    let tried = |pod: &PodFacts| attempts.iter().filter(|attempt| attempt.source_pod == pod.name).count();
    pods.iter()
        .filter(|pod| pod.ready)
        .filter(|pod| match target {
            BackupTarget::Primary => pod.role == PodRole::Primary,
            BackupTarget::PreferReplica => pod.role != PodRole::Unknown,
        })
        .min_by_key(|pod| (tried(pod), pod.role == PodRole::Primary, pod.name.clone()))
        .map(|pod| pod.name.clone())
}
