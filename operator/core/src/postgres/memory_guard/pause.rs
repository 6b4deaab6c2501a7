//! When the memory guard pauses the sessions.
//!
//! A victim needs processor time to end, and a crowd of growing queries leaves it little. They would use up the reserve meanwhile. The
//! kernel would then evict the guard's own code, and kill before the guard can act again.

use std::time::Duration;

use super::{DANGEROUS_GROWTH, END_TIMEOUT, Memory};

/// No pause lasts longer, whatever the victims do.
const PAUSE_TIMEOUT: Duration = END_TIMEOUT;
/// For this time, a level of memory at which a pause has ended causes no further one.
const TOLERATED_FOR: Duration = Duration::from_secs(10);

/// Whether the sessions are paused. Times count from any fixed moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The sessions run.
    Off {
        /// When `tolerated` was set.
        since: Duration,
        /// The used bytes above which the memory counts as growing.
        tolerated: u64,
    },
    /// Only the victims and the server's own processes run.
    On {
        /// When the pause began.
        since: Duration,
        /// The used bytes at that time.
        used: u64,
    },
}

/// What the guard is doing about a shortage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relief {
    /// It waits for the sizes of the clients.
    Measuring,
    /// A victim is at work on its end.
    Ending,
    /// There is no victim, or all of them sleep. They may be waiting for a lock of a paused session.
    Nothing,
}

impl Default for Pause {
    fn default() -> Self {
        Self::Off { since: Duration::ZERO, tolerated: 0 }
    }
}

impl Pause {
    /// Whether the sessions are paused.
    #[must_use]
    pub fn is_on(self) -> bool {
        matches!(self, Self::On { .. })
    }

    /// A pause begins above so many used bytes. None during a pause.
    #[must_use]
    pub fn threshold(self, memory: Memory) -> Option<u64> {
        let Self::Off { tolerated, .. } = self else { return None };
        Some((memory.limit - memory.reserve()).max(tolerated + DANGEROUS_GROWTH))
    }

    /// A pause begins when the memory grows within the reserve.
    #[must_use]
    pub fn decide_start(self, memory: Memory, now: Duration) -> Self {
        match self {
            _ if self.threshold(memory).is_some_and(|threshold| memory.used > threshold) => {
                Self::On { since: now, used: memory.used }
            }
            Self::Off { since, tolerated } if memory.has_room() || now.saturating_sub(since) >= TOLERATED_FOR => {
                Self::Off { since: now, tolerated: tolerated.min(memory.used) }
            }
            Self::Off { .. } | Self::On { .. } => self,
        }
    }

    /// A pause lasts only while it helps.
    #[must_use]
    pub fn decide_end(self, memory: Memory, relief: Relief, now: Duration) -> Self {
        let Self::On { since, .. } = self else { return self };
        let is_over = relief == Relief::Nothing || memory.has_room() || now.saturating_sub(since) >= PAUSE_TIMEOUT;
        if is_over { Self::Off { since: now, tolerated: memory.used } } else { self }
    }

    /// Whether the sessions were paused after that time, so that their sizes have to be read again.
    #[must_use]
    pub fn began_after(self, time: Duration) -> bool {
        matches!(self, Self::On { since, .. } if since > time)
    }

    /// Whether victims may be chosen by the sizes that were asked for at `asked_at`, and came with the memory `earlier`.
    /// A pause gives the time to wait for exact sizes, unless something else keeps growing.
    #[must_use]
    pub fn may_rely_on(self, memory: Memory, earlier: Memory, asked_at: Duration) -> bool {
        match self {
            Self::On { used, .. } if memory.used <= used + memory.reserve() / 4 => !self.began_after(asked_at),
            Self::On { .. } | Self::Off { .. } => memory.may_rely_on(earlier),
        }
    }
}

impl Memory {
    /// One reserve is not enough, because cgroup v1 no longer counts a part of the memory that an exiting process still holds.
    fn has_room(self) -> bool {
        self.free() >= self.reserve() * 2
    }
}

#[cfg(test)]
mod tests {
    use super::{super::MIB, Relief::*, *};

    /// The limit is 500 MiB, so the reserve begins at 450.
    fn at(used_mib: u64) -> Memory {
        Memory { limit: 500 * MIB, used: used_mib * MIB }
    }

    /// Each step has its millisecond, the used MiB and the relief. The result has `#` for a step that ends paused, `|` for one in which
    /// a pause ends, and `.` for one without a pause.
    fn draw(steps: &[(u64, u64, Relief)]) -> String {
        let mut pause = Pause::default();
        let step = |&(millisecond, used_mib, relief): &(u64, u64, Relief)| {
            let (memory, now) = (at(used_mib), Duration::from_millis(millisecond));
            let started = pause.decide_start(memory, now);
            pause = started.decide_end(memory, relief, now);
            match (started.is_on(), pause.is_on()) {
                (_, true) => '#',
                (true, false) => '|',
                (false, false) => '.',
            }
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn nobody_is_paused_outside_the_reserve() {
        assert_eq!(draw(&[(0, 60, Measuring), (2, 300, Measuring), (4, 450, Measuring), (6, 450, Ending)]), "....");
    }

    #[test]
    fn a_crowd_waits_until_each_victim_is_gone() {
        let first = [(0, 455, Measuring), (4, 455, Ending), (8, 430, Ending), (12, 415, Nothing)];
        let second = [(14, 440, Nothing), (16, 451, Measuring), (20, 451, Ending)];
        assert_eq!(draw(&[&first[..], &second[..]].concat()), "###|.##");
    }

    #[test]
    fn nobody_waits_for_the_rest_of_a_large_victim() {
        assert_eq!(draw(&[(0, 455, Ending), (10, 400, Ending), (20, 300, Ending)]), "#|.");
    }

    #[test]
    fn a_victim_that_sleeps_gets_its_lock_and_further_growth_is_paused_again() {
        assert_eq!(draw(&[(0, 455, Ending), (2, 455, Nothing), (4, 456, Nothing), (6, 460, Measuring)]), "#|.#");
    }

    #[test]
    fn a_pause_ends_even_if_the_victim_or_the_sizes_never_do() {
        for relief in [Measuring, Ending] {
            assert_eq!(draw(&[0, 2_999, 3_000, 3_002].map(|time| (time, 455, relief))), "##|.", "{relief:?}");
        }
    }

    #[test]
    fn a_lasting_shortage_without_victims_is_not_paused_again_and_again() {
        let levels = [(0, 460), (2, 440), (4, 460), (6, 461), (20_000, 460), (40_000, 460)];
        assert_eq!(draw(&levels.map(|(time, used)| (time, used, Nothing))), "|.....");
    }

    #[test]
    fn a_tolerated_level_is_forgotten_when_the_shortage_is_over() {
        for (time, used) in [(2, 390), (10_000, 440)] {
            assert_eq!(draw(&[(0, 470, Nothing), (time, used, Nothing), (time + 2, 455, Measuring)]), "|.#");
        }
    }

    #[test]
    fn victims_are_chosen_by_the_sizes_from_the_pause_unless_the_memory_still_grows() {
        let time = Duration::from_millis;
        let pause = Pause::default().decide_start(at(460), time(10));
        assert!(!pause.may_rely_on(at(460), at(460), time(9)), "sessions have grown while they were read");
        assert!(pause.may_rely_on(at(460), at(460), time(10)));
        assert!(pause.may_rely_on(at(475), at(440), time(9)));
    }
}
