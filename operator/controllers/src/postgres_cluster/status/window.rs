//! `status.backup`: the window that the primary's agent found in the store, without backups that failed a test restore.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{ArchiveStatus, BackupVerdict, EarlyBackup, RestorableWindow},
    backup::{cloud::is_below, record::ClusterLocation},
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use pgherd_crds::{
    Backup, BackupStatus, Reason,
    v1alpha1::{
        conditions::READY,
        postgres_cluster::{ArchiveFailure, RestorableStatus},
    },
};

use super::input::StatusInput;
use crate::clock::render_seconds;

/// A smaller lag is not published, a larger one as a power of two: it changes all the time.
const LARGE_LAG: u64 = 256 << 20;

/// Ends of the backups that failed a test restore or need one that did, by id. An agent knows nothing of these tests.
type Condemned<'a> = BTreeMap<&'a str, Lsn>;

/// The window to publish.
pub(super) fn restorable_window(input: &StatusInput<'_>) -> Option<RestorableStatus> {
    input.cluster.store.as_ref()?;
    let published = input.cluster.status.backup.clone();
    let Some(primary) = input.holder_status().filter(|status| status.is_primary) else { return published };
    let (archive, published) = (&primary.archive, published.unwrap_or_default());
    let is_elsewhere = archive.look.as_ref().zip(find_place(input)).is_some_and(|(look, place)| look.place != place);
    let mut status = if is_elsewhere {
        RestorableStatus::default()
    } else {
        build_window(archive, &list_condemned(input), &published)
    };
    status.archive_lag_bytes =
        archive_lag(archive, primary.received_lsn).and_then(|lag| round_lag(lag, published.archive_lag_bytes));
    status.last_archive_failure = find_failure(archive, published.last_archive_failure.as_ref());
    (status != RestorableStatus::default()).then_some(status)
}

/// Where the spec has the cluster archive, `s3://…/`.
pub(super) fn find_place(input: &StatusInput<'_>) -> Option<String> {
    let system_id = input.observed.register()?.system_id.clone()?;
    let store = input.cluster.store.as_ref()?.config.clone();
    Some(ClusterLocation { store, cluster: input.cluster.name.clone(), system_id }.place())
}

/// Backups in the cluster's present place and on its history. One that has not got so far counts as well.
pub(super) fn list_own<'a>(input: &'a StatusInput<'_>) -> impl Iterator<Item = (&'a Arc<Backup>, &'a BackupStatus)> {
    let place = find_place(input);
    let history = input.holder_status().filter(|status| status.is_primary).and_then(|status| status.history.as_ref());
    let all = input.observed.backups.iter().filter_map(|backup| Some((backup, backup.status.as_ref()?)));
    all.filter(move |(_, status)| {
        place.as_ref().zip(status.destination.as_ref()).is_none_or(|(place, destination)| is_below(destination, place))
            && find_stop(status).zip(history).is_none_or(|((timeline, stop), history)| history.contains(timeline, stop))
    })
}

fn find_stop(status: &BackupStatus) -> Option<(TimelineId, Lsn)> {
    Some((TimelineId(status.timeline?), status.stop_lsn.as_ref()?.parse().ok()?))
}

/// The reason of a Backup's condition Ready.
pub(super) fn find_reason(status: &BackupStatus) -> Option<Reason> {
    Reason::parse(&status.conditions.iter().find(|condition| condition.type_ == READY)?.reason)
}

/// Whether the backup itself is bad. That is not so if it was only deleted, or can only be restored by hand.
pub(crate) fn is_condemned(status: &BackupStatus) -> bool {
    let is_left_out =
        status.by_hand_reason.is_some() || matches!(find_reason(status), Some(Reason::Pruned | Reason::BackupGone));
    status.restorable == Some(false) && !is_left_out
}

fn list_condemned<'a>(input: &'a StatusInput<'_>) -> Condemned<'a> {
    let bad = list_own(input).map(|(_, status)| status).filter(|status| is_condemned(status));
    bad.filter_map(|status| Some((status.id.as_deref()?, find_stop(status)?.1))).collect()
}

/// WAL that the archive has yet to get, in bytes; none while nothing is known of the archive.
pub(super) fn archive_lag(archive: &ArchiveStatus, written: Lsn) -> Option<u64> {
    let seen = archive.window.as_ref().and_then(|window| window.latest_lsn);
    archive.last_archived_lsn.max(seen).map(|end| written.bytes_since(end))
}

fn build_window(archive: &ArchiveStatus, bad: &Condemned<'_>, published: &RestorableStatus) -> RestorableStatus {
    match (&archive.window, &archive.look) {
        (Some(window), _) => render_window(window, bad),
        (None, Some(look)) => {
            let gaps = look.newest.as_ref().and_then(BackupVerdict::gaps);
            RestorableStatus {
                // Another backup would not help one that waits for the archiver.
                backups: (look.newest != Some(BackupVerdict::WalPending)).then_some(0),
                gaps: gaps.map(|(files, _)| files.to_vec()).unwrap_or_default(),
                gap_count: gaps.map(|(_, count)| count),
                ..RestorableStatus::default()
            }
        }
        // What was seen last is too old to be relied on; the conditions say why.
        (None, None) if archive.window_error.is_some() => RestorableStatus::default(),
        // A new primary has yet to look.
        (None, None) => published.clone(),
    }
}

