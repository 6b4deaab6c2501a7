//! Whether a replica outside the cluster still replays. PostgreSQL keeps streaming to a replica whose replay has paused.

use crate::postgres::lsn::Lsn;

/// A query on the replica holds its replay for 30 seconds by default, and an idle primary completes its last record within 15.
pub const STALLED_AFTER_MS: u64 = 60_000;

/// Since when the replay has stood at one position although there was more WAL.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplayWatch(Option<(Lsn, u64)>);

impl ReplayWatch {
    /// Notes one look, and says whether the replay is stalled. `replayed` is None while no replica reports a position.
    pub fn is_stalled(&mut self, replayed: Option<Lsn>, wal_end: Lsn, now_ms: u64) -> bool {
        let behind = replayed.filter(|replayed| *replayed < wal_end);
        self.0 = behind.map(|at| self.0.filter(|(known, _)| *known == at).unwrap_or((at, now_ms)));
        self.0.is_some_and(|(_, since_ms)| now_ms.saturating_sub(since_ms) >= STALLED_AFTER_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_minute_with_wal_to_replay_and_no_progress_is_a_stall() {
        let mut watch = ReplayWatch::default();
        for (second, replayed, wal_end, expected) in [
            (0, Some(5), 5, false),
            // The idle time before the write does not count.
            (600, Some(5), 9, false),
            (659, Some(6), 9, false),
            (718, Some(6), 20, false),
            (719, Some(6), 20, true),
            (720, Some(7), 20, false),
            (750, None, 20, false),
            (900, Some(7), 20, false),
        ] {
            assert_eq!(watch.is_stalled(replayed.map(Lsn), Lsn(wal_end), second * 1_000), expected, "at {second}");
        }
    }
}
