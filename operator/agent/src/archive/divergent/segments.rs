//! Names the segments of a tail: the WAL that only this instance has, from a fork to its own end.

use std::path::Path;

use pgherd_backup::wal::segment_name;
use pgherd_core::{backup::branches::list_timelines_beyond, postgres::lsn::Lsn};

use crate::{archive::upload::writer::WalFile, postgres::branch::OwnEnd};

/// A segment of the tail. pg_wal may not have it any more.
#[derive(Clone, Debug)]
pub(super) struct TailSegment {
    pub(in crate::archive) file: WalFile,
    pub(in crate::archive) begin: Lsn,
    /// A recovery along this branch reads the segment under this name, and not under that of another of its timelines.
    pub(super) is_replayed: bool,
}

/// The segments under each timeline of this branch that reaches beyond the fork, oldest first. The last one is partly filled.
pub(super) fn name_tail(pg_wal: &Path, own: &OwnEnd, fork: Lsn) -> Vec<TailSegment> {
    let (history, bytes) = (&own.history, own.segment_bytes.max(1));
    let timelines: Vec<_> = list_timelines_beyond(history, fork).collect();
    let mut segments = Vec::new();
    for begin in (fork.0 / bytes..own.lsn.0.div_ceil(bytes)).map(|number| Lsn(number * bytes)) {
        let replayed = history.timeline_at(Lsn(begin.0 + bytes - 1));
        segments.extend(timelines.iter().map(|timeline| {
            let name = segment_name(*timeline, begin, bytes);
            TailSegment { file: WalFile { path: pg_wal.join(&name), name }, begin, is_replayed: *timeline == replayed }
        }));
    }
    segments
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::timeline::{HistoryEntry, TimelineHistory, TimelineId};

    use super::*;

    #[test]
    fn the_tail_has_the_segments_from_the_fork_to_the_partial_one_and_no_others() {
        let ancestors = vec![HistoryEntry { timeline: TimelineId(1), switch_lsn: Lsn(0x200_0100) }];
        let history = TimelineHistory { timeline: TimelineId(2), ancestors };
        let own = OwnEnd { history, lsn: Lsn(0x400_0100), known_to: Lsn(0x400_0100), segment_bytes: 16 << 20 };
        let name = |fork: u64, is_replayed: bool| -> Vec<String> {
            let all = name_tail(Path::new("pg_wal"), &own, Lsn(fork)).into_iter();
            all.filter(|segment| segment.is_replayed == is_replayed).map(|segment| segment.file.name).collect()
        };
        assert_eq!(name(0x300_0000, true), ["000000020000000000000003", "000000020000000000000004"]);
        assert_eq!(name(0x300_0000, false), Vec::<String>::new());
        assert_eq!(name(0x100_0000, true)[..2], ["000000010000000000000001", "000000020000000000000002"]);
        assert!(name(0x100_0000, false).contains(&"000000010000000000000002".to_owned()));
    }
}
