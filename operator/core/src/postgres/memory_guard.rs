//! Which client sessions must give way when an instance runs out of memory. The kernel would kill a process, and that ends all sessions.
//!
//! There are two means. Each session has an allowance, and an allocation beyond it fails with PostgreSQL's own error "out of memory". That
//! alone is not enough, because a process can use pages that it has allocated earlier, and several sessions can use their allowances at
//! the same time. So the largest session is terminated when half of the reserve is gone.

use std::time::Duration;

const MIB: u64 = 1 << 20;
/// A session may always grow to this size, and a smaller one is never terminated. It would free too little.
const SMALL_SESSION: u64 = 8 * MIB;
/// A session that is this many times as large as another one has to give way to it.
const MUCH_LARGER: u64 = 2;
/// The sessions together are assumed to take at most this many bytes in a millisecond.
const FASTEST_GROWTH: u64 = 4 * MIB;
/// The guard measures at most this often.
pub const SHORTEST_PAUSE: Duration = Duration::from_millis(2);

/// The memory of the container, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// Above this, the kernel kills.
    pub limit: u64,
    /// What the kernel can't take back, and the agent's code. The cache of other files does not count.
    pub used: u64,
}

/// A client's session, or one of its parallel workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Client {
    /// Its process.
    pub pid: i32,
    /// The bytes that it would free by ending.
    pub private: u64,
}

impl Memory {
    /// This part of the limit stays free for the other processes, and for the time that a session needs to give its memory back.
    #[must_use]
    pub fn reserve(self) -> u64 {
        (self.limit / 32).clamp(24 * MIB, 256 * MIB)
    }

    /// What the sessions may still take.
    #[must_use]
    pub fn free(self) -> u64 {
        self.limit.saturating_sub(self.used).saturating_sub(self.reserve())
    }

    /// The time until the next measurement. The sessions can't use up the free memory within it.
    #[must_use]
    pub fn pause(self) -> Duration {
        Duration::from_millis(self.free() / FASTEST_GROWTH).clamp(SHORTEST_PAUSE, Duration::from_secs(1))
    }

    /// Whether allowances that were given at `earlier` have to be given again.
    #[must_use]
    pub fn differs_from(self, earlier: Self) -> bool {
        self.limit != earlier.limit || self.used.abs_diff(earlier.used) > self.tolerance()
    }

    /// A change by fewer bytes needs no new allowances.
    #[must_use]
    pub fn tolerance(self) -> u64 {
        (self.free() / 8).max(MIB)
    }

    /// Whether a session of this size could use up its allowance by a few allocations of its own size.
    #[must_use]
    pub fn is_large(self, private: u64) -> bool {
        private >= SMALL_SESSION && self.is_tight_for(private)
    }

    /// Whether the free memory is less than four times this size.
    fn is_tight_for(self, private: u64) -> bool {
        private > self.free() / 4
    }

    /// How many more bytes `client` may allocate: the free memory, and that of the sessions that have to give way to it.
    ///
    /// A small session gets half as much again. It may double a buffer before it is seen again, and never use that buffer's second half.
    #[must_use]
    pub fn allowance(self, client: Client, clients: &[Client]) -> u64 {
        let larger = clients.iter().filter(|other| other.private > client.private.saturating_mul(MUCH_LARGER));
        let allowance = self.free().saturating_add(larger.map(|other| other.private).sum());
        let unused = if self.is_tight_for(client.private) { 0 } else { self.free() / 2 };
        allowance.saturating_add(unused).max(SMALL_SESSION.saturating_sub(client.private))
    }

    /// The allowance that a new process inherits. It is generous, because the process may turn out to be no client.
    #[must_use]
    pub fn first_allowance(self, clients: &[Client]) -> u64 {
        self.allowance(Client { pid: 0, private: 0 }, clients).max(self.limit / 2)
    }
}

/// The sessions that were told to end and still exist.
#[derive(Clone, Debug, Default)]
pub struct Victims {
    pids: Vec<i32>,
    /// The memory in use when the last one was chosen.
    used: u64,
}

impl Victims {
    /// The session that must be terminated now, if any. While earlier victims are still ending, another one is chosen only if the
    /// shortage has grown.
    pub fn choose(&mut self, memory: Memory, clients: &[Client]) -> Option<Client> {
        self.pids.retain(|pid| clients.iter().any(|client| client.pid == *pid));
        let is_short = memory.limit.saturating_sub(memory.used) < memory.reserve() / 2;
        let has_grown = memory.used > self.used.saturating_add(memory.reserve() / 16);
        if !is_short || !(self.pids.is_empty() || has_grown) {
            return None;
        }
        let candidates =
            clients.iter().filter(|client| client.private >= SMALL_SESSION && !self.pids.contains(&client.pid));
        let victim = *candidates.max_by_key(|client| client.private)?;
        self.pids.push(victim.pid);
        self.used = memory.used;
        Some(victim)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn memory(used_mib: u64) -> Memory {
        Memory { limit: 1024 * MIB, used: used_mib * MIB }
    }

    fn clients(sizes_mib: &[u64]) -> Vec<Client> {
        (1..).zip(sizes_mib).map(|(pid, size)| Client { pid, private: size * MIB }).collect()
    }

    fn allowances(used_mib: u64, sizes_mib: &[u64]) -> Vec<u64> {
        let clients = clients(sizes_mib);
        clients.iter().map(|client| memory(used_mib).allowance(*client, &clients) / MIB).collect()
    }

    #[test]
    fn a_large_session_may_take_all_but_the_reserve_and_a_small_one_may_allocate_more() {
        assert_eq!(allowances(400, &[300]), [592]);
        assert_eq!(allowances(100, &[2]), [892 + 446]);
        assert_eq!(memory(100).first_allowance(&clients(&[2])), (894 + 446) * MIB);
    }

    #[test]
    fn only_the_largest_sessions_are_refused_when_the_memory_is_used_up() {
        assert_eq!(allowances(992, &[500, 300, 40, 2]), [0, 0, 800, 840]);
        assert_eq!(allowances(992, &[3, 3, 3]), [5, 5, 5], "small sessions go on");
        assert_eq!(memory(1000).first_allowance(&[]), 512 * MIB, "so do the server's own new processes");
    }

    #[test]
    fn the_largest_session_is_terminated_and_the_next_one_only_if_that_was_not_enough() {
        let (all, mut victims) = (clients(&[200, 500, 100, 7]), Victims::default());
        let mut choose =
            |used_mib, clients: &[Client]| victims.choose(memory(used_mib), clients).map(|victim| victim.pid);
        assert_eq!(choose(1000, &all), None);
        assert_eq!(choose(1010, &all), Some(2));
        assert_eq!(choose(1011, &all), None, "it needs time to end");
        assert_eq!(choose(1014, &all), Some(1));
        assert_eq!(choose(1014, &all[2..]), Some(3));
        assert_eq!(choose(1020, &all[3..]), None, "ending a small session would not help");
    }
}
