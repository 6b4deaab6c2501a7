# Tests of the chart's alerts, run by e2e/checks/alerts.sh: each one is silent while all is well, and fires when it is not.
rule_files: [alerts.rules.yaml]
evaluation_interval: 1m

tests:
  - name: a cluster that is well raises no alert
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x120'}
      - {series: 'pgherd_leader{pod="pgherd-b"}', values: '0x120'}
      - {series: 'pgherd_cluster_ready{namespace="web",cluster="shop"}', values: '1x120'}
      - {series: 'pgherd_cluster_primary_available{namespace="web",cluster="shop"}', values: '1x120'}
      - {series: 'pgherd_failover_blocked{namespace="web",cluster="shop"}', values: '0x120'}
      - {series: 'pgherd_cluster_last_backup_timestamp_seconds{namespace="web",cluster="shop"}', values: '0x120'}
      - {series: 'pgherd_cluster_archive_lag_bytes{namespace="web",cluster="shop"}', values: '16777216x120'}
      # A standby whose source's store was away for five minutes.
      - {series: 'pgherd_cluster_standby_following{namespace="north",cluster="shop"}', values: '1x60 0x5 1x55'}
      - {series: 'pgherd_cluster_standby_streaming{namespace="north",cluster="shop"}', values: '1x110 0x5 1x5'}
      - {series: 'pgherd_instance_lag_bytes{namespace="web",cluster="shop",pod="shop-1"}', values: '0x120'}
      - {series: 'pgherd_reconcile_failures_total{controller="postgres-cluster",stage="observe"}', values: '0+1x120'}
      - {series: 'pg_up{namespace="web",cluster="shop",pod="shop-0"}', values: '1x120'}
      - {series: 'pg_stat_database_numbackends{namespace="web",cluster="shop",pod="shop-0",datid="1",datname="app"}', values: '80x120'}
      - {series: 'pg_settings_max_connections{namespace="web",cluster="shop",pod="shop-0"}', values: '100x120'}
      - {series: 'pg_settings_superuser_reserved_connections{namespace="web",cluster="shop",pod="shop-0"}', values: '3x120'}
      - {series: 'pg_settings_reserved_connections{namespace="web",cluster="shop",pod="shop-0"}', values: '1x120'}
      - {series: 'pg_stat_activity_max_tx_duration{namespace="web",cluster="shop",pod="shop-0",datname="app",state="active"}', values: '9000x120'}
      - {series: 'pg_stat_activity_max_tx_duration{namespace="web",cluster="shop",pod="shop-0",datname="app",state="idle in transaction"}', values: '9x120'}
      - {series: 'pg_database_wraparound_age_datfrozenxid_seconds{namespace="web",cluster="shop",pod="shop-0",datname="app"}', values: '200000000x120'}
      - {series: 'pg_replication_slots_pg_wal_lsn_diff{namespace="web",cluster="shop",pod="shop-0",slot_name="used",database=""}', values: '20000000000x120'}
      - {series: 'pg_replication_slots_active{namespace="web",cluster="shop",pod="shop-0",slot_name="used",database=""}', values: '1x120'}
      - {series: 'pgherd_replication_slot_lost{namespace="web",cluster="shop",pod="shop-0",slot_name="used",slot_type="physical"}', values: '0x120'}
      # A try that failed while others succeed is no outage.
      - {series: 'pg_stat_archiver_failed_count{namespace="web",cluster="shop",pod="shop-0"}', values: '0+1x120'}
      - {series: 'pg_stat_archiver_archived_count{namespace="web",cluster="shop",pod="shop-0"}', values: '0+1x120'}
      - {series: 'pgherd_query_failed{namespace="web",cluster="shop",pod="shop-0",source="ConfigMap q, key q",query="orders"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 2h, exp_samples: [{labels: '{}', value: 0}]}

  - name: what the operator sees go wrong is told
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '0x60'}
      - {series: 'pgherd_cluster_ready{namespace="web",cluster="shop"}', values: '0x60'}
      - {series: 'pgherd_cluster_primary_available{namespace="web",cluster="shop"}', values: '0x60'}
      - {series: 'pgherd_failover_blocked{namespace="web",cluster="shop"}', values: '1x60'}
      - {series: 'pgherd_cluster_last_backup_timestamp_seconds{namespace="web",cluster="shop"}', values: '-129600x60'}
      - {series: 'pgherd_cluster_archive_lag_bytes{namespace="web",cluster="shop"}', values: '2147483648x60'}
      - {series: 'pgherd_cluster_mirror_deadline_timestamp_seconds{namespace="web",cluster="shop"}', values: '600x60'}
      - {series: 'pgherd_cluster_mirror_deadline_timestamp_seconds{namespace="web",cluster="wiki"}', values: '4500+60x60'}
      - {series: 'pgherd_instance_lag_bytes{namespace="web",cluster="shop",pod="shop-1"}', values: '2147483648x60'}
      - {series: 'pgherd_instance_lag_bytes{namespace="web",cluster="shop",pod="shop-2"}', values: '0x60'}
      - {series: 'pgherd_cluster_standby_following{namespace="north",cluster="wiki"}', values: '0x60'}
      - {series: 'pgherd_cluster_standby_streaming{namespace="north",cluster="wiki"}', values: '0x60'}
      - {series: 'pgherd_reconcile_failures_total{controller="postgres-cluster",stage="observe"}', values: '0+30x60'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster, pod) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="PgherdRoundsFail"}', value: 1}
          - {labels: '{alertname="PgherdWithoutLeader"}', value: 1}
          - {labels: '{alertname="PostgresArchiveBehind", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresBackupOld", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresClusterNotReady", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresFailoverBlocked", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresMirrorBehind", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresReplicaBehind", cluster="shop", pod="shop-1"}', value: 1}
          - {labels: '{alertname="PostgresStandbyOnArchive", cluster="wiki"}', value: 1}
          - {labels: '{alertname="PostgresStandbyStalled", cluster="wiki"}', value: 1}
          - {labels: '{alertname="PostgresWithoutPrimary", cluster="shop"}', value: 1}
    alert_rule_test:
      # A failover takes less than that.
      - {eval_time: 30s, alertname: PostgresWithoutPrimary, exp_alerts: []}
      - eval_time: 20m
        alertname: PostgresArchiveBehind
        exp_alerts:
          - exp_labels: {severity: critical, namespace: web, cluster: shop}
            exp_annotations:
              summary: "2GiB of WAL of web/shop is not archived yet"
              description: "It could not be restored, and the volume fills up. The condition Archiving says why. Run `kubectl pgherd explain shop -n web`."
              runbook_url: "docs/alerts.md#postgresarchivebehind"

  - name: lost backups are told within minutes, and the lack of any after a day, across a restart of the operator
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x1500'}
      - {series: 'pgherd_cluster_without_backup_timestamp_seconds{namespace="web",cluster="new"}', values: '0x700 _x20 0x780'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="new",reason="NoBackup"}', values: '1x1500'}
      - {series: 'pgherd_cluster_backup_loss_timestamp_seconds{namespace="web",cluster="shop"}', values: '0x1500'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="wiki",reason="VolumeNearlyFull"}', values: '1x20'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="PostgresBackupGone", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresVolumeNearlyFull", cluster="wiki"}', value: 1}
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 23h, exp_samples: [{labels: '{}', value: 0}]}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 24h15m
        exp_samples: [{labels: '{alertname="PostgresWithoutBackup", cluster="new"}', value: 1}]

  - name: a stalled replay, a damaged page and a pooler that refuses logins are told, and a short stall is not
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x10'}
      - {series: 'pgherd_instance_replay_stalled{namespace="web",cluster="shop",pod="shop-1"}', values: '1x10'}
      - {series: 'pgherd_instance_replay_stalled{namespace="web",cluster="shop",pod="shop-2"}', values: '0x3 1x2 0x4'}
      - {series: 'pgherd_instance_checksum_failures{namespace="web",cluster="shop",pod="shop-0"}', values: '0x10'}
      - {series: 'pgherd_instance_checksum_failures{namespace="web",cluster="shop",pod="shop-2"}', values: '1x10'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="PoolerLoginFails"}', values: '1x10'}
    promql_expr_test:
      - expr: 'count by (alertname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="PostgresChecksumFailure", pod="shop-2"}', value: 1}
          - {labels: '{alertname="PostgresPoolerRefusesLogins"}', value: 1}
          - {labels: '{alertname="PostgresReplayStalled", pod="shop-1"}', value: 1}

  - name: a deleted claim of the primary is told within two minutes, and that of a replica is not
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x5'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="ClaimDeleted"}', values: '1x5'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="wiki",reason="ReplicaClaimDeleted"}', values: '1x5'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples: [{labels: '{alertname="PostgresClaimDeleted", cluster="shop"}', value: 1}]

  - name: a primary that writes alone raises an alert, but not while its replica restarts
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x20'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="WritesAlone"}', values: '1x20'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="wiki",reason="WritesAlone"}', values: '_x12 1x8'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples: [{labels: '{alertname="PostgresWritesAlone", cluster="shop"}', value: 1}]

  - name: a word that needs the user raises one alert, unless it ends within five minutes
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x10'}
      - {series: 'pgherd_cluster_needs_user{namespace="web",cluster="shop",reason="StatementFailed"}', values: '1x10'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="StatementFailed"}', values: '1x10'}
      - {series: 'pgherd_cluster_needs_user{namespace="web",cluster="shop",reason="CommitsLost"}', values: '1x10'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="CommitsLost"}', values: '1x10'}
      # A hibernated cluster has no other series, so its own alert can't fire.
      - {series: 'pgherd_cluster_needs_user{namespace="web",cluster="idle",reason="ClaimDeleted"}', values: '1x10'}
      - {series: 'pgherd_cluster_needs_user{namespace="web",cluster="wiki",reason="StoreUnreachable"}', values: '1x3 stale'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster, reason) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="PostgresCommitsLost", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresNeedsYou", cluster="idle", reason="ClaimDeleted"}', value: 1}
          - {labels: '{alertname="PostgresNeedsYou", cluster="shop", reason="StatementFailed"}', value: 1}

  - name: two writers after a move raise an alert, and so does WAL that piles up on a source
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x40'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="FormerServerWrites"}', values: '1x40'}
      - {series: 'pgherd_cluster_needs_user{namespace="web",cluster="shop",reason="FormerServerWrites"}', values: '1x40'}
      - {series: 'pgherd_cluster_migration_source_wal_bytes{namespace="web",cluster="growing"}', values: '0+100000000x40'}
      - {series: 'pgherd_cluster_migration_source_wal_bytes{namespace="web",cluster="shrinking"}', values: '9000000000-100000000x40'}
      - {series: 'pgherd_cluster_migration_source_wal_bytes{namespace="web",cluster="small"}', values: '0+1000000x40'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="PostgresFormerServerWrites", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresMigrationKeepsWal", cluster="growing"}', value: 1}

  - name: a displaced cluster raises an alert at once
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x5'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="ArchiveRefused"}', values: '1x5'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 0m
        exp_samples: [{labels: '{alertname="PostgresArchiveRefused", cluster="shop"}', value: 1}]

  - name: an expired certificate raises an alert at once, and one that expires soon after a quarter of an hour
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x20'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="CertificateExpired"}', values: '1x20'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="wiki",reason="CertificateExpiring"}', values: '1x20'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 0m
        exp_samples: [{labels: '{alertname="PostgresCertificateExpired", cluster="shop"}', value: 1}]
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="PostgresCertificateExpired", cluster="shop"}', value: 1}
          - {labels: '{alertname="PostgresCertificateExpiring", cluster="wiki"}', value: 1}

  - name: an intervention of the memory guard raises an alert at once
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x5'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="MemoryShort"}', values: '1x5'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 0m
        exp_samples: [{labels: '{alertname="PostgresMemoryShort", cluster="shop"}', value: 1}]

  - name: lost commits raise an alert at once
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x5'}
      - {series: 'pgherd_cluster_attention{namespace="web",cluster="shop",reason="CommitsLost"}', values: '1x5'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 0m
        exp_samples: [{labels: '{alertname="PostgresCommitsLost", cluster="shop"}', value: 1}]

  - name: what PostgreSQL says of itself is told
    interval: 1m
    input_series:
      - {series: 'pgherd_leader{pod="pgherd-a"}', values: '1x60'}
      - {series: 'pg_up{namespace="web",cluster="shop",pod="shop-2"}', values: '0x60'}
      - {series: 'pg_stat_database_numbackends{namespace="web",cluster="shop",pod="shop-0",datid="1",datname="app"}', values: '60x60'}
      - {series: 'pg_stat_database_numbackends{namespace="web",cluster="shop",pod="shop-0",datid="2",datname="crm"}', values: '30x60'}
      - {series: 'pg_settings_max_connections{namespace="web",cluster="shop",pod="shop-0"}', values: '100x60'}
      - {series: 'pg_settings_superuser_reserved_connections{namespace="web",cluster="shop",pod="shop-0"}', values: '3x60'}
      - {series: 'pg_settings_reserved_connections{namespace="web",cluster="shop",pod="shop-0"}', values: '1x60'}
      - {series: 'pg_stat_activity_max_tx_duration{namespace="web",cluster="shop",pod="shop-0",datname="app",state="idle in transaction"}', values: '7200x60'}
      - {series: 'pg_database_wraparound_age_datfrozenxid_seconds{namespace="web",cluster="shop",pod="shop-0",datname="app"}', values: '1200000000x60'}
      - {series: 'pg_database_wraparound_age_datminmxid_seconds{namespace="web",cluster="shop",pod="shop-0",datname="crm"}', values: '1200000000x60'}
      - {series: 'pg_database_wraparound_age_datfrozenxid_seconds{namespace="web",cluster="shop",pod="shop-0",datname="crm"}', values: '5x60'}
      - {series: 'pg_replication_slots_pg_wal_lsn_diff{namespace="web",cluster="shop",pod="shop-0",slot_name="gone",database=""}', values: '20000000000x60'}
      - {series: 'pg_replication_slots_active{namespace="web",cluster="shop",pod="shop-0",slot_name="gone",database=""}', values: '0x60'}
      - {series: 'pgherd_replication_slot_lost{namespace="web",cluster="shop",pod="shop-0",slot_name="gone",slot_type="logical"}', values: '1x60'}
      - {series: 'pg_stat_archiver_failed_count{namespace="web",cluster="shop",pod="shop-0"}', values: '0+1x60'}
      - {series: 'pg_stat_archiver_archived_count{namespace="web",cluster="shop",pod="shop-0"}', values: '7x60'}
      - {series: 'pgherd_query_failed{namespace="web",cluster="shop",pod="shop-0",source="ConfigMap q, key q",query="orders"}', values: '1x60'}
    promql_expr_test:
      - expr: 'count by (alertname, datname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="PostgresArchivingFails", pod="shop-0"}', value: 1}
          - {labels: '{alertname="PostgresConnectionsNearlyUsedUp", pod="shop-0"}', value: 1}
          - {labels: '{alertname="PostgresDown", pod="shop-2"}', value: 1}
          - {labels: '{alertname="PostgresQueryFails"}', value: 1}
          - {labels: '{alertname="PostgresSlotKeepsWal", pod="shop-0"}', value: 1}
          - {labels: '{alertname="PostgresSlotLost", pod="shop-0"}', value: 1}
          - {labels: '{alertname="PostgresTransactionOpen", datname="app", pod="shop-0"}', value: 1}
          - {labels: '{alertname="PostgresWraparoundNear", datname="app"}', value: 1}
          - {labels: '{alertname="PostgresWraparoundNear", datname="crm"}', value: 1}

  - name: an operator that is not there at all is told
    interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 10m
        alertname: PgherdWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "No pgherd operator is active"
              description: "Clusters go on serving, but no failover will happen. Look at the operator's pods and their logs. For a cluster, run `kubectl pgherd explain NAME`."
              runbook_url: "docs/alerts.md#pgherdwithoutleader"

  - name: a full pool is reported, but not the pause of a switchover
    interval: 1m
    input_series:
      - {series: 'pgbouncer_pools_client_maxwait_seconds{namespace="web",cluster="full",database="app",user="app"}', values: '3x10'}
      - {series: 'pgbouncer_pools_client_maxwait_seconds{namespace="web",cluster="moved",database="app",user="app"}', values: '0x9 8'}
    promql_expr_test:
      - expr: 'count by (cluster) (ALERTS{alertname="PostgresPoolerClientsWait",alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{cluster="full"}', value: 1}

  - name: words about waiting clients raise their alerts when they last, and a full pool raises one alert with or without its own metrics
    interval: 1m
    input_series:
      - {series: 'pgherd_cluster_clients_wait{namespace="web",cluster="locked",reason="SessionsBlocked"}', values: '1x15'}
      - {series: 'pgherd_cluster_clients_wait{namespace="web",cluster="limited",reason="CpuThrottled"}', values: '1x15'}
      - {series: 'pgherd_cluster_clients_wait{namespace="web",cluster="batch",reason="CpuThrottled"}', values: '_x10 1x5'}
      - {series: 'pgherd_cluster_clients_wait{namespace="web",cluster="unscraped",reason="PoolFull"}', values: '1x15'}
      - {series: 'pgherd_cluster_clients_wait{namespace="web",cluster="scraped",reason="PoolFull"}', values: '1x15'}
      - {series: 'pgbouncer_pools_client_maxwait_seconds{namespace="web",cluster="scraped",database="app",user="app"}', values: '3x15'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PostgresSessionsBlocked", cluster="locked"}', value: 1}
          - {labels: '{alertname="PostgresCpuThrottled", cluster="limited"}', value: 1}
          - {labels: '{alertname="PostgresPoolerClientsWait", cluster="unscraped"}', value: 1}
          - {labels: '{alertname="PostgresPoolerClientsWait", cluster="scraped"}', value: 1}
