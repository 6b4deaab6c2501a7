//! Judges the archiver by its results. PostgreSQL calls a segment archived when any `archive_command` has succeeded, and an archiver
//! that hangs reports no error at all.

use std::{ops::Range, time::Duration};

use pgherd_core::{postgres::lsn::Lsn, watchdog::Watchdog};
use tokio::time::Instant;

/// A finished segment may wait this long while no other one is archived.
const STALLED_AFTER: Duration = Duration::from_secs(300);

/// The newest stretch of WAL that this agent has uploaded without a gap.
#[derive(Debug, Default)]
pub(crate) struct Uploaded(Range<Lsn>);

impl Uploaded {
    pub(crate) fn add(&mut self, segment: Range<Lsn>) {
        let start = if segment.start == self.0.end { self.0.start } else { segment.start };
        self.0 = start..segment.end;
    }

    pub(crate) fn covers(&self, wal: &Range<Lsn>) -> bool {
        wal.is_empty() || (self.0.start <= wal.start && wal.end <= self.0.end)
    }
}

/// The first segment that waits for the archiver, and since when it has been the first.
#[derive(Debug, Default)]
pub(crate) struct Backlog(Option<Watchdog<Lsn, Instant>>);

impl Backlog {
    /// Takes in where the first waiting segment begins, and returns whether the archiver is stalled.
    pub(crate) fn note(&mut self, first: Option<Lsn>, now: Instant) -> bool {
        if first.is_none() {
            self.0 = None;
            return false;
        }
        let watchdog = self.0.get_or_insert(Watchdog::new(now));
        watchdog.observe(first, now);
        watchdog.has_stalled(STALLED_AFTER, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_upload_does_not_hide_a_skipped_segment() {
        let mut uploaded = Uploaded::default();
        let covered = [1, 2, 4].map(|start| {
            uploaded.add(Lsn(start)..Lsn(start + 1));
            uploaded.covers(&(Lsn(1)..Lsn(start + 1)))
        });
        assert_eq!(covered, [true, true, false]);
    }

    #[test]
    fn an_idle_or_slow_archiver_is_not_stalled() {
        let (mut backlog, began) = (Backlog::default(), Instant::now());
        let seen = [(0, None), (60, Some(1)), (64, Some(2)), (68, Some(2)), (69, Some(2)), (70, None)];
        let stalled =
            seen.map(|(minute, first)| backlog.note(first.map(Lsn), began + Duration::from_secs(minute * 60)));
        assert_eq!(stalled, [false, false, false, false, true, false]);
    }
}
