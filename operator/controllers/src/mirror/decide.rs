//! When the mirror's Job runs, and what its outcome means for the status. Pure: `now` is an argument.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use pgherd_core::{
    backup::{record::ClusterLocation, retention::RetentionPolicy},
    quantity::parse_spec_duration,
    stored_time::{believe, has_passed},
};
use pgherd_crds::{
    PostgresCluster, Reason,
    v1alpha1::{conditions::ARCHIVING, postgres_cluster::MirrorStatus},
};

use crate::{
    clock::render_seconds,
    job::last_run::Run,
    job_api::mirror::{MirrorJobConfig, MirrorJobOutcome},
    kubernetes::short_hash::hex8,
    lifecycle::{ControllerTask, permit},
    maintenance::decide::{later, parse_time, pause_after},
    postgres_cluster::validate::{
        ValidatedStore,
        store::{find_store, validate_mirror_store},
    },
    retention_rules::parse_retention,
};

const FIELD: &str = "spec.backup.mirror";
const DEFAULT_EVERY: SignedDuration = SignedDuration::from_mins(15);
const ALLOWED_EVERY: std::ops::RangeInclusive<SignedDuration> =
    SignedDuration::from_mins(1)..=SignedDuration::from_hours(24);
/// A run may end this much later than it was due before the mirror counts as behind.
const GRACE: SignedDuration = SignedDuration::from_hours(1);

/// A valid `spec.backup.mirror`, with the first store.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) first: ValidatedStore,
    pub(super) second: ValidatedStore,
    /// The cluster's folder in the first store.
    pub(super) location: ClusterLocation,
    pub(super) policy: Option<RetentionPolicy>,
    every: SignedDuration,
}

impl Settings {
    /// None without a mirror, and until the cluster has a database. An error names the field.
    pub(super) fn of(cluster: &PostgresCluster) -> Result<Option<Self>, String> {
        let Some(mirror) = cluster.spec.backup.as_ref().and_then(|backup| backup.mirror.as_ref()) else {
            return Ok(None);
        };
        let namespace = cluster.namespace().unwrap_or_default();
        let Some(first) = find_store(cluster, &namespace).map_err(|invalid| invalid.to_string())? else {
            return Ok(None);
        };
        let second =
            validate_mirror_store(&mirror.object_store, &first, &namespace).map_err(|invalid| invalid.to_string())?;
        let policy = parse_retention(mirror.retention.as_ref(), &format!("{FIELD}.retention"))?;
        let every = mirror.every.as_deref().map_or(Some(DEFAULT_EVERY), |every| parse_spec_duration(every).ok());
        let every = every.filter(|every| ALLOWED_EVERY.contains(every));
        let every = every.ok_or_else(|| format!("{FIELD}.every must be a whole number with m or h, from 1m to 24h"))?;
        let Some(system_id) = cluster.status.as_ref().and_then(|status| status.system_id.clone()) else {
            return Ok(None);
        };
        let location = ClusterLocation { store: first.config.clone(), cluster: cluster.name_any(), system_id };
        Ok(Some(Self { first, second, location, policy, every }))
    }

    /// Differs for all settings that are worth a run at once.
    pub(super) fn hash(&self) -> String {
        hex8(&format!("{self:?}"))
    }

    fn target(&self) -> ClusterLocation {
        ClusterLocation { store: self.second.config.clone(), ..self.location.clone() }
    }
}

/// What is known, unless that is of another folder.
pub(super) fn begin_status(known: Option<MirrorStatus>, settings: &Settings, now: Timestamp) -> MirrorStatus {
    let (known, destination) = (known.unwrap_or_default(), Some(render_destination(&settings.target())));
    if known.destination == destination {
        return MirrorStatus { deadline: limit_deadline(known.deadline, settings.every, now), ..known };
    }
    let deadline = Some(render_seconds(later(now, settings.every + GRACE)));
    // The last Job has been taken in, wherever it copied to.
    MirrorStatus {
        destination,
        deadline,
        job: known.job,
        last_run_time: known.last_run_time,
        ..MirrorStatus::default()
    }
}

