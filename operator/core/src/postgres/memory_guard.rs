//! Which clients must end when an instance runs out of memory. The kernel would kill a process, and that ends all sessions.
//!
//! Only memory that is really used counts. PostgreSQL allocates much that it never uses, so a limit on allocations would refuse
//! statements that fit.

mod pace;
mod pause;

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

pub use self::{
    pace::Pace,
    pause::{Pause, Relief},
};

const MIB: u64 = 1 << 20;
/// A smaller client frees little, so it is ended only when half of the reserve is gone too.
const SMALL_CLIENT: u64 = 4 * MIB;
/// An idle session loses no work by ending, so it is chosen before a busy one of up to this many times its size.
const IDLE_WEIGHT: u64 = 2;
/// A client that takes this much more during a shortage could use up the reserve before the others have ended.
const DANGEROUS_GROWTH: u64 = 2 * MIB;
/// After this time, the guard no longer counts on the memory of a client that it has told to end.
const END_TIMEOUT: Duration = Duration::from_secs(3);

/// The memory of the container, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// Above this, the kernel kills.
    pub limit: u64,
    /// What the kernel can't take back. The cache of files does not count.
    pub used: u64,
}

/// A process that works for a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Client {
    /// Its process ID.
    pub pid: i32,
    /// The process ID of the session that a parallel worker works for. Other clients have their own ID here.
    pub leader: i32,
    /// What it is.
    pub kind: ClientKind,
    /// The bytes that it would free by ending.
    pub size: u64,
}

/// What a [`Client`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// A session that runs a statement or has an open transaction, or one of its parallel workers.
    BusySession,
    /// A session between two transactions.
    IdleSession,
    /// A program in the container, such as psql.
    Program,
    /// A process that is exiting. The kernel no longer shows its size, although it may still hold the memory.
    Exiting,
}

impl Memory {
    /// This part of the limit is kept for the code of the programs, and for the time that a client needs to end. Without it, the
    /// kernel evicts the agent's code, and the agent is then too slow to renew the Lease.
    fn reserve(self) -> u64 {
        (self.limit / 32).clamp(64 * MIB, 256 * MIB).min(self.limit / 10)
    }

    fn free(self) -> u64 {
        self.limit.saturating_sub(self.used)
    }

    /// Whether a part of the reserve is in use.
    #[must_use]
    pub fn is_short(self) -> bool {
        self.free() < self.reserve()
    }

    /// Whether a shortage could begin within moments.
    #[must_use]
    pub fn is_tight(self) -> bool {
        self.free() < self.reserve() * 4
    }

    /// Whether the sizes that the clients had at `earlier` have to be read again.
    #[must_use]
    pub fn outdates(self, earlier: Self) -> bool {
        let tolerance = if self.is_short() { MIB } else { self.reserve() / 4 };
        self.is_short() != earlier.is_short() || (self.is_tight() && self.used.abs_diff(earlier.used) > tolerance)
    }

    /// Whether victims may be chosen by the sizes from `earlier`. Outdated sizes will do only if there is no time to wait for new ones.
    fn may_rely_on(self, earlier: Self) -> bool {
        !self.outdates(earlier) || (earlier.is_tight() && self.free() < self.reserve() * 7 / 8)
    }
}

/// The clients that were told to end and still exist.
#[derive(Clone, Debug, Default)]
pub struct Victims {
    /// By process ID: when it was told, and its last known size.
    ending: BTreeMap<i32, (Duration, u64)>,
    /// The size that each client had when the first of them was chosen.
    sizes_before: BTreeMap<i32, u64>,
}

impl Victims {
    /// The clients that must end now. `now` is the time since any fixed moment.
    pub fn choose(&mut self, memory: Memory, clients: &[Client], now: Duration) -> Vec<Client> {
        let expected = self.count_expected(clients, now);
        if expected == 0 {
            self.sizes_before = clients.iter().map(|client| (client.pid, client.size)).collect();
        }
        if !memory.is_short() {
            return Vec::new();
        }
        let mut others = clients.to_vec();
        others.retain(|client| client.kind != ClientKind::Exiting && !self.ending.contains_key(&client.pid));
        others.sort_by_key(|client| {
            Reverse(client.size.saturating_mul(if client.kind == ClientKind::IdleSession { IDLE_WEIGHT } else { 1 }))
        });
        let (reserve, free) = (memory.reserve(), memory.free().saturating_add(expected));
        let mut chosen = choose_enough(&others, SMALL_CLIENT, free, reserve)
            .or_else(|| choose_enough(&others, 0, free, reserve / 2))
            .unwrap_or_default();
        if chosen.is_empty() && memory.free() < reserve * 3 / 4 {
            chosen.extend(others.iter().find(|client| self.has_grown(client)));
        }
        self.ending.extend(chosen.iter().map(|client| (client.pid, (now, client.size))));
        chosen
    }

    /// The processes that must run so that the memory becomes free: the victims that are still counted on, and the other processes of
    /// their parallel queries.
    #[must_use]
    pub fn list_ending(&self, clients: &[Client], now: Duration) -> Vec<i32> {
        let is_awaited = |client: &&Client| {
            self.ending.get(&client.pid).is_some_and(|(told, _)| now.saturating_sub(*told) < END_TIMEOUT)
        };
        let leaders = Vec::from_iter(clients.iter().filter(is_awaited).map(|victim| victim.leader));
        clients.iter().filter(|client| leaders.contains(&client.leader)).map(|client| client.pid).collect()
    }

