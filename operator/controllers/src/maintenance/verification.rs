//! Checks whether the newest backup is good: by a test restore, or for the automatic schedule by reading it back. Pure: `now` is an
//! argument. The checking is the Job's.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use pgherd_core::{
    backup::record::BackupLocation,
    quantity::{parse_bytes, parse_spec_duration},
};
use pgherd_crds::{
    Backup, BackupSchedule, Reason,
    names::keys,
    v1alpha1::{conditions::VERIFIED, verification::VerificationStatus},
};
use serde::Serialize;

use super::{
    ScheduleReconcile, StoreTarget,
    attempts::{Retry, judge_run},
    backups::Finding,
    decide::{Conclusion, LastRun, Task, later, parse_reason, parse_time, pause_after},
    store_target::is_of_schedule,
    verification_job::{DATA, SOCKETS, build_verification_job},
};
use crate::{
    backup::observe::find_completed_at,
    clock::render_seconds,
    condition::Draft,
    job::{
        JobKind, READ_BACK, VERIFICATION, build::NewJob, create::JobError, last_run::Run, store_job::build_reading_job,
    },
    job_api::verification::{config::VerifyJobConfig, outcome::VerifyJobOutcome},
    lifecycle::ControllerTask,
    retention_rules::is_automatic,
};

/// The parameter that replaying may depend on.
const PRELOAD: &str = "shared_preload_libraries";
/// How often the automatic schedule reads a backup back, unless it has `spec.verify`.
const READ_BACK_EVERY: SignedDuration = SignedDuration::from_hours(7 * 24);
/// Its first check waits for a backup that is younger than this. Otherwise all clusters would begin with the operator's upgrade.
const FRESH: SignedDuration = SignedDuration::from_hours(1);

/// The verification of one schedule.
#[derive(Clone, Debug)]
pub struct VerificationTask {
    pub every: SignedDuration,
    /// Name of the newest restorable Backup of the cluster of which it is known whether its WAL is archived.
    pub newest: Option<String>,
    /// Name of the newest one that was found not to come back.
    pub condemned: Option<String>,
    /// The newest restorable one is known to be newer than the one that was verified last.
    pub is_newer: bool,
    pub published: VerificationStatus,
    pub retry: Retry,
}

impl VerificationTask {
    /// None where nothing is to be verified; else what is wrong with the setting.
    pub fn of(schedule: &BackupSchedule, target: Option<&StoreTarget>, now: Timestamp) -> Result<Option<Self>, String> {
        let published = schedule.status.as_ref().and_then(|status| status.verification.clone()).unwrap_or_default();
        let condemned = target.and_then(StoreTarget::newest_condemned);
        let (every, newest, condemned) = match &schedule.spec.verify {
            Some(verify) => {
                let every = parse_every("spec.verify.every", &verify.every)?;
                (every, target.and_then(StoreTarget::newest_to_verify), condemned)
            }
            None if is_automatic(schedule) => {
                let name = schedule.name_any();
                let is_fresh = |at: Timestamp| now.duration_since(at) < FRESH;
                let may_begin = |backup: &&Backup| {
                    published.last_run_time.is_some()
                        || backup.status.as_ref().and_then(find_completed_at).is_some_and(is_fresh)
                };
                let newest = target.and_then(|target| target.newest_to_read_back(&name)).filter(may_begin);
                (READ_BACK_EVERY, newest, condemned.filter(|backup| is_of_schedule(backup, &name)))
            }
            None => return Ok(None),
        };
        Ok(Some(Self {
            every,
            newest: newest.map(ResourceExt::name_any),
            condemned: condemned.map(ResourceExt::name_any),
            is_newer: newest.zip(target).is_some_and(|(newest, target)| is_newer(newest, target, &published)),
            published,
            retry: Retry::of(schedule),
        }))
    }
}

fn was_good(status: &VerificationStatus) -> bool {
    status.last_run_time.is_some() && status.last_success_time == status.last_run_time
}

impl Task for VerificationTask {
    type Config = VerifyJobConfig;
    type Outcome = VerifyJobOutcome;
    type Status = VerificationStatus;

    const KIND: JobKind = VERIFICATION;
    const DUTY: ControllerTask = ControllerTask::TestRestore;
    const LETTER: char = 'v';
    const CONDITION: &'static str = VERIFIED;
    const INVALID: Reason = Reason::InvalidVerify;

    fn published(&self) -> VerificationStatus {
        self.published.clone()
    }

