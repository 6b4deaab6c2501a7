//! How far the archived segments lead from the end of a backup, whose earlier WAL is in it. Segments are kept as ranges of their
//! numbers, so a long archive takes no more memory than a short one.

use std::{collections::BTreeMap, ops::Range};

use pgherd_core::{
    backup::record::BackupRecord,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use serde::{Deserialize, Serialize};

use crate::wal::segment_name;

/// So many missing segments are named.
const NAMED: usize = 10;

/// The archived segments of each timeline: sorted ranges that do not overlap.
#[derive(Clone, Debug, Default)]
pub(super) struct Segments(BTreeMap<TimelineId, Vec<Range<u64>>>);

impl Segments {
    pub(super) fn add(&mut self, timeline: TimelineId, number: u64) {
        let (runs, next) = (self.0.entry(timeline).or_default(), number.saturating_add(1));
        let at = runs.partition_point(|run| run.start <= number);
        match runs[..at].last_mut() {
            Some(before) if before.end >= number => before.end = before.end.max(next),
            _ => runs.insert(at, number..next),
        }
    }

    pub(super) fn timelines(&self) -> impl Iterator<Item = TimelineId> {
        self.0.keys().copied()
    }

    pub(super) fn of(&self, timeline: TimelineId) -> &[Range<u64>] {
        self.0.get(&timeline).map_or(&[], Vec::as_slice)
    }

    /// What is missing of `wanted`, in the order of replay. The segment of a switch is wanted of the newer timeline.
    fn find_holes(&self, history: &TimelineHistory, wanted: Range<u64>, bytes: u64) -> Vec<(TimelineId, Range<u64>)> {
        let (mut holes, mut next) = (Vec::new(), wanted.start);
        let left = history.ancestors.iter().map(|entry| (entry.timeline, entry.switch_lsn.0 / bytes));
        for (timeline, end) in left.chain([(history.timeline, wanted.end)]) {
            let end = end.min(wanted.end);
            for run in self.of(timeline).iter().filter(|run| run.start < end).chain([&(end..end)]) {
                if run.start > next {
                    holes.push((timeline, next..run.start));
                }
                next = next.max(run.end.min(end));
            }
        }
        holes
    }
}

/// An archived segment, as far as it counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) name: String,
    pub(crate) span: Range<Lsn>,
}

/// The WAL behind one backup, along one history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Reach {
    /// There is no hole up to here. The backup's end where the archive has nothing behind it.
    pub end: Lsn,
    /// The end of the archive, holes aside.
    pub archived: Lsn,
    /// The first of the segments that are missing between the two.
    pub gaps: Vec<String>,
    pub gap_count: usize,
    pub(super) history: TimelineHistory,
    pub(super) start: Lsn,
    pub(super) segment_bytes: u64,
    /// The timeline that has the last segment, where only a part of that lies on the history.
    lender: Option<TimelineId>,
}

impl Reach {
    /// `forks` says up to where other timelines have the same WAL as `history`. WAL up to `written` is known to exist.
    pub(super) fn decide(
        segments: &Segments,
        backup: &BackupRecord,
        history: &TimelineHistory,
        forks: &[(Lsn, TimelineId)],
        written: Option<Lsn>,
    ) -> Self {
        let (start, bytes) = (backup.stop_lsn, backup.wal_segment_bytes.max(1));
        let begin = |number: u64| Lsn(number.saturating_mul(bytes));
        // All segments before that of a switch were written, whether they are archived or not.
        let switches = forks.iter().map(|(at, _)| *at).chain(history.ancestors.last().map(|entry| entry.switch_lsn));
        let own = segments.of(history.timeline).last().map(|run| run.end);
        let written = written.filter(|written| *written > start).map(|written| written.0.div_ceil(bytes));
        let last = switches.map(|at| at.0 / bytes).chain(own).chain(written).fold(start.0 / bytes, u64::max);
        let holes = segments.find_holes(history, start.0 / bytes..last, bytes);
        let absent = holes.first().map_or(last, |(_, hole)| hole.start);
        let lends = |(at, timeline): &&(Lsn, TimelineId)| {
            at.0 / bytes == absent && segments.of(*timeline).iter().any(|run| run.contains(&absent))
        };
        let lent = forks.iter().filter(lends).max();
        let end = lent.map_or(begin(absent), |(at, _)| *at).max(start);
        let names = holes
            .iter()
            .flat_map(|(timeline, hole)| hole.clone().map(move |number| segment_name(*timeline, begin(number), bytes)));
        let gap_count: u64 = holes.iter().map(|(_, hole)| hole.end - hole.start).sum();
        Self {
            end,
            archived: begin(last).max(end),
            gaps: names.take(NAMED).collect(),
            gap_count: usize::try_from(gap_count).unwrap_or(usize::MAX),
            history: history.clone(),
            start,
            segment_bytes: bytes,
            lender: lent.map(|(_, timeline)| *timeline),
        }
    }

    /// The last position up to `lsn` at which a reader can begin: the beginning of a segment, or the end of the backup.
    pub(super) fn find_entry(&self, lsn: Lsn) -> Lsn {
        Lsn(lsn.0 - lsn.0 % self.segment_bytes).max(self.start)
    }

    /// The numbers of the segments from the one that holds `from` to the end.
    pub(super) fn numbers(&self, from: Lsn) -> Range<u64> {
        if from < self.end { from.0 / self.segment_bytes..self.end.0.div_ceil(self.segment_bytes) } else { 0..0 }
    }

    pub(super) fn piece(&self, number: u64) -> Piece {
        let begin = Lsn(number * self.segment_bytes);
        let end = Lsn(begin.0.saturating_add(self.segment_bytes));
        let timeline =
            self.lender.filter(|_| end > self.end).unwrap_or_else(|| self.history.timeline_at(Lsn(end.0 - 1)));
        Piece { name: segment_name(timeline, begin, self.segment_bytes), span: begin..end.min(self.end) }
    }

    /// The last segment of `timeline`, if it is read under another timeline's name. As a rule only the successor archives it.
    pub(super) fn find_borrowed(&self, timeline: TimelineId) -> Option<Piece> {
        let left = self.history.ancestors.iter().find(|entry| entry.timeline == timeline);
        let end =
            Some(left.map_or(self.end, |entry| entry.switch_lsn.min(self.end))).filter(|end| *end > self.start)?;
        let Piece { name, span } = self.piece((end.0 - 1) / self.segment_bytes);
        (name != segment_name(timeline, span.start, self.segment_bytes))
            .then_some(Piece { name, span: span.start..end })
    }
}
