//! The one rule for a time that some machine's clock has written down: **if it lies in the future, it is not believed**.
//!
//! A clock that was a year ahead for a minute must not stop work or silence a warning for a year. The rule is for times that delay work or
//! a warning. A time that keeps data from being deleted is not subject to it, because keeping too much does no harm.

use jiff::{SignedDuration, Timestamp};

/// Clocks that are in order may differ by this much.
const SKEW: SignedDuration = SignedDuration::from_mins(5);

/// The time of something that has happened, or None if it lies in the future.
#[must_use]
pub fn believe(time: Timestamp, now: Timestamp) -> Option<Timestamp> {
    (time.duration_since(now) <= SKEW).then_some(time)
}

/// Whether a wait that began at `since` is over. A wait that is said to begin in the future is over too.
#[must_use]
pub fn has_passed(wait: SignedDuration, since: Timestamp, now: Timestamp) -> bool {
    believe(since, now).is_none_or(|since| now.duration_since(since) >= wait)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(count: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_mins(count)
    }

    #[test]
    fn a_time_is_believed_unless_it_is_further_ahead_than_good_clocks_differ() {
        let believed = [-900, 0, 5, 6].map(|count| believe(minute(count), minute(0)).is_some());
        assert_eq!(believed, [true, true, true, false]);
        assert_eq!(believe(Timestamp::MAX, Timestamp::MIN), None);
    }

    #[test]
    fn no_wait_lasts_much_longer_than_it_should() {
        let wait = SignedDuration::from_mins(10);
        let passed = [-10, -9, 5, 6].map(|since| has_passed(wait, minute(since), minute(0)));
        assert_eq!(passed, [true, false, false, true]);
    }
}
