//! Decides how much of the primary a load may use, and when it has to yield. Pure.

use pgherd_core::quantity::render_bytes;

const MIB: u64 = 1 << 20;
/// More sessions would take the processors from the application.
const MOST_WORKERS: usize = 4;
/// Creating a table with its long values and its types takes fewer locks than this.
const LOCKS_OF_OBJECT: u64 = 8;
/// A session's caches grow with each table, so it is replaced after so many.
const LARGEST_BATCH: u64 = 250;
/// Commits of the application wait behind this much WAL of the load at most.
const MOST_LAG: u64 = 128 * MIB;

/// How much of something exists, and how much of that is free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Supply {
    pub total: u64,
    pub free: u64,
}

/// What the primary's container has.
#[derive(Clone, Debug, Default)]
pub struct Machine {
    pub processors: usize,
    /// In bytes. None if it has no limit.
    pub memory: Option<Supply>,
    /// In bytes, for the data and for the WAL.
    pub volumes: Vec<Supply>,
}

/// What PostgreSQL has.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Server {
    pub locks: Supply,
    /// The bytes of WAL that no replica has for which commits wait.
    pub lag: u64,
    /// `maintenance_work_mem` in bytes.
    pub sort_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    Go,
    /// The text says what is short, and what helps.
    Wait(String),
    Stop(String),
}

/// What a load allows itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Shares {
    pub workers: usize,
    /// The memory with which each of them builds an index.
    pub sort_bytes: u64,
    /// All of its sessions together hold at most so many locks.
    pub locks: u64,
    /// PostgreSQL's table of locks has room for so many.
    pub all_locks: u64,
}

impl Shares {
    pub(super) fn decide(machine: &Machine, server: &Server) -> Self {
        let free = machine.memory.map_or(u64::MAX, |memory| memory.free);
        let workers = if free < 128 * MIB { 1 } else { machine.processors.clamp(2, MOST_WORKERS) };
        let sort_bytes = server.sort_bytes.min(free / 4 / workers as u64).max(MIB);
        Self { workers, sort_bytes, locks: server.locks.total / 3, all_locks: server.locks.total }
    }

    /// So many objects go into one transaction, if each of them locks `tables` further tables.
    pub(super) fn count_batch(self, tables: u64) -> usize {
        usize::try_from((self.locks / (LOCKS_OF_OBJECT + 2 * tables)).clamp(1, LARGEST_BATCH)).unwrap_or(1)
    }
}

/// It stops while something is left for the application. Before that it waits, because WAL gets archived and a volume can grow.
pub(super) fn decide_pace(machine: &Machine, server: &Server) -> Pace {
    let judge = |supply: Supply, part: u64, limits: [u64; 2], why: String| {
        let reserve = (supply.total / part).clamp(limits[0], limits[1]);
        match supply.free {
            free if free < reserve => Pace::Stop(why),
            free if free < 2 * reserve => Pace::Wait(why),
            _ => Pace::Go,
        }
    };
    let volumes = machine.volumes.iter().map(|volume| {
        let why = format!("a volume of the primary has only {} free. Raise its size", render_bytes(volume.free));
        judge(*volume, 20, [48 * MIB, 2048 * MIB], why)
    });
    let memory = machine.memory.map(|memory| {
        let why = "the primary's memory is nearly full. Raise spec.resources.limits.memory".to_owned();
        judge(memory, 16, [8 * MIB, 128 * MIB], why)
    });
    let locks = (server.locks.free < server.locks.total / 2)
        .then(|| Pace::Wait("half of the primary's locks are in use. Raise max_locks_per_transaction".to_owned()));
    let lag = (server.lag > MOST_LAG).then(|| Pace::Wait("the replicas are behind".to_owned()));
    let rank = |pace: &Pace| match pace {
        Pace::Stop(_) => 0,
        Pace::Wait(_) => 1,
        Pace::Go => 2,
    };
    volumes.chain(memory).chain(locks).chain(lag).min_by_key(rank).unwrap_or(Pace::Go)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decide(volume_mib: u64, memory_mib: u64, locks: u64, lag_mib: u64) -> &'static str {
        let (memory, volume) = (
            Supply { total: 512 * MIB, free: memory_mib * MIB },
            Supply { total: 10_240 * MIB, free: volume_mib * MIB },
        );
        let machine = Machine { processors: 2, memory: Some(memory), volumes: vec![volume] };
        match decide_pace(
            &machine,
            &Server { locks: Supply { total: 6400, free: locks }, lag: lag_mib * MIB, sort_bytes: 0 },
        ) {
            Pace::Go => "go",
            Pace::Wait(_) => "wait",
            Pace::Stop(_) => "stop",
        }
    }

    #[test]
    fn a_load_waits_and_then_stops_before_anything_is_used_up() {
        assert_eq!(decide(1024, 64, 3200, 128), "go");
        assert_eq!([decide(1023, 64, 3200, 0), decide(511, 64, 3200, 0)], ["wait", "stop"]);
        assert_eq!([decide(1024, 63, 3200, 0), decide(1023, 31, 0, 0)], ["wait", "stop"]);
        assert_eq!([decide(1024, 64, 3199, 0), decide(1024, 64, 3200, 129)], ["wait", "wait"]);
        assert_eq!(decide_pace(&Machine::default(), &Server::default()), Pace::Go);
    }

    #[test]
    fn a_small_primary_gets_one_worker_and_small_batches() {
        let server = Server { locks: Supply { total: 1200, free: 1200 }, lag: 0, sort_bytes: 64 * MIB };
        let machine =
            |free| Machine { processors: 16, memory: Some(Supply { total: 0, free: free * MIB }), volumes: Vec::new() };
        let [small, large] = [100, 4096].map(|free| Shares::decide(&machine(free), &server));
        assert_eq!((small.workers, small.sort_bytes, large.workers, large.sort_bytes), (1, 25 * MIB, 4, 64 * MIB));
        assert_eq!([0, 46, 5000].map(|tables| small.count_batch(tables)), [50, 4, 1]);
    }
}
