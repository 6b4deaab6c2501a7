//! The TCP keepalives of a pooler's connections.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use crate::postgres::{amount::parse_seconds, conf::find_configured};

/// Linux refuses longer times.
const MAX_SECONDS: u32 = 32_767;
/// Linux refuses more probes.
const MAX_COUNT: u32 = 127;

/// In PostgreSQL and in PgBouncer, 0 stands for the kernel's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keepalives {
    /// The seconds without traffic before the first probe.
    pub idle: u32,
    /// The seconds between two probes.
    pub interval: u32,
    /// After so many probes without an answer, the connection is closed.
    pub count: u32,
}

impl Default for Keepalives {
    fn default() -> Self {
        Self::of_postgres(&BTreeMap::new())
    }
}

impl Keepalives {
    /// Those of a PostgreSQL with these parameters. A value that it can't use counts as missing.
    #[must_use]
    pub fn of_postgres(parameters: &BTreeMap<String, String>) -> Self {
        let read = |name: &str, highest: u32| {
            let of = |parameters: &BTreeMap<String, String>| {
                parse_seconds(find_configured(parameters, name)?).filter(|value| *value <= highest)
            };
            of(parameters).or_else(|| of(&BTreeMap::new())).unwrap_or_default()
        };
        Self {
            idle: read("tcp_keepalives_idle", MAX_SECONDS),
            interval: read("tcp_keepalives_interval", MAX_SECONDS),
            count: read("tcp_keepalives_count", MAX_COUNT),
        }
    }

    /// PgBouncer's settings for them.
    #[must_use]
    pub fn to_settings(self) -> [(&'static str, u32); 3] {
        [("tcp_keepidle", self.idle), ("tcp_keepintvl", self.interval), ("tcp_keepcnt", self.count)]
    }

    /// For how long the other end of a connection may be silent, given the user's `parameters` of PgBouncer. None if the user has turned
    /// the keepalives off, or leaves them to the kernel.
    #[must_use]
    pub fn time_limit(self, parameters: &BTreeMap<String, String>) -> Option<Duration> {
        let read = |(name, usual): (&str, u32)| {
            parameters.get(name).map_or(Some(usual), |text| text.trim().parse().ok()).filter(|value| *value > 0)
        };
        read(("tcp_keepalive", 1))?;
        let [idle, interval, count] = self.to_settings().map(|setting| read(setting).map(u64::from));
        Some(Duration::from_secs(idle? + interval? * count?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: &str, value: &str) -> BTreeMap<String, String> {
        [(name.to_owned(), value.to_owned())].into()
    }

    #[test]
    fn a_pooler_follows_postgresql_unless_it_has_its_own_values() {
        let usual = Keepalives::default();
        assert_eq!(usual, Keepalives { idle: 10, interval: 5, count: 3 });
        assert_eq!(Keepalives::of_postgres(&with("tcp_keepalives_idle", "1min")).idle, 60);
        for unusable in ["soon", "-1", "1d"] {
            assert_eq!(Keepalives::of_postgres(&with("tcp_keepalives_idle", unusable)), usual);
        }
        let seconds = |name, value| usual.time_limit(&with(name, value)).map(|limit| limit.as_secs());
        assert_eq!([seconds("verbose", "1"), seconds("tcp_keepidle", "60")], [Some(25), Some(75)]);
        assert_eq!([seconds("tcp_keepalive", "0"), seconds("tcp_keepcnt", "0")], [None, None]);
    }
}