    /// Forgets the victims that are gone, and returns the bytes that the others are about to free.
    fn count_expected(&mut self, clients: &[Client], now: Duration) -> u64 {
        self.ending.retain(|pid, (_, size)| {
            let Some(client) = clients.iter().find(|client| client.pid == *pid) else { return false };
            if client.kind != ClientKind::Exiting {
                *size = client.size;
            }
            true
        });
        self.ending.values().filter(|(told, _)| now.saturating_sub(*told) < END_TIMEOUT).map(|(_, size)| size).sum()
    }

    fn has_grown(&self, client: &Client) -> bool {
        let before = self.sizes_before.get(&client.pid).copied().unwrap_or_default();
        client.size >= before.max(SMALL_CLIENT).saturating_add(DANGEROUS_GROWTH)
    }
}

/// The first clients of at least the size `smallest` whose end makes `wanted` bytes free. None if ending all of them would not help.
fn choose_enough(ranked: &[Client], smallest: u64, mut free: u64, wanted: u64) -> Option<Vec<Client>> {
    let (mut candidates, mut chosen) = (ranked.iter().filter(|client| client.size >= smallest), Vec::new());
    while free < wanted {
        let client = candidates.next()?;
        free = free.saturating_add(client.size);
        chosen.push(*client);
    }
    Some(chosen)
}

#[cfg(test)]
mod tests {
    use super::{ClientKind::*, *};

    /// Chooses among clients with the process IDs 1, 2 and so on. The limit is 500 MiB, so the reserve is 50.
    fn choose(victims: &mut Victims, second: u64, used_mib: u64, sizes_mib: &[(ClientKind, u64)]) -> Vec<i32> {
        let clients =
            (1..).zip(sizes_mib).map(|(pid, (kind, size))| Client { pid, leader: pid, kind: *kind, size: size * MIB });
        let memory = Memory { limit: 500 * MIB, used: used_mib * MIB };
        let chosen = victims.choose(memory, &clients.collect::<Vec<_>>(), Duration::from_secs(second));
        chosen.iter().map(|client| client.pid).collect()
    }

    fn choose_first(used_mib: u64, sizes_mib: &[(ClientKind, u64)]) -> Vec<i32> {
        choose(&mut Victims::default(), 0, used_mib, sizes_mib)
    }

    #[test]
    fn nobody_ends_while_a_tenth_of_any_limit_is_free() {
        for limit in [100, 256, 512, 1024, 65_536].map(|mib| mib * MIB) {
            let client = Client { pid: 1, leader: 1, kind: BusySession, size: limit / 2 };
            let choose = |used| Victims::default().choose(Memory { limit, used }, &[client], Duration::ZERO);
            assert_eq!((choose(limit / 10 * 9), choose(limit - MIB)), (vec![], vec![client]), "{limit}");
        }
    }

    #[test]
    fn the_largest_client_ends_alone_even_if_it_is_a_program() {
        assert_eq!(choose_first(455, &[(IdleSession, 22), (Program, 300), (BusySession, 40)]), [2]);
    }

    #[test]
    fn the_idle_sessions_of_a_pool_end_until_there_is_room() {
        let pool = [(BusySession, 10), (IdleSession, 7), (IdleSession, 7), (IdleSession, 7)];
        assert_eq!(choose_first(460, &pool), [2, 3]);
    }

    #[test]
    fn nobody_ends_for_a_shortage_that_this_would_not_cure() {
        let small = [(IdleSession, 3); 4];
        assert_eq!(choose_first(460, &small), [0; 0], "small sessions may use half of the reserve");
        assert_eq!(choose_first(480, &small), [1, 2]);
        assert_eq!(choose_first(490, &small), [0; 0]);
    }

    #[test]
    fn a_victim_gets_time_to_end_unless_another_client_keeps_growing() {
        let (victims, innocent) = (&mut Victims::default(), (BusySession, 60));
        assert_eq!(choose(victims, 0, 451, &[(BusySession, 200), innocent, (BusySession, 20)]), [1]);
        assert_eq!(choose(victims, 0, 471, &[(BusySession, 220), innocent, (BusySession, 20)]), [0; 0]);
        assert_eq!(choose(victims, 1, 471, &[(Exiting, 0), innocent, (BusySession, 20)]), [0; 0]);
        assert_eq!(choose(victims, 1, 476, &[(Exiting, 0), innocent, (BusySession, 25)]), [3]);
        assert_eq!(choose(victims, 5, 476, &[(Exiting, 0), innocent, (BusySession, 25)]), [2], "the victims hang");
    }

    #[test]
    fn a_whole_parallel_query_must_run_while_one_of_its_processes_ends() {
        for largest in [1, 2] {
            let clients = [(1, 1), (2, 1), (3, 1), (4, 4), (5, 4)].map(|(pid, leader)| Client {
                pid,
                leader,
                kind: BusySession,
                size: if pid == largest { 90 * MIB } else { 20 * MIB },
            });
            let mut victims = Victims::default();
            victims.choose(Memory { limit: 500 * MIB, used: 455 * MIB }, &clients, Duration::ZERO);
            assert_eq!(victims.list_ending(&clients, Duration::ZERO), [1, 2, 3]);
            assert_eq!(victims.list_ending(&clients, END_TIMEOUT), [0; 0], "the victim hangs");
        }
    }

    #[test]
    fn outdated_sizes_count_only_in_a_hurry_and_never_if_they_are_from_before_the_growth() {
        let at = |used_mib| Memory { limit: 1024 * MIB, used: used_mib * MIB };
        assert!(!at(600).outdates(at(300)), "far from the limit, the clients are not read more often");
        assert!(at(900).outdates(at(880)));
        assert!(at(962).may_rely_on(at(962)));
        assert!(!at(962).may_rely_on(at(950)));
        assert!(at(970).may_rely_on(at(950)));
        assert!(!at(970).may_rely_on(at(300)));
    }
}
