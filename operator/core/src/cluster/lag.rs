//! How old the data is that a replica serves. The replica notes when it first hears of each WAL position, and its lag is the age of the
//! oldest position that it has not replayed. So no clocks of different machines are compared, and an idle cluster has no lag.

use std::collections::VecDeque;

use crate::{agent_api::ReplicaLag, postgres::lsn::Lsn};

/// A replay that stands still for this many milliseconds is a fault. By default PostgreSQL cancels a blocking query after half that time.
pub const STALLED_AFTER_MS: u64 = 60_000;
/// Without a limit in the spec, a replica counts as behind from this lag on, in milliseconds.
pub const BEHIND_AFTER_MS: u64 = 60_000;
/// Positions are noted at most this often within the present lag, so that their number stays small however long it lasts.
const MARKS_PER_LAG: u64 = 64;
/// The size of a WAL page.
const PAGE_BYTES: u64 = 8_192;

/// One look at a replica.
#[derive(Clone, Copy, Debug)]
pub struct ReplaySample {
    /// When it was taken, in milliseconds on a monotonic clock.
    pub at_ms: u64,
    /// What the primary has flushed, if that is known.
    pub primary: Option<Lsn>,
    /// What the replica has on its disk.
    pub received: Lsn,
    /// What it has replayed.
    pub replayed: Lsn,
    /// PostgreSQL says that the replay waits for more WAL.
    pub awaits_wal: bool,
    /// The replica streams from the primary.
    pub streams: bool,
}

impl ReplaySample {
    /// A primary may flush up to the end of a page, in the middle of a record. Such a position can't be replayed until the rest arrives.
    /// `awaits_wal` alone proves nothing: a frozen process keeps the state in which it was last seen.
    fn has_replayed(&self, position: Lsn) -> bool {
        let may_split_a_record = position.0.is_multiple_of(PAGE_BYTES);
        position <= self.replayed || (self.awaits_wal && may_split_a_record && position <= self.received)
    }
}

/// The lag of one run of a replica's server.
#[derive(Clone, Debug, Default)]
pub struct LagMeter {
    /// Positions that are not replayed, each with the time at which it was first known. The oldest is first.
    marks: VecDeque<(Lsn, u64)>,
    /// The position at which the replay stands although it has WAL, and since when.
    standing: Option<(Lsn, u64)>,
    start: Start,
    is_behind: bool,
}

/// Nobody knows how old the data of a server is that has just started, until it has caught up once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Start {
    #[default]
    NotStreaming,
    CatchingUpTo(Lsn),
    CaughtUp,
}

impl LagMeter {
    /// Takes in a look. `limit_ms` is the lag up to which clients may read from the replica.
    pub fn measure(&mut self, look: &ReplaySample, limit_ms: Option<u64>) -> ReplicaLag {
        let newest = look.received.max(look.primary.unwrap_or_default());
        let ms = self.update_marks(look, newest);
        let standing_ms = self.update_standing(look);
        self.start = match self.start {
            Start::NotStreaming if look.streams => Start::CatchingUpTo(newest),
            other => other,
        };
        if matches!(self.start, Start::CatchingUpTo(goal) if look.has_replayed(goal.min(newest))) {
            self.start = Start::CaughtUp;
        }
        // A replica whose lag hovers around the limit must not join and leave the Services all the time.
        let tolerated_ms = limit_ms.unwrap_or(BEHIND_AFTER_MS) / if self.is_behind { 2 } else { 1 };
        self.is_behind = ms > tolerated_ms;
        ReplicaLag {
            ms,
            standing_ms,
            is_stalled: standing_ms >= STALLED_AFTER_MS,
            is_behind: self.is_behind,
            is_withdrawn: limit_ms.is_some() && (self.is_behind || self.start != Start::CaughtUp),
        }
    }

    /// Returns the lag.
    fn update_marks(&mut self, look: &ReplaySample, newest: Lsn) -> u64 {
        // What only a former primary had will never arrive.
        self.marks.retain(|(position, _)| *position <= newest);
        while self.marks.front().is_some_and(|(position, _)| look.has_replayed(*position)) {
            self.marks.pop_front();
        }
        let ms = self.marks.front().map_or(0, |(_, at_ms)| look.at_ms.saturating_sub(*at_ms));
        let is_due = |(last, at_ms): &(Lsn, u64)| newest > *last && look.at_ms >= at_ms + ms / MARKS_PER_LAG;
        if !look.has_replayed(newest) && self.marks.back().is_none_or(is_due) {
            self.marks.push_back((newest, look.at_ms));
        }
        ms
    }

