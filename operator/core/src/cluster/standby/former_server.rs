//! Whether the server from which a cluster has taken over is a primary again.

use crate::agent_api::{FormerHost, HostAnswer};

/// A change to or from [`HostAnswer::Primary`] counts once it has lasted so long. That outlasts the fence of this cluster's own former
/// primary, to which the old address may still lead, and a lost packet.
pub const CONFIRMED_AFTER_MS: u64 = 9_000;

/// Since when the looks have contradicted what is reported.
#[derive(Clone, Copy, Debug, Default)]
pub struct FormerServerWatch {
    contradicted_since_ms: Option<u64>,
}

impl FormerServerWatch {
    /// Notes one look. Returns the host to report, or None if the report is to stay as it is. `is_alarmed` says that it names a primary.
    pub fn judge(&mut self, hosts: Vec<FormerHost>, is_alarmed: bool, now_ms: u64) -> Option<FormerHost> {
        let first = hosts.into_iter().min_by(|one, other| one.answer.cmp(&other.answer))?;
        let contradicts = (first.answer == HostAnswer::Primary) != is_alarmed;
        let since_ms = contradicts.then(|| self.contradicted_since_ms.unwrap_or(now_ms));
        self.contradicted_since_ms = since_ms.filter(|since_ms| now_ms.saturating_sub(*since_ms) < CONFIRMED_AFTER_MS);
        self.contradicted_since_ms.is_none().then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent_api::HostAnswer::{OtherDatabase, Own, Primary, Refused, Replica, Silent};

    #[test]
    fn an_alarm_begins_and_ends_only_with_a_second_look() {
        let (mut watch, mut reported) = (FormerServerWatch::default(), Silent);
        for (second, answers, expected) in [
            (0, vec![Own, OtherDatabase, Replica], Replica),
            (10, vec![Primary], Replica),
            (20, vec![Own], Own),
            (30, vec![Primary], Own),
            (31, vec![Primary], Own),
            (40, vec![Silent, Refused("no".into()), Primary, Replica], Primary),
            (50, vec![Silent], Primary),
            (60, vec![Primary], Primary),
            (70, vec![Silent], Primary),
            (80, vec![Silent], Silent),
        ] {
            let hosts = answers.into_iter().map(|answer| FormerHost { host: "db:5432".into(), answer }).collect();
            reported = watch.judge(hosts, reported == Primary, second * 1_000).map_or(reported, |host| host.answer);
            assert_eq!(reported, expected, "at {second}");
        }
    }
}
