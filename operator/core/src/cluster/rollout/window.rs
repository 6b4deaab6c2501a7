//! The times at which a rollout may begin.

use jiff::{SignedDuration, Timestamp};

use crate::backup::schedule::Schedule;

/// A time that comes again and again.
#[derive(Clone, Debug)]
pub struct Window {
    /// When it opens.
    pub opens: Schedule,
    /// For how long it stays open.
    pub lasts: SignedDuration,
}

/// Whether one of them is open. Without any it is always time.
#[must_use]
pub fn is_time(windows: &[Window], now: Timestamp) -> bool {
    let is_open =
        |window: &Window| now.checked_sub(window.lasts).is_ok_and(|since| window.opens.due(since, now, None).is_some());
    windows.is_empty() || windows.iter().any(is_open)
}

/// When the next one opens.
#[must_use]
pub fn next_opening(windows: &[Window], now: Timestamp) -> Option<Timestamp> {
    windows.iter().filter_map(|window| window.opens.next_after(now)).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn a_window_is_open_from_its_time_on_for_as_long_as_it_lasts() {
        let saturdays = Schedule::parse("0 2 * * 6", Some("Europe/Berlin")).unwrap();
        let windows = [Window { opens: saturdays, lasts: SignedDuration::from_hours(4) }];
        // In winter Berlin is an hour ahead.
        for (time, expected) in [
            ("2026-01-10T00:59:59Z", false),
            ("2026-01-10T01:00:00Z", true),
            ("2026-01-10T04:59:59Z", true),
            ("2026-01-10T05:00:00Z", false),
            ("2026-01-11T02:00:00Z", false),
        ] {
            assert_eq!(is_time(&windows, at(time)), expected, "{time}");
        }
        assert_eq!(next_opening(&windows, at("2026-01-10T02:00:00Z")), Some(at("2026-01-17T01:00:00Z")));
        assert!(is_time(&[], at("2026-01-10T00:00:00Z")));
    }
}
