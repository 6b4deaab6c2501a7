//! What the primary's verdict means for the status of a complete Backup. Pure.

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{BackupCheck, BackupVerdict},
    backup::cloud::is_below,
};
use pgherd_crds::{BackupStatus, Reason, v1alpha1::conditions::READY};

use super::status::{NO_RECORD, Report, build_status, is_good};

/// The reason of its condition Ready.
pub(super) fn has_reason(status: &BackupStatus, reason: Reason) -> bool {
    status.conditions.iter().any(|condition| condition.type_ == READY && condition.reason == reason)
}

/// A listing can't clear a backup that failed a test restore. Objects that were missing may come back.
pub(super) fn is_open(status: &BackupStatus) -> bool {
    is_good(status) || has_reason(status, Reason::BackupGone)
}

/// The verdict on one Backup, or why there is none.
pub(super) fn find_verdict(check: &BackupCheck, status: &BackupStatus) -> Result<BackupVerdict, String> {
    if !status.destination.as_ref().is_some_and(|destination| is_below(destination, &check.place)) {
        return Err(format!("the cluster archives to {}", check.place));
    }
    let verdict = status.id.as_ref().and_then(|id| check.verdicts.get(id)).cloned();
    Ok(verdict.unwrap_or_else(|| BackupVerdict::Gone(NO_RECORD.to_owned())))
}

/// The status after a verdict. `pitrReady` stays unset while the WAL may still come and the Backup `may_wait`.
pub(super) fn build_judged(
    old: &BackupStatus,
    verdict: &Result<BackupVerdict, String>,
    may_wait: bool,
    now: Timestamp,
) -> BackupStatus {
    let unproven = (!may_wait).then_some(false);
    let (ready, rest) = match verdict {
        Ok(BackupVerdict::Gone(why)) => return build_status(old, &Report::Gone(why), old.observed_generation, now),
        Ok(BackupVerdict::Recovers) => (Some(true), "and to any time since".to_owned()),
        Ok(BackupVerdict::WalPending) => (unproven, "but the WAL behind it has not been archived yet".to_owned()),
        Ok(BackupVerdict::WalMissing { broken: Some(why), .. }) => (Some(false), format!("but {why}")),
        Ok(BackupVerdict::WalMissing { files, .. }) => {
            (Some(false), format!("but the archive lacks {}", files.first().map_or("WAL", String::as_str)))
        }
        Ok(BackupVerdict::OffHistory) => (Some(false), "but on a history that the cluster has left".to_owned()),
        Err(_) if !is_good(old) => return old.clone(),
        Err(why) => (old.pitr_ready.or(unproven), format!("as far as is known; it can't be checked: {why}")),
    };
    let whole = BackupStatus { restorable: Some(old.by_hand_reason.is_none()), ..old.clone() };
    build_status(&whole, &Report::Archive(ready, &format!("restorable, {rest}")), old.observed_generation, now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job_api::backup::outcome::tests::summary;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn completed() -> BackupStatus {
        let status = build_status(&BackupStatus::default(), &Report::Completed(&summary()), Some(1), NOW);
        BackupStatus { destination: Some("s3://b/c/7/base/x/".to_owned()), timeline: Some(1), ..status }
    }

    fn judged(old: &BackupStatus, place: &str, verdict: Option<BackupVerdict>) -> BackupStatus {
        let verdicts = old.id.clone().zip(verdict).into_iter().collect();
        let check = BackupCheck { place: place.to_owned(), verdicts, own_wal_only: Default::default() };
        build_judged(old, &find_verdict(&check, old), false, NOW)
    }

    #[test]
    fn a_backup_follows_what_its_own_place_holds() {
        let flags = |status: &BackupStatus| (status.restorable.unwrap(), status.pitr_ready.unwrap());
        let here = |old, verdict| judged(old, "s3://b/c/7/", verdict);
        let first = completed();
        let good = here(&first, Some(BackupVerdict::Recovers));
        assert_eq!(flags(&good), (true, true));
        let gap = BackupVerdict::WalMissing { files: vec!["00000002.history".to_owned()], count: 1, broken: None };
        assert_eq!(flags(&here(&good, Some(gap))), (true, false));
        let gone = here(&good, None);
        assert_eq!((flags(&gone), is_open(&gone)), ((false, false), true));
        assert_eq!(here(&gone, Some(BackupVerdict::Recovers)), good);
        assert_eq!(flags(&judged(&good, "s3://b/other/7/", None)), (true, true));
        assert_eq!(judged(&gone, "s3://b/other/7/", None), gone);
        assert!(!is_open(&build_status(&good, &Report::Orphaned("a"), Some(1), NOW)));
    }
}
