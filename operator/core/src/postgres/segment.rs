//! A segment of WAL: its name, and the positions that it holds.

use std::fmt;

use super::{
    lsn::Lsn,
    timeline::{TimelineHistory, TimelineId},
};

/// It is displayed as the name of its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Segment {
    /// The timeline in its name.
    pub timeline: TimelineId,
    /// How many segments come before it.
    pub number: u64,
    /// The size of each segment, which is a power of two from 1 MiB to 1 GiB.
    pub bytes: u64,
}

/// Whether this is the name of a whole segment, of whatever size.
#[must_use]
pub fn is_segment_name(name: &str) -> bool {
    name.len() == 24 && name.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'))
}

impl Segment {
    /// The one of `timeline` that holds `lsn`.
    #[must_use]
    pub fn at(timeline: TimelineId, lsn: Lsn, bytes: u64) -> Self {
        Self { timeline, number: lsn.0 / bytes.max(1), bytes: bytes.max(1) }
    }

    /// The one from which a recovery along `history` reads `lsn`. A new timeline begins with a copy of the segment in which it forks.
    #[must_use]
    pub fn on(history: &TimelineHistory, lsn: Lsn, bytes: u64) -> Self {
        let segment = Self::at(history.timeline, lsn, bytes);
        Self { timeline: history.timeline_at(Lsn(segment.end().0 - 1)), ..segment }
    }

    /// None for any other name.
    #[must_use]
    pub fn parse(name: &str, bytes: u64) -> Option<Self> {
        if !is_segment_name(name) {
            return None;
        }
        let field = |at: usize| u32::from_str_radix(&name[at..at + 8], 16).ok();
        let before_log = u64::from(field(8)?).checked_mul((1_u64 << 32).checked_div(bytes)?)?;
        Some(Self { timeline: TimelineId(field(0)?), number: before_log.checked_add(field(16)?.into())?, bytes })
    }

    /// The position of its first byte.
    #[must_use]
    pub fn begin(self) -> Lsn {
        Lsn(self.number.saturating_mul(self.bytes))
    }

    /// The position behind its last byte.
    #[must_use]
    pub fn end(self) -> Lsn {
        Lsn(self.begin().0.saturating_add(self.bytes))
    }
}

impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let per_log = ((1 << 32) / self.bytes.max(1)).max(1);
        write!(f, "{}{:08X}{:08X}", self.timeline, self.number / per_log, self.number % per_log)
    }
}