    fn last_run(&self) -> LastRun<'_> {
        let VerificationStatus { job, last_run_time, failures, attempts, .. } = &self.published;
        LastRun {
            job: job.as_deref(),
            time: last_run_time.as_deref(),
            failures: failures.unwrap_or(0),
            attempts: attempts.unwrap_or(0),
            is_retry_requested: self.retry.names(job.as_deref()),
        }
    }

    /// The newest restorable Backup; once that is known to be good, a condemned one in its turn, as what condemned it may have been in the
    /// machine that looked, or on the way.
    fn find_subject(&self) -> Option<String> {
        let is_good = self.newest == self.published.backup && was_good(&self.published);
        let condemned = self.condemned.as_ref().filter(|_| is_good || self.newest.is_none());
        condemned.or(self.newest.as_ref()).cloned()
    }

    /// One that was found bad is followed by the next one that is made, not by another look at the same, nor by the older ones:
    /// what is wrong with the verification itself would condemn them all, one after the other.
    fn find_due(&self, subject: &str, last: Timestamp, now: Timestamp) -> Option<Timestamp> {
        if !self.last_run().has_attempts_left() {
            return (self.published.backup.as_deref() != Some(subject)).then(|| later(last, self.every));
        }
        Some(if self.is_newer && !was_good(&self.published) { now } else { later(last, self.every) })
    }

    fn build_job(
        &self,
        reconcile: &ScheduleReconcile<'_>,
        target: &StoreTarget,
        name: String,
        subject: &str,
    ) -> Result<Option<Job>, JobError> {
        let Some(verify) = &reconcile.schedule.spec.verify else {
            return build_read_back_job(reconcile, target, name, subject);
        };
        let (database, statements) = (verify.database.clone(), verify.sql.clone().unwrap_or_default());
        build_restore_job(reconcile, target, (Self::KIND, name), subject, |restore| VerifyJobConfig {
            database,
            statements,
            ..restore
        })
    }

    fn conclude(
        &self,
        run: &Run<VerifyJobConfig, VerifyJobOutcome>,
        at: Timestamp,
        outcome: &Result<VerifyJobOutcome, String>,
    ) -> Conclusion<VerificationStatus> {
        let name = &run.config.backup;
        let judged = judge_run(self.last_run(), outcome);
        let (reason, message, finding) = match &judged {
            Ok(summary) => {
                let mut message = if summary.was_only_read() {
                    format!("{name} was read back and is whole: {} files", summary.files)
                } else {
                    format!(
                        "{name} was restored and is good: {} files, WAL up to {}, pg_amcheck {}, {} statements",
                        summary.files, summary.replayed_lsn, summary.amcheck, summary.statements
                    )
                };
                message.extend(
                    summary.later_gap.iter().map(|gap| format!(". It restores only up to the missing WAL file {gap}")),
                );
                let finding = Finding::Good { config: run.config.clone(), summary: (*summary).clone(), at };
                (Reason::Verified, message, Some(finding))
            }
            Err(failed) => {
                let describe = |what| failed.describe(&format!("{name} {what}"), &self.retry, &run.job);
                match failed.verdict {
                    Some(failure) => {
                        let finding = Finding::Bad { config: run.config.clone(), failure: failure.clone() };
                        (parse_reason(&failure.reason), describe("is not good"), Some(finding))
                    }
                    None => (failed.choose_reason(Reason::TestRestoreFailed), describe("could not be verified"), None),
                }
            }
        };
        let (is_good, failed) = (judged.is_ok(), judged.as_ref().err());
        let pause = failed.filter(|failed| failed.is_repeated()).and_then(|failed| failed.failures).map(pause_after);
        let last_run_time = Some(render_seconds(at));
        let status = VerificationStatus {
            backup: Some(name.clone()),
            last_success_time: if is_good { last_run_time.clone() } else { self.published.last_success_time.clone() },
            last_success_backup_id: match &judged {
                Ok(summary) => Some(summary.id.clone()),
                Err(_) => self.published.last_success_backup_id.clone(),
            },
            last_run_time,
            next_run_time: Some(render_seconds(later(at, pause.unwrap_or(self.every)))),
            message: Some(message.clone()),
            job: Some(run.job.clone()),
            failures: failed.and_then(|failed| failed.failures),
            attempts: failed.and_then(|failed| failed.attempts),
        };
        let condition = Draft::new(VERIFIED, is_good, reason, message);
        Conclusion { status, condition, is_news: true, finding }
    }
}