fn render_window(window: &RestorableWindow, bad: &Condemned<'_>) -> RestorableStatus {
    let within = bad.values().filter(|stop| **stop >= window.earliest_lsn).count();
    let backups = window.backups.saturating_sub(u32::try_from(within).unwrap_or(u32::MAX));
    let oldest = EarlyBackup {
        id: window.earliest_backup.clone(),
        time: window.earliest_time.clone(),
        lsn: window.earliest_lsn,
    };
    let first =
        std::iter::once(&oldest).chain(&window.next_backups).find(|backup| !bad.contains_key(backup.id.as_str()));
    let end = first.and(window.end.as_ref());
    RestorableStatus {
        earliest_time: first.map(|first| first.time.clone()),
        earliest_lsn: first.map(|first| first.lsn.to_string()),
        earliest_backup: first.map(|first| first.id.clone()),
        backups: Some(backups.max(first.is_some().into())),
        latest_time: end.map(|end| end.time.clone()),
        latest_lsn: end.map(|end| end.lsn.to_string()),
        gaps: window.gaps.clone(),
        gap_count: Some(window.gap_count).filter(|count| *count > 0),
        ..RestorableStatus::default()
    }
}

/// A lag that is published stays so until it has doubled, or is a quarter: it must not flicker.
fn round_lag(lag: u64, published: Option<i64>) -> Option<i64> {
    let known = published.and_then(|known| u64::try_from(known).ok()).unwrap_or(0);
    if known > 0 && lag > known / 4 && lag / 2 < known {
        return published;
    }
    let power = lag.checked_ilog2().map(|power| 1_u64 << power).filter(|power| *power >= LARGE_LAG);
    power.and_then(|power| i64::try_from(power).ok())
}

/// The same words again and again are one failure.
fn find_failure(archive: &ArchiveStatus, published: Option<&ArchiveFailure>) -> Option<ArchiveFailure> {
    let Some(message) = &archive.last_error else { return published.cloned() };
    if let Some(known) = published.filter(|known| known.message == *message) {
        return Some(known.clone());
    }
    let at = archive.last_failed_at_ms.and_then(|ms| Timestamp::from_millisecond(ms).ok())?;
    Some(ArchiveFailure { at: render_seconds(at), message: message.clone() })
}

#[cfg(test)]
mod tests {
    use pgherd_core::agent_api::{ArchiveScan, WindowEnd};

    use super::*;

    /// The backups `b` and `c`; the last upload was at this minute, of WAL from an earlier time.
    fn archive(minutes: i64) -> ArchiveStatus {
        let window = RestorableWindow {
            earliest_backup: "b".to_owned(),
            earliest_lsn: Lsn(10),
            next_backups: vec![EarlyBackup { id: "c".to_owned(), time: String::new(), lsn: Lsn(20) }],
            backups: 2,
            end: Some(WindowEnd { time: format!("1970-01-01T00:00:{minutes:02}.5Z"), lsn: Lsn(0x30) }),
            ..RestorableWindow::default()
        };
        let (window, look) = (Some(window), Some(ArchiveScan::default()));
        ArchiveStatus { last_archived_at_ms: Some(minutes * 60_000), window, look, ..ArchiveStatus::default() }
    }

    fn build(archive: &ArchiveStatus, published: &RestorableStatus) -> RestorableStatus {
        build_window(archive, &Condemned::new(), published)
    }

    #[test]
    fn the_end_is_what_the_wal_proves() {
        let first = build(&archive(1), &RestorableStatus::default());
        assert_eq!(build(&archive(2), &first).latest_time.unwrap(), "1970-01-01T00:00:02.5Z");
    }

    #[test]
    fn a_window_outlasts_a_failover_but_no_look_that_finds_nothing_and_no_long_outage() {
        let first = build(&archive(1), &RestorableStatus::default());
        assert_eq!(build(&ArchiveStatus::default(), &first), first);
        let empty = build(&ArchiveStatus { window: None, ..archive(1) }, &first);
        assert_eq!(empty, RestorableStatus { backups: Some(0), ..RestorableStatus::default() });
        let blind = ArchiveStatus { window_error: Some("access denied".to_owned()), ..ArchiveStatus::default() };
        assert_eq!(build(&blind, &first), RestorableStatus::default());
    }

    #[test]
    fn a_backup_that_does_not_come_back_is_no_begin_of_the_window_and_is_not_counted() {
        let without = |bad: &[(&str, Lsn)]| {
            let status = build_window(&archive(1), &bad.iter().copied().collect(), &RestorableStatus::default());
            (status.earliest_backup, status.backups)
        };
        assert_eq!(without(&[("a", Lsn(5))]), (Some("b".to_owned()), Some(2)));
        assert_eq!(without(&[("b", Lsn(10))]), (Some("c".to_owned()), Some(1)));
        assert_eq!(without(&[("b", Lsn(10)), ("c", Lsn(20))]), (None, Some(0)));
    }

    #[test]
    fn a_lag_does_not_flicker_and_a_failure_that_stays_is_told_once() {
        assert_eq!((round_lag(100 << 20, None), round_lag(300 << 20, None)), (None, Some(256 << 20)));
        assert_eq!(round_lag(100 << 20, Some(256 << 20)), Some(256 << 20));
        let failed =
            |ms| ArchiveStatus { last_error: Some("denied".to_owned()), last_failed_at_ms: Some(ms), ..archive(1) };
        let first = find_failure(&failed(60_000), None);
        assert_eq!(first.as_ref().unwrap().at, "1970-01-01T00:01:00Z");
        assert_eq!(find_failure(&failed(90_000), first.as_ref()), first);
        assert_eq!(find_failure(&archive(2), first.as_ref()), first, "it stays on record");
    }
}
