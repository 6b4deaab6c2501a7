//! pgherd's Jobs as a user sees them: their kinds, how they ended, and the eviction of their pods.

use jiff::Timestamp;
use k8s_openapi::api::{batch::v1::Job, core::v1::Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{EvictParams, ListParams},
};
use pgherd_crds::names::{self, keys};

use crate::{
    Result,
    cluster::TIMEOUT,
    wait::{Polled, until},
};

/// What a Job does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobKind {
    /// It makes a backup.
    Backup,
    /// It deletes old backups.
    Retention,
    /// It restores a backup as a test.
    TestRestore,
    /// It dumps a backup.
    Dump,
    /// It copies to the second store.
    Mirror,
    /// It deletes the data of one Backup.
    Deletion,
}

impl JobKind {
    /// All kinds.
    pub const ALL: [Self; 6] =
        [Self::Backup, Self::Retention, Self::TestRestore, Self::Dump, Self::Mirror, Self::Deletion];

    fn label(self) -> &'static str {
        match self {
            Self::Backup => names::BACKUP_APP,
            Self::Retention => "pgherd-retention",
            Self::TestRestore => "pgherd-verification",
            Self::Dump => "pgherd-dump",
            Self::Mirror => "pgherd-mirror",
            Self::Deletion => "pgherd-deletion",
        }
    }
}

/// How a Job stands, with the time of its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    /// It has not ended.
    Active,
    /// Its pod ended well.
    Succeeded(Timestamp),
    /// Its pod failed or was evicted.
    Failed(Timestamp),
}

/// One Job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobRun {
    /// The Job's name.
    pub name: String,
    /// What it does.
    pub kind: JobKind,
    /// When it was created.
    pub created: Timestamp,
    /// How it stands.
    pub state: JobState,
}

impl JobRun {
    /// None while it is active.
    #[must_use]
    pub fn ended(&self) -> Option<Timestamp> {
        match self.state {
            JobState::Active => None,
            JobState::Succeeded(at) | JobState::Failed(at) => Some(at),
        }
    }

    /// Whether it has ended with a failure.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        matches!(self.state, JobState::Failed(_))
    }
}

/// pgherd's Jobs in a namespace, the oldest first.
///
/// # Errors
/// The API server did not answer, or a Job is of a kind that this module does not know.
pub async fn observe(client: &Client, namespace: &str) -> Result<Vec<JobRun>> {
    let own = ListParams::default().labels(&format!("{}={}", keys::MANAGED_BY, names::MANAGER));
    let jobs = Api::<Job>::namespaced(client.clone(), namespace).list(&own).await?;
    let mut runs = jobs.iter().map(parse_job).collect::<Result<Vec<_>>>()?;
    runs.sort_by_key(|run| run.created);
    Ok(runs)
}

fn parse_job(job: &Job) -> Result<JobRun> {
    let (name, label) = (job.name_any(), job.labels().get(keys::NAME).map(String::as_str));
    let kind = JobKind::ALL.into_iter().find(|kind| Some(kind.label()) == label);
    let kind = kind.ok_or_else(|| format!("the Job {name} has the unknown kind {label:?}"))?;
    let created = job.creation_timestamp().ok_or_else(|| format!("the Job {name} has no creation time"))?.0;
    let since = |type_: &str| {
        let conditions = job.status.as_ref()?.conditions.as_ref()?;
        let found = conditions.iter().find(|condition| condition.type_ == type_ && condition.status == "True")?;
        Some(found.last_transition_time.as_ref()?.0)
    };
    let ended = since("Complete").map(JobState::Succeeded).or(since("Failed").map(JobState::Failed));
    Ok(JobRun { name, kind, created, state: ended.unwrap_or(JobState::Active) })
}

/// Waits for the pod of a Job of this kind in a phase such as `Pending` or `Running`, and evicts it as a drain does. Returns the Job's name.
///
/// # Errors
/// No such pod came in time.
pub async fn evict_next(client: &Client, namespace: &str, kind: JobKind, phase: &str) -> Result<String> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let wanted = ListParams::default().labels(&format!("{}={}", keys::NAME, kind.label()));
    let wanted = wanted.fields(&format!("status.phase={phase}"));
    until(&format!("a {phase} pod of a {kind:?} Job"), TIMEOUT * 2, async || {
        let found = pods.list(&wanted).await?.into_iter().find(|pod| pod.metadata.deletion_timestamp.is_none());
        let Some(pod) = found else { return Ok(Polled::NotYet("there is none".to_owned())) };
        let job = pod.owner_references().first().ok_or("the pod has no owner")?.name.clone();
        pods.evict(&pod.name_any(), &EvictParams::default()).await?;
        Ok(Polled::Done(job))
    })
    .await
}
