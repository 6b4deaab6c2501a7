//! Parameters that PostgreSQL takes and a cluster does not survive: they are left out, and that is said. The spec is not refused for
//! them: what a cluster ran with yesterday must not keep it from being looked after. Pure.

use std::collections::BTreeMap;

use super::parameters::{ParameterError, refusal};

/// The user's parameters.
pub type Parameters = BTreeMap<String, String>;

/// When a value does harm.
#[derive(Clone, Copy)]
enum Harm {
    /// The value `on` does harm.
    On,
    /// The value `off` does harm.
    Off,
    /// Whatever it is.
    Any,
    /// Below this number.
    Below(u64),
    /// Above this number.
    Above(u64),
}

/// Name, when, why, and what to do instead. Gone through for all parameters of PostgreSQL 15 to 19.
const HARMFUL: &[(&str, Harm, &str, &str)] = &[
    ("db_user_namespace", Harm::On, "neither replicas nor pgherd could log in", "leave it out"),
    (
        "track_activities",
        Harm::Off,
        "a failover has to find the queries that block replay on a replica",
        "set it only for single roles",
    ),
    ("pre_auth_delay", Harm::Above(0), "pgherd's own connections would wait as well", "leave it out"),
    ("post_auth_delay", Harm::Above(0), "pgherd's own connections would wait as well", "leave it out"),
    (
        "exit_on_error",
        Harm::On,
        "any error of a background process would end the server",
        "set it only for single roles",
    ),
    (
        "superuser_reserved_connections",
        Harm::Below(3),
        "pgherd must be able to connect when clients use all other connections",
        "set it to 3 or more",
    ),
    (
        "synchronized_standby_slots",
        Harm::Any,
        "pgherd sets it to the existing replicas, and any other name would block logical subscribers",
        "leave it out",
    ),
];

/// pgherd turns it on wherever that is safe, so there is nothing to say about it. Off it stays.
const TURNED_ON: &str = "sync_replication_slots";

/// A replica streams through one sender and one slot of its own; while it is copied it has two senders and another slot.
const FOR_EACH: u32 = 2;
/// A backup, and somebody who looks on.
const FOR_OTHERS: u32 = 2;
/// What every cluster has. More comes in steps, since each change needs a restart.
const LEAST: u32 = 20;
/// Both are sized alike.
pub const SIZED: [&str; 2] = ["max_wal_senders", "max_replication_slots"];

/// How many WAL senders, and how many replication slots, so many instances need.
#[must_use]
pub fn count_senders(instances: u32) -> u32 {
    let needed = instances.saturating_mul(FOR_EACH).saturating_add(FOR_OTHERS);
    let mut senders = LEAST;
    while senders < needed {
        senders = senders.saturating_mul(2);
    }
    senders
}

/// What a cluster runs with, and what of the user's was left out or raised.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settled {
    /// The parameters.
    pub parameters: Parameters,
    /// What is other than the user asked for.
    pub changed: Vec<ParameterError>,
}

/// Leaves out what does harm, and sees to it that there are as many senders and slots as the instances need.
#[must_use]
pub fn settle_parameters(wanted: &Parameters, instances: u32) -> Settled {
    let mut settled = Settled { parameters: wanted.clone(), changed: Vec::new() };
    for (name, value) in wanted {
        if name.eq_ignore_ascii_case(TURNED_ON) && Harm::On.applies(value) {
            settled.parameters.remove(name);
        }
        let found = HARMFUL.iter().find(|(known, harm, ..)| name.eq_ignore_ascii_case(known) && harm.applies(value));
        if let Some((.., why, fix)) = found {
            settled.parameters.remove(name);
            settled.changed.push(refusal(name, (*why).to_owned(), fix));
        }
    }
    let least = count_senders(instances);
    for sized in SIZED {
        let given = wanted.iter().find(|(name, _)| name.eq_ignore_ascii_case(sized));
        if let Some((name, value)) = given {
            let value = value.trim().parse::<u32>();
            if value.as_ref().is_ok_and(|value| *value >= least) {
                continue;
            }
            settled.parameters.remove(name);
            // Fewer than are needed are no mistake: blocks of parameters move from servers with fewer replicas.
            if value.is_err() {
                let fix = format!("set it to a number, or leave it out for {least}");
                settled.changed.push(refusal(name, "it is not a number".to_owned(), &fix));
            }
        }
        if least > LEAST {
            settled.parameters.insert(sized.to_owned(), least.to_string());
        }
    }
    settled
}

