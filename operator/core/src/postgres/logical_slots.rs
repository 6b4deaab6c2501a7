//! Logical replication slots over a failover. From PostgreSQL 17 on standbys keep copies of those that were made for it (`failover`), which is
//! PostgreSQL's own work; here is when it may be left to it. All other slots are lost with their primary, and named. Pure.

pub mod copies;

use std::collections::BTreeMap;

use super::{amount::is_same_value, conf::find_configured, parameters::WAL_LEVEL, version::parse_major};

/// The first releases, by major version, in which a promotion does not wait for the process that copies slots, which may hang on a primary
/// that does not answer.
const FIRST: [(u32, u32); 2] = [(17, 10), (18, 4)];

/// Whoever turns one of these off wants no copies.
const NEEDED: [&str; 2] = ["sync_replication_slots", "hot_standby_feedback"];

/// Whether a server of this version may copy slots: what `postgres --version` prints.
#[must_use]
pub fn can_copy_slots(version: &str) -> bool {
    let numbers = version.split_once("(PostgreSQL) ").and_then(|(_, rest)| rest.split_whitespace().next());
    let Some(major) = numbers.and_then(parse_major) else { return false };
    let minor = numbers.and_then(|numbers| numbers.split_once('.')?.1.parse::<u32>().ok());
    let last = FIRST.iter().all(|(known, _)| major > *known);
    last || FIRST.iter().any(|(known, first)| major == *known && minor.is_some_and(|minor| minor >= *first))
}

/// Whether there may be slots to copy, and the user lets them be copied. `any_logical`: the server has such a slot, and so the level for it.
#[must_use]
pub fn wants_copied_slots(parameters: &BTreeMap<String, String>, any_logical: bool) -> bool {
    let is =
        |name, value: &str| find_configured(parameters, name).is_some_and(|given| is_same_value(given, value, None));
    (any_logical || is(WAL_LEVEL, "logical")) && !NEEDED.into_iter().any(|name| is(name, "off"))
}

/// Which replicas must have a change before a subscriber of a failover slot gets it: of the voters' slots those in use. One that is away
/// must not hold subscribers up.
#[must_use]
pub fn select_standby_slots(voters: &[String], slots: &[(String, bool)]) -> Vec<String> {
    let streams = |voter: &&String| slots.iter().any(|(name, active)| *active && name == *voter);
    let mut selected: Vec<String> = voters.iter().filter(streams).cloned().collect();
    selected.sort();
    selected
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strings(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn slots_are_copied_only_where_a_promotion_does_not_wait_for_it() {
        for (version, can) in [
            ("postgres (PostgreSQL) 17.10 (Debian 17.10-1.pgdg12+1)\n", true),
            ("postgres (PostgreSQL) 17.9", false),
            ("postgres (PostgreSQL) 18.4\n", true),
            ("postgres (PostgreSQL) 18.3", false),
            ("postgres (PostgreSQL) 18beta1", false),
            ("postgres (PostgreSQL) 19.0", true),
            ("postgres (PostgreSQL) 19rc1 (Debian 19~rc1-1)", true),
            ("postgres (PostgreSQL) 16.12", false),
            ("postgres", false),
        ] {
            assert_eq!(can_copy_slots(version), can, "{version}");
        }
    }

    #[test]
    fn only_a_cluster_for_logical_replication_copies_slots() {
        let wants = |pairs: &[(&str, &str)], any_logical| {
            let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            wants_copied_slots(&pairs.collect(), any_logical)
        };
        assert!(!wants(&[], false));
        assert!(wants(&[], true) && wants(&[("wal_level", "logical")], false));
        assert!(wants(&[("wal_level", "logical"), ("hot_standby_feedback", "on")], false));
        assert!(!wants(&[("wal_level", "logical"), ("hot_standby_feedback", "false")], false));
        assert!(!wants(&[("wal_level", "logical"), ("sync_replication_slots", "off")], false));
    }

    #[test]
    fn subscribers_wait_for_voters_that_are_there() {
        let slots =
            [("pgherd_c_2".to_owned(), true), ("pgherd_c_1".to_owned(), false), ("pgherd_c_3".to_owned(), true)];
        assert_eq!(select_standby_slots(&strings(&["pgherd_c_2", "pgherd_c_1", "pgherd_c_0"]), &slots), ["pgherd_c_2"]);
    }
}
