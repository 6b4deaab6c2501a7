//! The alerts of the chart, for the manual. A test holds them against charts/pgherd/files/alerts.yaml.

const EXPLAIN: &str = "`kubectl pgherd explain CLUSTER`";
const LOG: &str = "`kubectl logs POD -c postgres`";
const OPERATOR_LOG: &str = "`kubectl logs -n pgherd-system deploy/pgherd --all-pods`";

/// Name, meaning and what to type, in the chart's order.
pub(super) const ALERTS: [(&str, &str, &str); 22] = [
    ("PostgresWithoutPrimary", "[no writes](#no-primary) for a minute", EXPLAIN),
    ("PostgresFailoverBlocked", "[no instance may take over](#no-primary)", EXPLAIN),
    ("PostgresClusterNotReady", "for 15 minutes", EXPLAIN),
    ("PostgresVolumeNearlyFull", "[writes fail soon](#a-disk-is-full)", EXPLAIN),
    ("PostgresWithoutBackup", "a store, but [no backup](#backups-fail) for a day", EXPLAIN),
    (
        "PostgresBackupGone",
        "the store lost backups or WAL in the last hour",
        "check its lifecycle rules; `kubectl events --for pgc/CLUSTER` names the loss",
    ),
    ("PostgresBackupOld", "over 36 hours", "`kubectl get pgbs,pgb -o wide`"),
    ("PostgresArchiveBehind", "1 GiB of WAL waits", EXPLAIN),
    ("PostgresReplicaBehind", "by 1 GiB", "check its disk, network and queries: `TABLE pg_stat_replication`"),
    ("PostgresReplayStalled", "a replica has replayed no WAL for five minutes, so its data is old", EXPLAIN),
    ("PostgresChecksumFailure", "a page of an instance has failed its checksum", EXPLAIN),
    ("PostgresPoolerRefusesLogins", "the poolers can't look up passwords", EXPLAIN),
    ("PgherdWithoutLeader", "no operator, so no failover", OPERATOR_LOG),
    ("PgherdRoundsFail", "the operator keeps failing", OPERATOR_LOG),
    ("PostgresDown", "an instance takes no connections", LOG),
    ("PostgresConnectionsNearlyUsedUp", "over 90%", "add a [pooler](connect.md#a-pooler), or raise `max_connections`"),
    (
        "PostgresTransactionOpen",
        "idle, an hour old",
        "`TABLE pg_stat_activity`, then `SELECT pg_terminate_backend(PID)`",
    ),
    ("PostgresWraparoundNear", "halfway to refusing writes", "end old transactions and slots, then `VACUUM`"),
    ("PostgresSlotKeepsWal", "10 GiB, unread", "if its reader is gone: `SELECT pg_drop_replication_slot('NAME')`"),
    ("PostgresSlotLost", "its WAL is gone", "drop it likewise and resubscribe; replicas recover by themselves"),
    ("PostgresArchivingFails", "[uploads fail](#backups-fail)", EXPLAIN),
    ("PostgresQueryFails", "a [metrics query](monitoring.md#queries-of-your-own)", LOG),
];

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn every_alert_of_the_chart_has_a_row_links_to_it_and_names_explain() {
        let chart: Value = yaml_serde::from_str(include_str!("../../../charts/pgherd/files/alerts.yaml")).unwrap();
        let groups = chart["groups"].as_array().unwrap();
        let rules: Vec<&Value> = groups.iter().flat_map(|group| group["rules"].as_array().unwrap()).collect();
        assert_eq!(rules.len(), ALERTS.len());
        for (rule, (name, ..)) in rules.into_iter().zip(ALERTS) {
            assert_eq!(rule["alert"], name);
            assert_eq!(rule["annotations"]["runbook_url"], format!("docs/troubleshoot.md#{}", name.to_lowercase()));
            assert!(
                rule["annotations"]["description"].as_str().unwrap().contains("`kubectl pgherd explain "),
                "{name}"
            );
        }
    }
}
