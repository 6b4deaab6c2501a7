//! The status of a Backup from what was decided. The Job's process patches the numbers of its progress itself; conditions and the
//! end are the controller's. Pure but for the one write.

use std::time::Duration;

use jiff::Timestamp;

use pgherd_core::backup::chain::warn_of_increment;
use pgherd_crds::{
    Backup, BackupStatus, Reason,
    v1alpha1::{
        backup::BackupPhase,
        conditions::{COMPLETED, READY, RECONCILING, STALLED, VERIFIED},
        shared::Condition,
        verification::BackupVerification,
    },
};

use super::{apply::FIELD_MANAGER, decide::Wait, error::BackupError};
use crate::{
    clock::render_seconds,
    condition::{Draft, stamp},
    context::Context,
    grace::is_stalled_by,
    job_api::{
        backup::{
            outcome::{BackupFailure, BackupSummary},
            progress::{build_completed_status, render_duration},
        },
        verification::outcome::{VerifyFailure, VerifySummary},
    },
    kubernetes::client::StatusGuard,
};

/// The message of a completed Backup until the archive is known.
pub const ASKING: &str = "restorable; checking whether the archive has the WAL behind it";

/// Why a backup that the store does not list is gone.
pub const NO_RECORD: &str = "its backup.json is not in the object store";

/// The message of a Backup without data.
const NO_DATA: &str = "not restorable: its data is not in the store any more";

/// Its data is in the store, and was not found to be damaged. Whether a cluster can be made of it says `restorable`.
#[must_use]
pub fn is_good(status: &BackupStatus) -> bool {
    let by_hand = |condition: &Condition| condition.type_ == READY && condition.reason == Reason::RestorableByHand;
    status.restorable == Some(true) || status.conditions.iter().any(by_hand)
}

