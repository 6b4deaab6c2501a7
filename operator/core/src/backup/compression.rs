//! The level of zstd that a backup is compressed with: one for all of it.

/// The fastest level that may be asked for; hardly more than a copy.
pub const LOWEST_LEVEL: i32 = -50;
/// The highest level that may be asked for.
pub const HIGHEST_LEVEL: i32 = 19;
/// What higher levels save on the way to a slow store hardly pays for them, see docs/developers/decisions.md, no. 11.
pub const DEFAULT_LEVEL: i32 = 1;

/// The bounds are not usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LevelError {
    /// A level that is not known, or 0, by which zstd means another one.
    #[error("{0} is not a level: it must be {LOWEST_LEVEL} to {HIGHEST_LEVEL} and not 0")]
    Unknown(i32),
    /// The lowest level is above the highest.
    #[error("the lowest level, {lowest}, is above the highest, {highest}")]
    Crossed {
        /// As given.
        lowest: i32,
        /// As given.
        highest: i32,
    },
}

/// [`DEFAULT_LEVEL`], or the bound that keeps it away.
///
/// # Errors
/// [`LevelError`].
pub fn choose_level(lowest: Option<i32>, highest: Option<i32>) -> Result<i32, LevelError> {
    let is_level = |level: i32| level != 0 && (LOWEST_LEVEL..=HIGHEST_LEVEL).contains(&level);
    if let Some(level) = [lowest, highest].into_iter().flatten().find(|level| !is_level(*level)) {
        return Err(LevelError::Unknown(level));
    }
    match (lowest, highest) {
        (Some(lowest), Some(highest)) if lowest > highest => Err(LevelError::Crossed { lowest, highest }),
        _ => Ok(DEFAULT_LEVEL.max(lowest.unwrap_or(LOWEST_LEVEL)).min(highest.unwrap_or(HIGHEST_LEVEL))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_is_1_unless_a_bound_keeps_it_away() {
        for (lowest, highest, level) in [
            (None, None, 1),
            (Some(-7), Some(9), 1),
            (Some(3), None, 3),
            (Some(3), Some(6), 3),
            (None, Some(-3), -3),
            (Some(-50), Some(-3), -3),
            (Some(19), Some(19), 19),
        ] {
            assert_eq!(choose_level(lowest, highest), Ok(level), "{lowest:?} {highest:?}");
        }
    }

    #[test]
    fn bounds_that_cross_and_levels_that_are_none_are_refused() {
        for (lowest, highest) in
            [(Some(0), Some(3)), (None, Some(0)), (Some(3), Some(1)), (Some(-51), None), (None, Some(20))]
        {
            assert!(choose_level(lowest, highest).is_err(), "{lowest:?} {highest:?}");
        }
    }
}
