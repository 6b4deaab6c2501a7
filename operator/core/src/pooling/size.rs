//! How many server connections a pool may have in mode `Session`, where each client needs one.

/// PgBouncer's own `default_pool_size`. No pool is ever smaller.
pub const USUAL_SIZE: u32 = 20;

/// What a pooler has found out about its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// `max_connections`, or the connection limit of a role or a database if that is lower.
    pub limit: u32,
    /// The connections that ordinary roles could still open.
    pub free: u32,
    /// How many pools each pod has, or may get: one for each role that can log in, or for each database.
    pub pools: u32,
}

/// The size of each pool of one pod, whose largest pool has `in_use` connections.
///
/// A session can't be taken back once it has a connection. So a pool that nobody uses yet gets its share too. The pools together leave
/// a fifth of the limit to direct clients, and take no more if those clients need more than that.
#[must_use]
pub fn decide_pool_size(room: Room, pods: u32, in_use: u32) -> u32 {
    let pools = pods.saturating_mul(room.pools).max(1);
    let share = (room.limit - room.limit / 5) / pools;
    let growth = room.free.saturating_sub(room.limit / 10) / pools;
    share.min(in_use + growth).max(USUAL_SIZE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pools_grow_only_while_all_of_them_leave_room_for_direct_clients() {
        let usual = Room { limit: 100, free: 52, pools: 1 };
        assert_eq!(decide_pool_size(usual, 2, 20), 40);
        assert_eq!(decide_pool_size(Room { free: 72, ..usual }, 1, 20), 80);
        assert_eq!(decide_pool_size(Room { pools: 2, ..usual }, 2, 20), 20);
        assert_eq!(decide_pool_size(Room { limit: 500, free: 450, pools: 2 }, 2, 20), 100);
        assert_eq!(decide_pool_size(Room { free: 20, ..usual }, 2, 20), 25, "direct clients use much");
    }

    #[test]
    fn no_pool_is_smaller_than_pgbouncers_own() {
        assert_eq!(decide_pool_size(Room { limit: 10, free: 0, pools: 9 }, 50, 0), USUAL_SIZE);
    }
}