/// What there is to say about a Backup.
#[derive(Clone, Debug)]
pub enum Report<'a> {
    Waiting(&'a Wait),
    /// A Job runs; with what keeps its pod from starting.
    Running {
        source_pod: &'a str,
        /// Such as `ImagePullBackOff: …`.
        trouble: Option<&'a str>,
    },
    /// It is in the store.
    Completed(&'a BackupSummary),
    /// It is in the store; this is known of the WAL after it. None: not known yet.
    Archive(Option<bool>, &'a str),
    /// It was given up.
    Failed(&'a BackupFailure),
    /// Its data is not in the store any more.
    Pruned,
    /// The store lacks objects of it that pgherd did not delete; with which.
    Gone(&'a str),
    /// The data of this backup, which it holds the changes since, is not in the store any more or not good.
    Orphaned(&'a str),
    /// It was restored for a test at this time, and is good.
    Verified(&'a VerifySummary, Timestamp),
    /// It was restored for a test, and is not good.
    NotVerified(&'a VerifyFailure),
    /// The object is being deleted and waits for its data to go.
    Deleting(&'a Wait),
}

#[must_use]
pub fn build_status(old: &BackupStatus, report: &Report<'_>, generation: Option<i64>, now: Timestamp) -> BackupStatus {
    let mut status = old.clone();
    status.observed_generation = generation;
    match report {
        Report::Waiting(wait) => set_waiting(&mut status, wait, now),
        Report::Running { source_pod, trouble } => set_running(&mut status, source_pod, *trouble, now),
        Report::Completed(summary) => {
            let source_pod = status.source_pod.take();
            status = BackupStatus { source_pod, conditions: status.conditions, ..build_completed_status(summary) };
            status.observed_generation = generation;
            set_completed(&mut status, ASKING, now);
        }
        Report::Archive(ready, message) => {
            status.pitr_ready = *ready;
            // The process that completed it leaves what kept its pod from starting.
            status.error = None;
            set_completed(&mut status, message, now);
        }
        Report::Failed(failure) => {
            status.phase = Some(BackupPhase::Failed);
            status.error = Some(failure.error.clone());
            status.eta = None;
            status.restorable = Some(false);
            status.completed_at = Some(render_seconds(now));
            set_conditions(
                &mut status,
                [false, false, true, false],
                parse_reason(&failure.reason),
                &failure.error,
                now,
            );
        }
        Report::Pruned => {
            (status.restorable, status.pitr_ready) = (Some(false), Some(false));
            set_conditions(&mut status, [false, false, true, false], Reason::Pruned, NO_DATA, now);
        }
        Report::Gone(why) => {
            (status.restorable, status.pitr_ready) = (Some(false), Some(false));
            let message = format!("not restorable: {why}");
            set_conditions(&mut status, [false, false, true, true], Reason::BackupGone, &message, now);
        }
        Report::Orphaned(parent) => {
            status.restorable = Some(false);
            let message = format!("not restorable: it needs the backup {parent}, which is gone or damaged");
            set_conditions(&mut status, [false, false, true, false], Reason::ParentUnusable, &message, now);
        }
        Report::Verified(summary, at) => set_verified(&mut status, summary, *at, now),
        Report::NotVerified(failure) => {
            let (reason, message) = (parse_reason(&failure.reason), failure.error.as_str());
            if failure.unusable {
                status.restorable = Some(false);
                set_conditions(&mut status, [false, false, true, false], reason, message, now);
            }
            replace_conditions(&mut status, [Draft::new(VERIFIED, false, reason, message)], now);
        }
        Report::Deleting(wait) => {
            let completed = status.phase == Some(BackupPhase::Completed);
            let holds = [false, !wait.stalled, wait.stalled, completed];
            set_conditions(&mut status, holds, wait.reason, &wait.message, now);
        }
    }
    status
}

fn set_running(status: &mut BackupStatus, source_pod: &str, trouble: Option<&str>, now: Timestamp) {
    if status.source_pod.as_deref() != Some(source_pod) {
        forget_progress(status);
    }
    status.source_pod = Some(source_pod.to_owned());
    status.error = trouble.map(str::to_owned);
    let reading = format!("the backup is reading from {source_pod}");
    let (reason, message) =
        trouble.map_or((Reason::Running, reading.as_str()), |trouble| (Reason::JobNotStarting, trouble));
    // What the process itself reports is further than what the Job's object shows.
    if status.phase.is_none() || trouble.is_some() {
        status.phase = Some(BackupPhase::Pending);
    }
    set_conditions(status, [false, true, trouble.is_some(), false], reason, message, now);
}

fn set_waiting(status: &mut BackupStatus, wait: &Wait, now: Timestamp) {
    if status.phase == Some(BackupPhase::Running) {
        forget_progress(status);
    }
    status.phase = Some(BackupPhase::Pending);
    // `kubectl get` shows it.
    status.error = Some(wait.message.clone());
    let stalled = wait.stalled && is_stalled_by(wait.reason, &status.conditions, now);
    set_conditions(status, [false, !stalled, stalled, false], wait.reason, &wait.message, now);
}

/// A Job of another version may know other words.
fn parse_reason(word: &str) -> Reason {
    Reason::parse(word).unwrap_or(Reason::JobFailed)
}

fn set_verified(status: &mut BackupStatus, summary: &VerifySummary, at: Timestamp, now: Timestamp) {
    let took = render_duration(Duration::from_millis(summary.took_ms));
    status.verified_at = Some(render_seconds(at));
    status.verification = Some(BackupVerification {
        duration: took.clone(),
        files: i64::try_from(summary.files).unwrap_or(i64::MAX),
        replayed_lsn: summary.replayed_lsn.clone(),
        amcheck: summary.amcheck.clone(),
        statements: i64::try_from(summary.statements).unwrap_or(i64::MAX),
    });
    let how = if summary.was_only_read() { "read back" } else { "restored" };
    let message = format!("{how} and found good in {took}");
    // An earlier look condemned it.
    if status.restorable == Some(false) && !is_good(status) {
        status.restorable = Some(status.by_hand_reason.is_none());
        set_completed(status, &message, now);
    }
    replace_conditions(status, [Draft::new(VERIFIED, true, Reason::Verified, message)], now);
}

/// Why a restore avoids this backup, if it is an incremental one of a release that is not trusted.
pub(crate) fn find_distrust(status: &BackupStatus) -> Option<String> {
    status.parent.as_ref().and(status.server_version).and_then(warn_of_increment)
}

/// Of a backup whose data is good; `message` is for one that is restorable.
fn set_completed(status: &mut BackupStatus, message: &str, now: Timestamp) {
    let message = &find_distrust(status).map_or_else(|| message.to_owned(), |warning| format!("{message}; {warning}"));
    match status.by_hand_reason.as_ref().map(|why| format!("restorable by hand only: {why}")) {
        None => set_conditions(status, [true, false, false, true], Reason::Completed, message, now),
        Some(message) => set_conditions(status, [false, false, true, true], Reason::RestorableByHand, &message, now),
    }
}

/// `holds`: Ready, Reconciling, Stalled, Completed.
fn set_conditions(status: &mut BackupStatus, holds: [bool; 4], reason: Reason, message: &str, now: Timestamp) {
    let types = [READY, RECONCILING, STALLED, COMPLETED];
    let new = types.into_iter().zip(holds).map(|(type_, holds)| Draft::new(type_, holds, reason, message));
    replace_conditions(status, new, now);
}

/// Conditions of other types stay as they are.
fn replace_conditions(status: &mut BackupStatus, new: impl IntoIterator<Item = Draft>, now: Timestamp) {
    let old = std::mem::take(&mut status.conditions);
    status.conditions = stamp(&old, new, status.observed_generation, now);
    let is_replaced = |old: &Condition| status.conditions.iter().any(|new| new.type_ == old.type_);
    let others: Vec<_> = old.into_iter().filter(|old| !is_replaced(old)).collect();
    status.conditions.extend(others);
}

/// What the attempt before had read says nothing about the next one.
fn forget_progress(status: &mut BackupStatus) {
    status.bytes_done = None;
    status.bytes_total = None;
    status.stored_bytes = None;
    status.progress = None;
    status.size = None;
    status.rate = None;
    status.duration = None;
    status.eta = None;
    status.started_at = None;
    status.phase = Some(BackupPhase::Pending);
}

/// Publishes the status if it differs from the published one; true if it was written. The write is refused if the Backup was changed
/// since it was read. So an end is reported once, and what the Job has just reported is not overwritten.
pub async fn apply_status(context: &Context, backup: &Backup, new: &BackupStatus) -> Result<bool, BackupError> {
    if *new == backup.status.clone().unwrap_or_default() {
        return Ok(false);
    }
    let written = context.client.write_status(backup, new, FIELD_MANAGER, StatusGuard::Unchanged).await;
    written.map(|_| true).map_err(BackupError::PatchStatus)
}
