//! Figures of an instance that change all the time. Each stays as published until it has moved far enough to be worth a write.

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{InstanceStatus, Phase, VolumeRoom},
    cluster::view::receives,
};
use pgherd_crds::v1alpha1::postgres_cluster::{MemberProgress, VolumeUsage};

use crate::clock::render_seconds;

/// Progress is renewed no sooner, in seconds.
const PROGRESS_EVERY: i64 = 5;
/// A volume's usage is renewed when it has changed by so many points, or its size by so many percent.
const USAGE_STEP: u32 = 5;
/// From this usage on, in percent, the finer step holds.
const NEARLY_FULL: u32 = 90;
const FINER_STEP: u32 = 2;

/// None unless it copies data, replays WAL without streaming, or writes a checkpoint for a stop.
pub(super) fn build_progress(
    status: &InstanceStatus,
    published: Option<&MemberProgress>,
    now: Timestamp,
) -> Option<MemberProgress> {
    let recovers = status.postgres_up && !status.is_primary && !receives(status);
    let is_open = recovers && matches!(status.phase, Phase::Starting | Phase::Replica);
    let replayed = is_open.then_some(status.replayed_lsn).or_else(|| status.work?.replayed_lsn);
    let (replays, replayed_lsn) = (replayed.is_some(), replayed.map(|lsn| lsn.to_string()));
    let bytes_done = status.progress.map(|copy| copy.bytes_done).or_else(|| status.work?.written_bytes);
    let bytes_done = bytes_done.and_then(|bytes| i64::try_from(bytes).ok());
    if bytes_done.is_none() && !replays {
        return None;
    }
    let before = published.filter(|before| before.replayed_lsn.is_some() == replays);
    let age = before.and_then(|before| Some(now.duration_since(before.at.parse().ok()?).as_secs()));
    let stands_still =
        before.is_some_and(|before| before.bytes_done == bytes_done && before.replayed_lsn == replayed_lsn);
    if stands_still || age.is_some_and(|age| (0..PROGRESS_EVERY).contains(&age)) {
        return before.cloned();
    }
    let total = status.progress.and_then(|copy| i64::try_from(copy.bytes_total?).ok());
    let within = bytes_done.zip(total).filter(|(done, total)| done <= total);
    let percent = within.and_then(|(done, total)| u32::try_from(done.saturating_mul(100).checked_div(total)?).ok());
    let seconds_left = within.and_then(|(done, total)| {
        let (gained, age) = (done - before?.bytes_done?, age?);
        (gained > 0 && age > 0).then(|| (total - done).saturating_mul(age) / gained)
    });
    Some(MemberProgress { at: render_seconds(now), bytes_done, percent, seconds_left, replayed_lsn })
}

/// As published while the agent does not know.
pub(super) fn build_usage(room: Option<VolumeRoom>, published: Option<&VolumeUsage>) -> Option<VolumeUsage> {
    let Some(room) = room else { return published.cloned() };
    let used = room.used_percent()?;
    let (size_bytes, used_percent) = (i64::try_from(room.size).ok()?, u32::try_from(used).ok()?);
    let step = if used_percent >= NEARLY_FULL { FINER_STEP } else { USAGE_STEP };
    // The size of a file system that shares a pool changes with its neighbours.
    let is_close = |known: &&VolumeUsage| {
        known.used_percent.abs_diff(used_percent) < step
            && known.size_bytes.abs_diff(size_bytes) < room.size / 100 * u64::from(USAGE_STEP)
    };
    Some(published.filter(is_close).cloned().unwrap_or(VolumeUsage { size_bytes, used_percent }))
}

#[cfg(test)]
mod tests {
    use pgherd_core::{
        agent_api::{CopyProgress, Work, WorkKind},
        postgres::lsn::Lsn,
    };

    use super::*;
    use crate::postgres_cluster::observe::testing::{at, at_work, empty_agent, replica};

    #[test]
    fn a_copy_shows_its_part_and_the_time_left_every_five_seconds() {
        let mut published = None;
        let mut show = |second: u64, bytes_done| {
            let progress = Some(CopyProgress { bytes_done, bytes_total: Some(1_000) });
            let status = InstanceStatus { progress, ..empty_agent(1) };
            published = build_progress(&status, published.as_ref(), at(second * 1_000).wall);
            published.as_ref().map(|shown| (shown.percent, shown.seconds_left)).unwrap()
        };
        assert_eq!(show(0, 100), (Some(10), None));
        assert_eq!(show(4, 300), (Some(10), None));
        assert_eq!(show(5, 400), (Some(40), Some(10)));
        assert_eq!(show(10, 50), (Some(5), None), "it began again");
        assert_eq!(show(15, 1_200), (None, None), "the estimate was wrong");
    }

    #[test]
    fn replay_is_shown_until_the_replica_streams_and_is_not_renewed_while_it_stands_still() {
        let behind = InstanceStatus { receiver: None, ..replica(1) };
        let shown = build_progress(&behind, None, at(0).wall).unwrap();
        assert_eq!(shown.replayed_lsn.as_deref(), Some("0/3000000"));
        assert_eq!(build_progress(&behind, Some(&shown), at(60_000).wall).as_ref(), Some(&shown));
        assert_eq!(build_progress(&replica(1), Some(&shown), at(60_000).wall), None);
    }

    #[test]
    fn a_server_that_does_not_answer_shows_how_far_its_recovery_or_its_stop_is() {
        let show = |work| {
            let shown = build_progress(&InstanceStatus { work: Some(work), ..empty_agent(1) }, None, at(0).wall);
            shown.map(|shown| (shown.replayed_lsn, shown.bytes_done))
        };
        let recovery = Work { replayed_lsn: Some(Lsn(0x300_0000)), ..at_work(WorkKind::Recovery, 0) };
        assert_eq!(show(recovery), Some((Some("0/3000000".to_owned()), None)));
        assert_eq!(show(Work { written_bytes: Some(8_192), ..at_work(WorkKind::Stop, 0) }), Some((None, Some(8_192))));
    }

    #[test]
    fn usage_follows_large_changes_only() {
        let mut published = None;
        for (size, free, wanted) in [
            (1_000, 600, (1_000, 40)),
            (1_010, 570, (1_000, 40)),
            (1_000, 640, (1_000, 40)),
            (1_000, 90, (1_000, 91)),
            (1_000, 70, (1_000, 93)),
            (2_000, 140, (2_000, 93)),
        ] {
            published = build_usage(Some(VolumeRoom { size, free, reserved: 0 }), published.as_ref());
            assert_eq!(published.as_ref().map(|shown| (shown.size_bytes, shown.used_percent)), Some(wanted));
        }
    }

    #[test]
    fn the_blocks_that_ext4_reserves_do_not_count_as_used() {
        let show = |free| build_usage(Some(VolumeRoom { size: 1_000, free, reserved: 50 }), None).unwrap().used_percent;
        assert_eq!([950, 949, 475, 0].map(show), [0, 1, 50, 100]);
    }
}