impl Harm {
    fn applies(self, value: &str) -> bool {
        let value = value.trim().to_ascii_lowercase();
        let number = value.parse::<u64>().ok();
        match self {
            Self::Any => !value.is_empty(),
            Self::On => is_word(&value, &["on", "true", "yes", "1"]),
            Self::Off => is_word(&value, &["off", "false", "no", "0"]),
            Self::Below(least) => number.is_some_and(|number| number < least),
            // With a unit it is more than nothing as well.
            Self::Above(most) => number.map_or_else(|| !value.is_empty(), |number| number > most),
        }
    }
}

/// PostgreSQL takes any beginning of a boolean's word that is no beginning of another one.
fn is_word(value: &str, words: &[&str]) -> bool {
    !value.is_empty() && value != "o" && words.iter().any(|word| word.starts_with(value))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn settle(given: &[(&str, &str)], instances: u32) -> (Vec<(String, String)>, Vec<String>) {
        let given = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let Settled { parameters, changed } = settle_parameters(&given, instances);
        (parameters.into_iter().collect(), changed.into_iter().map(|error| error.name).collect())
    }

    #[test]
    fn what_would_break_a_cluster_is_left_out_by_name_and_its_harmless_value_stays() {
        for (name, harmful, harmless) in [
            ("db_user_namespace", "true", "off"),
            ("Track_Activities", "of", "on"),
            ("pre_auth_delay", "30s", "0"),
            ("exit_on_error", "1", "f"),
            ("superuser_reserved_connections", "2", "3"),
            ("synchronized_standby_slots", "pgherd_shop_1", ""),
        ] {
            assert_eq!(settle(&[(name, harmful)], 3), (vec![], vec![name.to_owned()]), "{name} = {harmful}");
            assert_eq!(settle(&[(name, harmless)], 3), (vec![(name.to_owned(), harmless.to_owned())], vec![]));
        }
        assert_eq!(settle(&[("work_mem", "8MB")], 3).1, [""; 0]);
        assert_eq!(settle(&[("sync_replication_slots", "on")], 3), (vec![], vec![]), "older servers would end by it");
        assert_eq!(settle(&[("sync_replication_slots", "off")], 3).0.len(), 1);
    }

    #[test]
    fn small_clusters_keep_what_they_have_and_large_ones_grow_in_steps() {
        let sizes: Vec<u32> = [1, 9, 10, 19, 20, 39, 40, 100].into_iter().map(count_senders).collect();
        assert_eq!(sizes, [20, 20, 40, 40, 80, 80, 160, 320]);
        assert_eq!(settle(&[], 9), (vec![], vec![]));
        let both = |value: &str| SIZED.map(|name| (name.to_owned(), value.to_owned()));
        let mut expected = both("40").to_vec();
        expected.sort();
        assert_eq!(settle(&[], 10), (expected, vec![]));
    }

    #[test]
    fn the_larger_of_what_the_user_says_and_the_instances_need_holds() {
        let more = [("max_wal_senders", "50")];
        assert_eq!(settle(&more, 3), (vec![("max_wal_senders".to_owned(), "50".to_owned())], vec![]));
        assert_eq!(settle(&[("max_wal_senders", "10")], 3), (vec![], vec![]), "the default is what they need");
        for (fewer, named) in [("5", &[][..]), ("many", &["max_wal_senders"])] {
            let (parameters, changed) = settle(&[("max_wal_senders", fewer)], 12);
            assert_eq!(changed, named);
            assert!(parameters.contains(&("max_wal_senders".to_owned(), "40".to_owned())), "{parameters:?}");
        }
    }

    proptest! {
        #[test]
        fn a_replica_and_its_copy_always_find_a_sender(instances in 1u32..=100) {
            prop_assert!(count_senders(instances) >= 2 * (instances - 1) + 2);
            prop_assert!(count_senders(instances) <= count_senders(instances + 1));
        }

        #[test]
        fn what_was_settled_is_settled(name in "[a-z_]{1,12}", value in "\\PC{0,8}", instances in 1u32..=100) {
            let once = settle_parameters(&BTreeMap::from([(name, value)]), instances);
            let again = settle_parameters(&once.parameters, instances);
            prop_assert_eq!(again, Settled { changed: Vec::new(), ..once });
        }
    }
}