    /// Returns for how long the replay has stood still.
    fn update_standing(&mut self, look: &ReplaySample) -> u64 {
        let has_wal =
            !look.has_replayed(look.received) || self.marks.front().is_some_and(|mark| mark.0 <= look.received);
        let known = self.standing.filter(|(position, _)| *position == look.replayed);
        self.standing = has_wal.then(|| known.unwrap_or((look.replayed, look.at_ms)));
        self.standing.map_or(0, |(_, since_ms)| look.at_ms.saturating_sub(since_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(second: u64, received: u64, replayed: u64) -> ReplaySample {
        let (received, replayed) = (Lsn(received), Lsn(replayed));
        ReplaySample { at_ms: second * 1_000, primary: None, received, replayed, awaits_wal: false, streams: true }
    }

    #[test]
    fn neither_an_idle_replica_nor_a_busy_one_that_keeps_up_has_a_lag() {
        let mut meter = LagMeter::default();
        for (second, received, replayed) in [(0, 10, 10), (900, 10, 10), (901, 20, 10), (902, 30, 25), (903, 40, 30)] {
            assert_eq!(
                meter.measure(&look(second, received, replayed), Some(1_000)),
                ReplicaLag::default(),
                "{second}"
            );
        }
    }

    #[test]
    fn a_replay_that_stands_still_for_a_minute_is_stalled_however_little_wal_waits() {
        let mut meter = LagMeter::default();
        meter.measure(&look(0, 11, 10), None);
        assert!(!meter.measure(&look(59, 11, 10), None).is_stalled);
        let lag = meter.measure(&look(61, 11, 10), None);
        assert_eq!((lag.ms, lag.is_stalled, lag.is_behind, lag.is_withdrawn), (61_000, true, true, false));
        assert_eq!(meter.measure(&look(62, 11, 11), None), ReplicaLag::default());
    }

    #[test]
    fn a_replay_that_crawls_falls_behind_without_being_stalled() {
        let mut meter = LagMeter::default();
        let last = (1..=200).map(|second| meter.measure(&look(second, second * 10, second * 5), None)).last().unwrap();
        assert!((98_000..=100_000).contains(&last.ms) && last.is_behind && !last.is_stalled, "{last:?}");
    }

    #[test]
    fn wal_that_has_not_arrived_counts_as_lag_until_a_new_primary_turns_out_to_have_less() {
        let mut meter = LagMeter::default();
        let mut measure = |second, primary| {
            let lag = meter.measure(&ReplaySample { primary: Some(Lsn(primary)), ..look(second, 10, 10) }, None);
            (lag.ms, lag.is_stalled)
        };
        assert_eq!([measure(0, 50), measure(90, 60), measure(91, 10)], [(0, false), (90_000, false), (0, false)]);
    }

    #[test]
    fn half_a_record_is_no_lag_and_a_frozen_replay_is_not_mistaken_for_that() {
        let waiting = |second, received| ReplaySample { awaits_wal: true, ..look(second, received, 8_000) };
        let mut meter = LagMeter::default();
        meter.measure(&waiting(0, PAGE_BYTES), None);
        assert_eq!(meter.measure(&waiting(100, PAGE_BYTES), None), ReplicaLag::default());
        meter.measure(&waiting(101, PAGE_BYTES + 50), None);
        // The primary has switched to the next WAL segment meanwhile.
        assert!(meter.measure(&waiting(170, 16 << 20), None).is_stalled);
    }

    #[test]
    fn a_replica_is_withdrawn_above_the_limit_and_returns_at_half_of_it() {
        let mut meter = LagMeter::default();
        let looks = [(0, 1, 1), (1, 2, 1), (4, 3, 1), (9, 4, 1), (11, 4, 1), (12, 4, 1), (13, 4, 2), (14, 4, 3)];
        let withdrawn = looks.map(|(second, received, replayed)| {
            meter.measure(&look(second, received, replayed), Some(10_000)).is_withdrawn
        });
        assert_eq!(withdrawn, [false, false, false, false, false, true, true, false]);
    }

    #[test]
    fn with_a_limit_a_replica_that_starts_is_withdrawn_until_it_has_caught_up() {
        let mut meter = LagMeter::default();
        let mut is_withdrawn = |second, streams, replayed| {
            let look = ReplaySample { primary: Some(Lsn(900)), streams, ..look(second, replayed, replayed) };
            meter.measure(&look, Some(3_600_000)).is_withdrawn
        };
        assert!(is_withdrawn(0, false, 10) && is_withdrawn(1, true, 10) && is_withdrawn(2, true, 899));
        assert!(!is_withdrawn(3, true, 900));
    }

    #[test]
    fn a_lag_of_days_needs_little_memory() {
        let mut meter = LagMeter::default();
        for second in 1..300_000 {
            meter.measure(&look(second, second + 1, 1), None);
        }
        assert!(meter.marks.len() < 1_000, "{}", meter.marks.len());
    }
}
