//! `status.backup.mirror` and the condition `MirrorCurrent`, from what the mirror's controller has found.

use jiff::Timestamp;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::MIRROR_CURRENT,
        postgres_cluster::{MirrorStatus, RestorableStatus},
    },
};

use crate::condition::{Draft, Status};

pub(super) fn add_mirror(window: Option<RestorableStatus>, mirror: Option<&MirrorStatus>) -> Option<RestorableStatus> {
    let status = RestorableStatus { mirror: mirror.cloned(), ..window.unwrap_or_default() };
    (status != RestorableStatus::default()).then_some(status)
}

/// The time from which the mirror counts as behind.
pub(super) fn find_deadline(mirror: &MirrorStatus) -> Option<Timestamp> {
    mirror.deadline.as_ref()?.parse().ok()
}

pub(super) fn mirror_current(mirror: &MirrorStatus, now: Timestamp) -> Draft {
    let draft = |status, reason, message: String| Draft::new(MIRROR_CURRENT, status, reason, message);
    let reaches =
        mirror.latest_time.as_ref().map_or("it has no backup yet".to_owned(), |time| format!("it reaches {time}"));
    if let Some(error) = &mirror.error {
        let job = mirror.job.as_ref().filter(|_| mirror.failures.is_some()).map(|job| format!(" (Job {job})"));
        return draft(
            Status::False,
            Reason::MirrorFailing,
            format!("copying to the mirror fails{}: {error}; {reaches}", job.unwrap_or_default()),
        );
    }
    if find_deadline(mirror).is_some_and(|deadline| deadline < now) {
        let why = match mirror.gap_count {
            Some(count) => format!("{count} WAL file(s) after its newest backup are missing, so make a new backup"),
            None if mirror.latest_time.is_none() => "check that the first store has a backup".to_owned(),
            None => "no run has ended in time, so check whether its Job is still copying".to_owned(),
        };
        return draft(Status::False, Reason::MirrorBehind, format!("the mirror is behind, and {reaches}: {why}"));
    }
    match mirror.latest_time {
        Some(_) => draft(
            Status::True,
            Reason::Current,
            "status.backup.mirror shows what can be restored from the mirror".to_owned(),
        ),
        None => draft(
            Status::Unknown,
            Reason::MirrorPending,
            "the mirror gets the first backup soon after that is complete".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirror_is_current_only_with_a_window_and_until_its_deadline() {
        let judge = |mirror: &MirrorStatus, now: &str| {
            let Draft { status, reason, .. } = mirror_current(mirror, format!("2026-12-27T{now}:00Z").parse().unwrap());
            format!("{status:?} {reason}")
        };
        let new = MirrorStatus { deadline: Some("2026-12-27T10:00:00Z".into()), ..MirrorStatus::default() };
        let good = MirrorStatus { latest_time: Some("2026-12-27T08:40:00Z".into()), ..new.clone() };
        assert_eq!([judge(&new, "09:59"), judge(&new, "10:01")], ["Unknown MirrorPending", "False MirrorBehind"]);
        assert_eq!([judge(&good, "09:59"), judge(&good, "10:01")], ["True Current", "False MirrorBehind"]);
        assert_eq!(judge(&MirrorStatus { error: Some("refused".into()), ..good }, "09:00"), "False MirrorFailing");
    }
}