/// The Job that restores the Backup called `subject`, and starts PostgreSQL on it. None if that Backup is gone.
pub(super) fn build_restore_job<Config: Serialize>(
    reconcile: &ScheduleReconcile<'_>,
    target: &StoreTarget,
    (kind, name): (JobKind, String),
    subject: &str,
    configure: impl FnOnce(VerifyJobConfig) -> Config,
) -> Result<Option<Job>, JobError> {
    let cluster = &target.cluster;
    let image = cluster.status.as_ref().and_then(|status| Some(status.effective.as_ref()?.image.clone()));
    let (Some((backup, config)), Some(image)) = (configure_job(target, subject), image) else { return Ok(None) };
    let config = configure(config);
    let labels = vec![(keys::SCHEDULE, reconcile.owner.name.as_str())];
    let job = NewJob { kind, name, owner: reconcile.owner.clone(), labels, cluster, config: &config, image: &image };
    let (verify, bytes) =
        (reconcile.schedule.spec.verify.as_ref(), target.estimate_restore(backup, find_largest_claim(reconcile)));
    build_verification_job(&job, &target.store, &reconcile.context.settings.image, verify, bytes).map(Some)
}

/// The Job that reads the Backup called `subject`, and writes nothing. It needs neither a volume nor PostgreSQL.
fn build_read_back_job(
    reconcile: &ScheduleReconcile<'_>,
    target: &StoreTarget,
    name: String,
    subject: &str,
) -> Result<Option<Job>, JobError> {
    let Some((_, config)) = configure_job(target, subject) else { return Ok(None) };
    let job = NewJob {
        kind: READ_BACK,
        name,
        owner: reconcile.owner.clone(),
        labels: vec![(keys::SCHEDULE, reconcile.owner.name.as_str())],
        cluster: &target.cluster,
        config: &VerifyJobConfig { only_reads: true, ..config },
        image: &reconcile.context.settings.image,
    };
    build_reading_job(&job, &target.store).map(Some)
}

fn configure_job<'a>(target: &'a StoreTarget, subject: &str) -> Option<(&'a Backup, VerifyJobConfig)> {
    let (backup, spec) = (target.find(subject)?, &target.cluster.spec);
    let parameters = spec.postgresql.as_ref().and_then(|settings| settings.parameters.as_ref());
    let config = VerifyJobConfig {
        location: BackupLocation { cluster: target.location.clone(), backup_id: target.id_of(backup)?.to_owned() },
        backup: subject.to_owned(),
        backup_uid: backup.uid()?,
        only_reads: false,
        data: DATA.into(),
        sockets: SOCKETS.into(),
        preload: parameters.and_then(|parameters| parameters.get(PRELOAD).cloned()),
        parallelism: spec.backup.as_ref().and_then(|backup| backup.parallelism),
        database: None,
        statements: Vec::new(),
    };
    Some((backup, config))
}

/// Bytes of the cluster's largest volume, which may have grown beyond the spec.
fn find_largest_claim(reconcile: &ScheduleReconcile<'_>) -> u64 {
    let claims =
        reconcile.context.stores.claims.of_cluster(reconcile.namespace, &reconcile.schedule.spec.cluster_ref.name);
    let sizes = claims.iter().filter_map(|claim| claim.status.as_ref()?.capacity.as_ref()?.get("storage"));
    sizes.filter_map(|size| parse_bytes(&size.0).ok()).max().unwrap_or_default()
}

/// How often the user wants it; an error names the field.
pub(super) fn parse_every(field: &str, every: &str) -> Result<SignedDuration, String> {
    match parse_spec_duration(every) {
        Ok(every) if every.is_positive() => Ok(every),
        Ok(_) => Err(format!("{field} must be positive")),
        Err(error) => Err(format!("{field}: {error}")),
    }
}

/// Whether `newest` was made after the backup that was verified last or, where that one is gone, after it was verified.
fn is_newer(newest: &Backup, target: &StoreTarget, published: &VerificationStatus) -> bool {
    let verified = published.backup.as_deref().and_then(|name| target.find(name));
    if let Some(verified) = verified.and_then(|backup| target.order_of(backup)) {
        return target.order_of(newest).is_some_and(|newest| newest > verified);
    }
    let completed = newest.status.as_ref().and_then(|status| parse_time(status.completed_at.as_deref()?));
    let looked = published.last_run_time.as_deref().and_then(parse_time);
    completed.zip(looked).is_some_and(|(completed, looked)| completed > looked)
}
