//! When the status says that a pool is full.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::agent_api::PoolName;

/// Short waits are the ordinary work of mode `Transaction`.
pub const LONG_WAIT: Duration = Duration::from_secs(1);
/// A burst of clients is not reported.
const REPORTED_AFTER: Duration = Duration::from_secs(60);
/// A pool stays full through a shorter break, such as the one between a client's timeout and its next attempt.
const BREAK: Duration = Duration::from_secs(10);

/// Remembers when the clients of each pool began to wait, and when they last did.
#[derive(Debug, Default)]
pub struct Waits(BTreeMap<PoolName, (Duration, Duration)>);

impl Waits {
    /// Takes the pools in which a client has been waiting for [`LONG_WAIT`] behind other clients, and returns those to report.
    pub fn find_full(&mut self, waiting: impl IntoIterator<Item = PoolName>, now: Duration) -> BTreeSet<PoolName> {
        self.0.retain(|_, (_, last)| now.saturating_sub(*last) < BREAK);
        for pool in waiting {
            self.0.entry(pool).or_insert((now, now)).1 = now;
        }
        let full = self.0.iter().filter(|(_, (first, last))| last.saturating_sub(*first) >= REPORTED_AFTER);
        full.map(|(pool, _)| pool.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a pool is reported, if its clients wait at the seconds that `waits` chooses.
    fn list_reported(waits: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut known = Waits::default();
        let is_reported =
            |at: &u64| !known.find_full(waits(*at).then(PoolName::default), Duration::from_secs(*at)).is_empty();
        (0..300).filter(is_reported).collect()
    }

    #[test]
    fn a_pool_is_full_from_the_first_minute_of_waiting_until_shortly_after_its_end() {
        assert_eq!(list_reported(|at| at <= 100 && at % 5 == 0), Vec::from_iter(60..110));
        assert_eq!(list_reported(|at| at % 80 < 55), [0; 0]);
    }
}
