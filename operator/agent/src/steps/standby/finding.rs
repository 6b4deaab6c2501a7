//! What a follower has found in one turn, in words for its status. Pure.

use pgherd_backup::{breaks::WalBreak, recovery_plan::SourceScan, wal::segment_name};
use pgherd_core::{
    agent_api::{Reached, Trouble, TroubleKind},
    backup::record::ClusterLocation,
    cluster::standby::following::{ArchiveOutline, Course},
    postgres::lsn::Lsn,
};

/// What a turn has found.
#[derive(Default)]
pub(super) struct Finding {
    pub(super) trouble: Option<Trouble>,
    /// Why the data must be replaced by a new copy.
    pub(super) outdated: Option<String>,
    /// The source has discarded this data's WAL after this position.
    pub(super) fork: Option<Lsn>,
}

pub(super) fn describe(course: Course, look: &SourceScan, reached: &Reached) -> Finding {
    let outline = &look.outline;
    let name = |start: Lsn| name_archived(outline, outline.segment_of(start));
    let trouble = |kind, message| Finding { trouble: Some(Trouble { kind, message }), ..Finding::default() };
    let fork = if let Course::Abandoned(fork) = course { Some(fork) } else { None };
    let outdated = |why| Finding { trouble: None, outdated: Some(why), fork };
    match (course, look.successor.as_ref().filter(|(_, since)| *since > reached.time)) {
        (Course::Abandoned(fork), _) => outdated(format!(
            "the source has abandoned the WAL after {fork}, which this instance has replayed, and goes on with timeline {}",
            outline.history.timeline.0
        )),
        (Course::WalGone(start), _) => {
            outdated(format!("the source's archive no longer has the WAL segment {}", name(start)))
        }
        (Course::WalMissing(start), _) => trouble(
            TroubleKind::WalMissing,
            format!(
                "the source's archive lacks the WAL segment {}. Make a backup of the source, and the standby copies it",
                name(start)
            ),
        ),
        (Course::Stuck, _) => Finding { trouble: Some(describe_stuck()), ..Finding::default() },
        (Course::Follow, Some((system_id, _))) => trouble(
            TroubleKind::SourceReplaced,
            format!(
                "the source's newest backups are of another database, as after a major upgrade. To follow that one, delete the standby \
                 and its PersistentVolumeClaims, and create it again with spec.bootstrap.recovery.from.systemId \"{system_id}\""
            ),
        ),
        (Course::Follow, None) if look.notes.has_source_left(outline) => trouble(
            TroubleKind::SourceMoved,
            "the source no longer writes to this archive. Name its present object store in spec.bootstrap.recovery.from".to_owned(),
        ),
        (Course::Follow, None) => Finding::default(),
    }
}

/// The file that has the segment of this number on the archive's history.
pub(super) fn name_archived(outline: &ArchiveOutline, number: u64) -> String {
    let (start, bytes) = (number * outline.segment_bytes, outline.segment_bytes);
    segment_name(outline.history.timeline_at(Lsn(start + bytes - 1)), Lsn(start), bytes)
}

pub(super) fn describe_unreadable(location: &ClusterLocation, error: &str) -> Trouble {
    Trouble {
        kind: TroubleKind::ArchiveUnreadable,
        message: format!("the source's archive {} can't be read: {error}", location.place()),
    }
}

pub(super) fn describe_stuck() -> Trouble {
    let message = "PostgreSQL has replayed no WAL for over a minute, although it has some. The replay may be paused, or a query may block it";
    Trouble { kind: TroubleKind::ReplayStalled, message: message.to_owned() }
}

/// Only a backup from after the break leads on.
pub(super) fn describe_break(broken: &WalBreak, archive: &ArchiveOutline) -> Finding {
    if archive.newest_backup > broken.lsn {
        return Finding { outdated: Some(broken.to_string()), ..Finding::default() };
    }
    let message = format!("{broken}. Make a backup of the source, and the standby copies it");
    Finding { trouble: Some(Trouble { kind: TroubleKind::WalMissing, message }), ..Finding::default() }
}
