//! The operator's time limits suit an API server that answers at once. While it is slow, they all grow by the same factor.

use std::time::Duration;

/// The time limits hold unchanged while the API server answers within this time.
const PROMPT: Duration = Duration::from_millis(800);

/// How many times longer than usual the API server needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slowdown(u32);

impl Slowdown {
    /// The API server is fast.
    pub const NONE: Self = Self(1);
    /// An API server that is slower than this counts as unreachable.
    pub const MOST: Self = Self(8);

    /// What an answer that took this long shows.
    #[must_use]
    pub fn of_answer(took: Duration) -> Self {
        let factor = u32::try_from(took.as_millis().div_ceil(PROMPT.as_millis())).unwrap_or(u32::MAX);
        Self(factor).clamp(Self::NONE, Self::MOST)
    }

    /// The time limit that takes the place of `limit`.
    #[must_use]
    pub fn stretch(self, limit: Duration) -> Duration {
        limit * self.0
    }
}

impl Default for Slowdown {
    fn default() -> Self {
        Self::NONE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_grows_with_the_time_of_an_answer_up_to_a_bound() {
        let stretched = |ms| Slowdown::of_answer(Duration::from_millis(ms)).stretch(Duration::from_secs(1)).as_secs();
        assert_eq!([0, 800, 801, 3_100, 60_000].map(stretched), [1, 1, 2, 4, 8]);
    }
}
