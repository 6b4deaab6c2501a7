//! When the status says that the CPU limit holds an instance back.

use std::collections::VecDeque;

/// The word needs this long with most periods throttled, in milliseconds.
const BEGINS_MS: u64 = 120_000;
/// It ends after this long with less than a quarter of them throttled.
const ENDS_MS: u64 = 30_000;

/// Remembers the length of the last intervals, and how much of each was throttled.
#[derive(Debug, Default)]
pub struct ThrottleWatch {
    newest_first: VecDeque<(u64, u64)>,
    is_throttled: bool,
}

impl ThrottleWatch {
    /// Takes the next interval, and returns whether to report the instance.
    pub fn note(&mut self, ms: u64, throttled_ms: u64) -> bool {
        self.newest_first.push_front((ms, throttled_ms.min(ms)));
        let window_ms = if self.is_throttled { ENDS_MS } else { BEGINS_MS };
        let (mut all, mut throttled) = (0, 0);
        self.newest_first.retain(|interval| {
            let counts = all < window_ms;
            if counts {
                (all, throttled) = (all + interval.0, throttled + interval.1);
            }
            counts
        });
        if all >= window_ms {
            self.is_throttled = if self.is_throttled { throttled * 4 >= all } else { throttled * 2 > all };
        }
        self.is_throttled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_reported(throttled_ms: impl Fn(u64) -> u64) -> Vec<u64> {
        let mut watch = ThrottleWatch::default();
        (1..=600).filter(|second| watch.note(1_000, throttled_ms(*second))).collect()
    }

    #[test]
    fn the_word_needs_two_minutes_of_throttling_and_ends_soon_after_it() {
        assert_eq!(list_reported(|second| if second <= 200 { 990 } else { 0 }), Vec::from_iter(120..=222));
    }

    #[test]
    fn bursts_and_some_throttled_periods_are_not_reported() {
        assert_eq!(list_reported(|second| if second % 150 < 50 { 1_000 } else { 0 }), [0; 0]);
        assert_eq!(list_reported(|_| 450), [0; 0]);
    }
}
