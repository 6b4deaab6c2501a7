//! The alerts of the chart, for the manual. A test holds them against charts/pgherd/files/alerts.yaml.

const EXPLAIN: &str = "`kubectl pgherd explain CLUSTER`";
const LOG: &str = "`kubectl logs POD -c postgres`";
const OPERATOR_LOG: &str = "`kubectl logs -n pgherd-system deploy/pgherd --all-pods`";

/// Name, meaning and what to type, in the chart's order.
pub(super) const ALERTS: [(&str, &str, &str); 38] = [
    ("PostgresWithoutPrimary", "the cluster has taken [no writes](troubleshoot.md#no-primary) for a minute", EXPLAIN),
    ("PostgresFailoverBlocked", "[no instance may become the primary](troubleshoot.md#no-primary)", EXPLAIN),
    ("PostgresClusterNotReady", "the cluster has not been Ready for 15 minutes", EXPLAIN),
    (
        "PostgresVolumeNearlyFull",
        "a volume is nearly full, and [writes will fail soon](troubleshoot.md#a-disk-is-full)",
        EXPLAIN,
    ),
    (
        "PostgresWithoutBackup",
        "the cluster has an object store, but has had [no backup](troubleshoot.md#backups-fail) for a day",
        EXPLAIN,
    ),
    (
        "PostgresBackupGone",
        "the object store has lost backups or WAL in the last hour",
        "check the bucket's lifecycle rules; `kubectl events --for pgc/CLUSTER` names the loss",
    ),
    (
        "PostgresBackupOld",
        "the newest backup is more than 36 hours old",
        "see which backups failed: `kubectl get pgbs,pgb -o wide`",
    ),
    ("PostgresArchiveBehind", "more than 1 GiB of WAL is not archived yet", EXPLAIN),
    (
        "PostgresMirrorBehind",
        "the [second object store](mirror.md#when-the-mirror-fails) is more than an hour late",
        EXPLAIN,
    ),
    (
        "PostgresStandbyStalled",
        "a [standby](standby.md#when-the-standby-stands-still) has not followed its source for ten minutes",
        EXPLAIN,
    ),
    (
        "PostgresStandbyOnArchive",
        "a standby has not [streamed from its source](standby.md#the-stream) for ten minutes, so a promotion would lose more",
        EXPLAIN,
    ),
    (
        "PostgresReplicaBehind",
        "a replica is more than 1 GiB of WAL behind the primary",
        "check its disk, network and queries, and run `TABLE pg_stat_replication` on the primary",
    ),
    ("PostgresReplayStalled", "a replica has replayed no WAL for five minutes, so its data is old", EXPLAIN),
    ("PostgresChecksumFailure", "a page of an instance has failed its checksum", EXPLAIN),
    ("PostgresPoolerRefusesLogins", "the poolers can't look up passwords", EXPLAIN),
    (
        "PostgresArchiveRefused",
        "another cluster [owns the archive](recover.md#give-the-new-cluster-its-own-prefix), or has [claimed it](recover.md#if-the-old-cluster-comes-back)",
        EXPLAIN,
    ),
    (
        "PostgresCommitsLost",
        "the present database [lacks commits](old-data.md#lost-commits-are-reported) that are still kept",
        EXPLAIN,
    ),
    (
        "PostgresFormerServerWrites",
        "after a move, [both servers take writes](move.md#if-both-servers-take-writes)",
        EXPLAIN,
    ),
    (
        "PostgresMigrationKeepsWal",
        "a [hosted source](move-from-hosted.md#the-wal-on-the-source) keeps a growing amount of WAL for a migration",
        "check the source's free space, and read `status.migration`: `kubectl describe pgc CLUSTER`",
    ),
    (
        "PostgresWritesAlone",
        "for 15 minutes, [no replica has confirmed commits](high-availability.md#which-replicas-vote), so they are on one disk",
        EXPLAIN,
    ),
    (
        "PostgresClaimDeleted",
        "the primary's [volume claim is being deleted](volumes.md#if-a-claim-is-deleted-by-mistake)",
        EXPLAIN,
    ),
    ("PostgresCertificateExpiring", "a certificate or a CA [expires soon](tls.md#when-a-certificate-expires)", EXPLAIN),
    ("PostgresCertificateExpired", "a certificate or a CA [has expired](tls.md#when-a-certificate-expires)", EXPLAIN),
    (
        "PostgresMemoryShort",
        "a client [was ended for lack of memory](operate.md#a-query-that-needs-too-much-memory)",
        EXPLAIN,
    ),
    (
        "PostgresSessionsBlocked",
        "sessions have been [waiting for a lock](slow.md#a-session-holds-a-lock) for three minutes",
        EXPLAIN,
    ),
    (
        "PostgresCpuThrottled",
        "an instance has been [paused at its CPU limit](slow.md#the-cpu-is-throttled) for over ten minutes",
        EXPLAIN,
    ),
    (
        "PostgresNeedsYou",
        "the cluster has shown [a word for which you have to act](status-words.md#you-have-to-act) for five minutes, such as a failed test restore",
        EXPLAIN,
    ),
    ("PgherdWithoutLeader", "no operator is active, so no failover can happen", OPERATOR_LOG),
    ("PgherdRoundsFail", "the operator keeps failing", OPERATOR_LOG),
    ("PostgresDown", "an instance takes no connections", LOG),
    (
        "PostgresConnectionsNearlyUsedUp",
        "more than 90% of the connections are in use",
        "make the applications' pools smaller, raise `max_connections`, or add a pooler in [the mode `Transaction`](pooler.md#choose-a-mode), which needs PgBouncer 1.26.2",
    ),
    (
        "PostgresTransactionOpen",
        "an idle transaction has been open for an hour",
        "find it with `TABLE pg_stat_activity`, and end it with `SELECT pg_terminate_backend(PID)`",
    ),
    (
        "PostgresWraparoundNear",
        "a database is halfway to transaction ID wraparound, where it refuses writes",
        "end old transactions, drop unused slots, and then run `VACUUM`",
    ),
    (
        "PostgresSlotKeepsWal",
        "a replication slot without a reader keeps more than 10 GiB of WAL",
        "if its reader is gone for good, drop it: `SELECT pg_drop_replication_slot('NAME')`",
    ),
    (
        "PostgresSlotLost",
        "a replication slot has lost WAL that its reader needs",
        "drop the slot and subscribe again; pgherd's replicas recover by themselves",
    ),
    ("PostgresArchivingFails", "[uploads of WAL fail](troubleshoot.md#backups-fail)", EXPLAIN),
    ("PostgresQueryFails", "one of your [metrics queries](monitoring.md#queries-of-your-own) fails", LOG),
    (
        "PostgresPoolerClientsWait",
        "for five minutes, clients have waited more than a second in a [pooler](pooler.md)",
        "end long transactions, or raise `default_pool_size`",
    ),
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
            assert_eq!(rule["annotations"]["runbook_url"], format!("docs/alerts.md#{}", name.to_lowercase()));
            assert!(
                rule["annotations"]["description"].as_str().unwrap().contains("`kubectl pgherd explain "),
                "{name}"
            );
        }
    }
}
