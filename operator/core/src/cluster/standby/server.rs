//! Whether a follower may stream from a running server, and how much WAL it may hold there.

use crate::{
    agent_api::Reached,
    postgres::{amount::parse_shown_bytes, content::Content},
};

/// Without a limit of its own, the source keeps at most this multiple of its `max_wal_size`. pgherd can't see its free space.
const WAL_SIZES: u64 = 4;

/// Whether `synchronous_standby_names` lets a receiver of this name acknowledge commits. The source's failover could lose those commits.
#[must_use]
pub fn counts_as_synchronous(names: &str, receiver: &str) -> bool {
    names
        .split([',', '(', ')'])
        .map(|name| name.trim().trim_matches('"'))
        .any(|name| name == "*" || name.eq_ignore_ascii_case(receiver))
}

/// The most bytes of WAL that a follower's slot may hold, from these two settings of the source.
#[must_use]
pub fn find_wal_limit(max_slot_wal_keep_size: &str, max_wal_size: &str) -> Option<u64> {
    let own = parse_shown_bytes(max_slot_wal_keep_size);
    // The source keeps about `max_wal_size` anyway.
    parse_shown_bytes(max_wal_size).map(|size| own.map_or(size.saturating_mul(WAL_SIZES), |own| own.max(size)))
}

/// Whether a follower that needs the last `behind` bytes of WAL holds a slot. A slot that was dropped does not return right at the limit.
#[must_use]
pub fn holds_slot(has_slot: bool, behind: u64, limit: u64) -> bool {
    behind <= if has_slot { limit } else { limit / 2 }
}

/// Whether the follower has replayed WAL that the source lacks. Read the follower's position first.
#[must_use]
pub fn has_forked(reached: &Reached, source: &Content) -> bool {
    reached.lsn > source.lsn || !source.history.contains(reached.timeline, reached.lsn)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_star_and_the_own_name_make_a_follower_synchronous() {
        for names in ["*", "ANY 1 (*)", "FIRST 2 (a, \"*\")", "a,PGHERD_C_0", "1(\"pgherd_c_0\")"] {
            assert!(counts_as_synchronous(names, "pgherd_c_0"), "{names}");
        }
        for names in ["", "ANY 1 (a, b)", "pgherd_c_01", "\"a*\""] {
            assert!(!counts_as_synchronous(names, "pgherd_c_0"), "{names}");
        }
    }

    #[test]
    fn the_source_can_set_its_own_limit_for_the_slot() {
        assert_eq!(find_wal_limit("-1", "1GB"), Some(4 << 30));
        assert_eq!(find_wal_limit("50GB", "1GB"), Some(50 << 30));
        assert_eq!(find_wal_limit("0", "80MB"), Some(80 << 20));
        assert_eq!(
            [(true, 100), (true, 101), (false, 100), (false, 50)].map(|(has, behind)| holds_slot(has, behind, 100)),
            [true, false, false, true]
        );
    }
}
