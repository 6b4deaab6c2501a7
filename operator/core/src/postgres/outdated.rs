//! What a running server has otherwise than its configuration says, and whom that concerns. Pure.

use std::collections::BTreeMap;

use super::{conf::find_configured, harmful::SIZED, standby_minimums};

/// Names of parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outdated {
    /// Another value comes with the next start.
    pub restart: Vec<String>,
    /// Higher than configured, of what a standby must have as high as its primary: the next start lowers it on a primary, and on a standby
    /// only once its primary has less.
    pub raised: Vec<String>,
}

/// Sorts what differs. `waiting` are those that PostgreSQL says wait for a restart, `running` the numbers that it runs with of
/// [`standby_minimums::NAMES`] and [`SIZED`].
#[must_use]
pub fn find_outdated(
    waiting: &[String],
    running: &BTreeMap<String, u64>,
    parameters: &BTreeMap<String, String>,
    major: u32,
) -> Outdated {
    let is_compared = |name: &str| running.contains_key(name);
    let mut restart: Vec<String> = waiting.iter().filter(|name| !is_compared(name)).cloned().collect();
    let mut raised = Vec::new();
    for (name, value) in running {
        let configured = match find_configured(parameters, name) {
            Some(text) => text.trim().parse().ok(),
            None => standby_minimums::find_default(name, major),
        };
        match configured {
            Some(configured) if *value < configured => restart.push(name.clone()),
            // More senders and slots than are asked for do no harm.
            Some(configured) if *value > configured && !SIZED.contains(&name.as_str()) => raised.push(name.clone()),
            Some(_) => {}
            None => restart.extend(waiting.iter().filter(|waiting| *waiting == name).cloned()),
        }
    }
    restart.sort();
    Outdated { restart, raised }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(waiting: &[&str], running: &[(&str, u64)], parameters: &[(&str, &str)]) -> (Vec<String>, Vec<String>) {
        let waiting: Vec<String> = waiting.iter().map(|name| (*name).to_owned()).collect();
        let running = running.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect();
        let parameters = parameters.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let found = find_outdated(&waiting, &running, &parameters, 17);
        (found.restart, found.raised)
    }

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn the_default_number_of_locks_depends_on_the_version() {
        let running = BTreeMap::from([("max_locks_per_transaction".to_owned(), 128)]);
        assert_eq!(find_outdated(&[], &running, &BTreeMap::new(), 19), Outdated::default());
        assert_eq!(find_outdated(&[], &running, &BTreeMap::new(), 18).raised, ["max_locks_per_transaction"]);
    }

    #[test]
    fn raising_needs_a_restart_and_lowering_the_primarys_first() {
        let running = [("max_connections", 150), ("max_worker_processes", 8)];
        assert_eq!(
            find(&["shared_buffers"], &running, &[("max_connections", "150")]),
            (names(&["shared_buffers"]), vec![])
        );
        let waiting = ["max_connections"];
        assert_eq!(find(&waiting, &running, &[("Max_Connections", "200")]), (names(&waiting), vec![]));
        assert_eq!(find(&waiting, &running, &[("max_connections", "90")]), (vec![], names(&waiting)));
        // PostgreSQL's own default holds again; a server that was started with more by its command line does not say that it waits.
        assert_eq!(find(&[], &running, &[]), (vec![], names(&waiting)));
    }

    #[test]
    fn more_senders_than_are_needed_are_left_alone_and_fewer_are_not() {
        let running = [("max_replication_slots", 40), ("max_wal_senders", 40)];
        assert_eq!(find(&["max_wal_senders"], &running, &[]), (vec![], vec![]));
        let more = [("max_replication_slots", "80"), ("max_wal_senders", "80")];
        assert_eq!(
            find(&["max_wal_senders"], &running, &more),
            (names(&["max_replication_slots", "max_wal_senders"]), vec![])
        );
    }

    #[test]
    fn a_number_in_another_notation_is_left_to_postgresql() {
        let running = [("max_connections", 150)];
        assert_eq!(
            find(&["max_connections"], &running, &[("max_connections", "0x60")]),
            (names(&["max_connections"]), vec![])
        );
        assert_eq!(find(&[], &running, &[("max_connections", "0x96")]), (vec![], vec![]));
    }
}