/// A deadline counts from a run that has ended. If that run would lie in the future, it counts from now.
fn limit_deadline(deadline: Option<String>, every: SignedDuration, now: Timestamp) -> Option<String> {
    let latest = later(now, every + GRACE);
    match parse_time(deadline.as_deref()?) {
        Some(known) if believe(known, latest).is_none() => Some(render_seconds(latest)),
        _ => deadline,
    }
}

/// With the endpoint, because two stores often have buckets of the same name.
fn render_destination(target: &ClusterLocation) -> String {
    format!("{} at {}", target.place(), target.store.endpoint)
}

/// The status while no run can start. The window stays true, because nothing changes in the mirror.
pub(super) fn refuse(known: Option<MirrorStatus>, problem: String, now: Timestamp) -> MirrorStatus {
    let known = known.unwrap_or_default();
    let deadline = limit_deadline(known.deadline.clone(), *ALLOWED_EVERY.end(), now)
        .or_else(|| Some(render_seconds(later(now, GRACE))));
    MirrorStatus { error: Some(problem), deadline, ran_for: None, ..known }
}

/// The status while a run's pod works. What kept it from starting is over; the error of a failed run stays until a run succeeds.
pub(super) fn note_running(known: MirrorStatus) -> MirrorStatus {
    let is_of_failed_run = known.ran_for.is_some();
    if is_of_failed_run { known } else { MirrorStatus { error: None, ..known } }
}

/// Whether a run is to start now.
pub(super) fn is_due(cluster: &PostgresCluster, settings: &Settings, status: &MirrorStatus, now: Timestamp) -> bool {
    let Some(of_cluster) = &cluster.status else { return false };
    // What lies under this prefix is another cluster's.
    let is_foreign =
        of_cluster.condition(ARCHIVING).is_some_and(|archiving| archiving.reason == Reason::ArchiveRefused);
    let has_backup = of_cluster.backup.as_ref().is_some_and(|window| window.earliest_backup.is_some());
    let is_paused =
        permit(ControllerTask::Mirror, cluster).is_err() || cluster.metadata.deletion_timestamp.is_some() || is_foreign;
    // A mirror that has a backup goes on with the WAL after it, whatever the first store has lost.
    if is_paused || !(has_backup || status.backups > Some(0)) {
        return false;
    }
    let last = status.last_run_time.as_deref().and_then(parse_time).filter(|_| status.ran_for == Some(settings.hash()));
    let pause = status.failures.map_or(settings.every, |failures| pause_after(failures).min(settings.every));
    last.is_none_or(|last| has_passed(pause, last, now))
}

/// The status after a run that ended `at` this time. A run that failed leaves the window as it was.
pub(super) fn conclude(
    known: MirrorStatus,
    settings: &Settings,
    run: &Run<MirrorJobConfig, MirrorJobOutcome>,
    at: Timestamp,
    outcome: &Result<MirrorJobOutcome, String>,
) -> MirrorStatus {
    let (job, ran_for) = (Some(run.job.clone()), Some(run.config.ran_for.clone()));
    let ended = MirrorStatus { job, ran_for, last_run_time: Some(render_seconds(at)), ..known };
    if ended.destination != Some(render_destination(&run.config.target())) {
        return ended;
    }
    match outcome {
        Ok(MirrorJobOutcome::Completed(summary)) => MirrorStatus {
            earliest_time: summary.earliest_time.clone(),
            latest_time: summary.latest_time.clone(),
            backups: Some(summary.backups),
            gap_count: Some(summary.gaps).filter(|gaps| *gaps > 0),
            deadline: match summary.gaps == 0 && summary.backups > 0 {
                true => Some(render_seconds(later(at, settings.every + GRACE))),
                false => ended.deadline.clone(),
            },
            credentials_expire_at: summary.credentials_expire_at.map(render_seconds),
            failures: None,
            error: None,
            ..ended
        },
        Ok(MirrorJobOutcome::Failed { error }) | Err(error) => MirrorStatus {
            failures: Some(ended.failures.unwrap_or(0).saturating_add(1)),
            error: Some(error.clone()),
            ..ended
        },
    }
}
