# Alerts of the PrometheusRule (monitoring.alertsEnabled). The first group goes by the operator's metrics, the second by those of the
# instances, which spec.monitoring switches on. `make alerts` tests them.
groups:
  - name: pgherd
    rules:
      - alert: PostgresWithoutPrimary
        expr: max by (namespace, cluster) (pgherd_cluster_primary_available) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} takes no writes"
          description: "No primary serves. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgreswithoutprimary"
      - alert: PostgresFailoverBlocked
        expr: max by (namespace, cluster) (pgherd_failover_blocked) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} could not fail over"
          description: "Too few instances answer. The condition FailoverBlocked names the missing ones. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresfailoverblocked"
      - alert: PostgresClusterNotReady
        expr: max by (namespace, cluster) (pgherd_cluster_ready) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has not been Ready for 15 minutes"
          description: "The condition Ready says what is missing. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresclusternotready"
      - alert: PostgresVolumeNearlyFull
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="VolumeNearlyFull"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A volume of {{ $labels.namespace }}/{{ $labels.cluster }} is nearly full"
          description: "Writes fail when no space is left. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresvolumenearlyfull"
      - alert: PostgresWithoutBackup
        expr: time() - max by (namespace, cluster) (pgherd_cluster_without_backup_timestamp_seconds) > 24 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has had no backup to restore for {{ $value | humanizeDuration }}"
          description: "Archived WAL restores nothing without a backup. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgreswithoutbackup"
      # It outlasts the new backup that pgherd makes: the earlier times stay lost.
      - alert: PostgresBackupGone
        expr: time() - max by (namespace, cluster) (pgherd_cluster_backup_loss_timestamp_seconds) < 3600
        labels: {severity: critical}
        annotations:
          summary: "The object store has lost backups or WAL of {{ $labels.namespace }}/{{ $labels.cluster }}"
          description: "Check the bucket's lifecycle rules. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresbackupgone"
      - alert: PostgresBackupOld
        expr: time() - max by (namespace, cluster) (pgherd_cluster_last_backup_timestamp_seconds) > 36 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The newest backup of {{ $labels.namespace }}/{{ $labels.cluster }} is {{ $value | humanizeDuration }} old"
          description: "`kubectl get pgb -n {{ $labels.namespace }}` shows which failed, and why. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresbackupold"
      - alert: PostgresArchiveBehind
        expr: max by (namespace, cluster) (pgherd_cluster_archive_lag_bytes) > 1024 * 1024 * 1024
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize1024 }}B of WAL of {{ $labels.namespace }}/{{ $labels.cluster }} is not archived yet"
          description: "It could not be restored, and the volume fills up. The condition Archiving says why. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresarchivebehind"
      - alert: PostgresMirrorBehind
        expr: time() - max by (namespace, cluster) (pgherd_cluster_mirror_deadline_timestamp_seconds) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror of {{ $labels.namespace }}/{{ $labels.cluster }} is behind"
          description: "Recent changes could not be restored from the second object store. The condition MirrorCurrent says why. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresmirrorbehind"
      - alert: PostgresStandbyStalled
        expr: max by (namespace, cluster) (pgherd_cluster_standby_following) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.namespace }}/{{ $labels.cluster }} does not follow its source"
          description: "A promotion would lose more and more commits. The condition Standby says why. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresstandbystalled"
      - alert: PostgresStandbyOnArchive
        expr: max by (namespace, cluster) (pgherd_cluster_standby_streaming) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.namespace }}/{{ $labels.cluster }} does not stream from its source"
          description: "A promotion would lose what the source has not archived. The condition Standby says why. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresstandbyonarchive"
      - alert: PostgresReplicaBehind
        expr: max by (namespace, cluster, pod) (pgherd_instance_lag_bytes) > 1024 * 1024 * 1024
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} is {{ $value | humanize1024 }}B of WAL behind its primary"
          description: "It serves old data and is no good candidate for a failover. Look for long queries on it, and at its disk and network. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresreplicabehind"
      - alert: PostgresReplayStalled
        expr: max by (namespace, cluster, pod) (pgherd_instance_replay_stalled) == 1
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has replayed no WAL for five minutes"
          description: "Its data is old. The condition ReplicasReady names what the replay waits for. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresreplaystalled"
      - alert: PostgresChecksumFailure
        expr: max by (namespace, cluster, pod) (pgherd_instance_checksum_failures) > 0
        labels: {severity: critical}
        annotations:
          summary: "A page of {{ $labels.namespace }}/{{ $labels.pod }} has failed its checksum"
          description: "Queries that read the page fail. The condition DataIntact says which instances are damaged. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgreschecksumfailure"
      - alert: PostgresPoolerRefusesLogins
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="PoolerLoginFails"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The poolers of {{ $labels.namespace }}/{{ $labels.cluster }} refuse logins"
          description: "The condition PoolerAvailable has PostgreSQL's error. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgrespoolerrefuseslogins"
      - alert: PostgresArchiveRefused
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="ArchiveRefused"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.namespace }}/{{ $labels.cluster }} belongs to another cluster"
          description: "Nothing is archived, and the other cluster may take writes too. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresarchiverefused"
      - alert: PostgresCommitsLost
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="CommitsLost"}) == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} lacks commits that it once had"
          description: "They can be opened in a copy for 14 days. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgrescommitslost"
      - alert: PostgresFormerServerWrites
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="FormerServerWrites"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} and the server that it has moved from both take writes"
          description: "Each server lacks the writes of the other. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresformerserverwrites"
      - alert: PostgresMigrationKeepsWal
        expr: |
          max by (namespace, cluster) (pgherd_cluster_migration_source_wal_bytes) > 1024 ^ 3
            and max by (namespace, cluster) (pgherd_cluster_migration_source_wal_bytes)
              > min by (namespace, cluster) (min_over_time(pgherd_cluster_migration_source_wal_bytes[6h]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The source of {{ $labels.namespace }}/{{ $labels.cluster }} keeps {{ $value | humanize1024 }}B of WAL for the migration"
          description: "That WAL can fill the source's disk. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresmigrationkeepswal"
      - alert: PostgresWritesAlone
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="WritesAlone"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The commits of {{ $labels.namespace }}/{{ $labels.cluster }} are on one disk"
          description: "No replica confirms them, so a failover would wait for this primary. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgreswritesalone"
      - alert: PostgresClaimDeleted
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="ClaimDeleted"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A volume claim of the primary of {{ $labels.namespace }}/{{ $labels.cluster }} is being deleted"
          description: "Its data is deleted when the pod ends. The condition VolumesStay says how to save it. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresclaimdeleted"
      - alert: PostgresCertificateExpiring
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="CertificateExpiring"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.namespace }}/{{ $labels.cluster }} expires soon"
          description: "The condition CertificatesCurrent names its Secret and the date. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgrescertificateexpiring"
      - alert: PostgresCertificateExpired
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="CertificateExpired"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.namespace }}/{{ $labels.cluster }} has expired"
          description: "Connections that verify it fail. The condition CertificatesCurrent names its Secret. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgrescertificateexpired"
      - alert: PostgresMemoryShort
        expr: max by (namespace, cluster) (pgherd_cluster_attention{reason="MemoryShort"}) == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has ended a client for lack of memory"
          description: "The condition MemorySufficient names the instance. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresmemoryshort"
      - alert: PostgresSessionsBlocked
        expr: max by (namespace, cluster) (pgherd_cluster_clients_wait{reason="SessionsBlocked"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Sessions of {{ $labels.namespace }}/{{ $labels.cluster }} have been waiting for a lock for minutes"
          description: "The condition LocksGranted names the session that holds them up. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgressessionsblocked"
      - alert: PostgresCpuThrottled
        expr: max by (namespace, cluster) (pgherd_cluster_clients_wait{reason="CpuThrottled"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The CPU limit slows {{ $labels.namespace }}/{{ $labels.cluster }} down"
          description: "The condition CpuSufficient names the instance and its limit. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgrescputhrottled"
      # The words in the second line have alerts of their own.
      - alert: PostgresNeedsYou
        expr: |
          max by (namespace, cluster, reason) (pgherd_cluster_needs_user) == 1
            unless on (namespace, cluster, reason) pgherd_cluster_attention{reason=~"VolumeNearlyFull|PoolerLoginFails|ArchiveRefused|CommitsLost|FormerServerWrites|ClaimDeleted|CertificateExpiring|CertificateExpired"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} needs you: {{ $labels.reason }}"
          description: "pgherd can't correct this by itself. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresneedsyou"
      - alert: PgherdWithoutLeader
        expr: sum(pgherd_leader) == 0 or absent(pgherd_leader)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No pgherd operator is active"
          description: "Clusters go on serving, but no failover will happen. Look at the operator's pods and their logs. For a cluster, run `kubectl pgherd explain NAME`."
          runbook_url: "docs/alerts.md#pgherdwithoutleader"
      - alert: PgherdRoundsFail
        expr: sum by (controller, stage) (increase(pgherd_reconcile_failures_total[10m])) > 20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The operator's controller {{ $labels.controller }} fails over and over ({{ $labels.stage }})"
          description: "Its log names the object and the error. For a cluster, run `kubectl pgherd explain NAME`."
          runbook_url: "docs/alerts.md#pgherdroundsfail"

  - name: postgresql
    rules:
      - alert: PostgresDown
        expr: pg_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "PostgreSQL of {{ $labels.namespace }}/{{ $labels.pod }} takes no connection"
          description: "`kubectl logs {{ $labels.pod }} -c postgres -n {{ $labels.namespace }}` has its log. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresdown"
      - alert: PostgresConnectionsNearlyUsedUp
        expr: |
          sum by (namespace, cluster, pod) (pg_stat_database_numbackends)
            / on (namespace, cluster, pod)
          (pg_settings_max_connections - pg_settings_superuser_reserved_connections - pg_settings_reserved_connections) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has {{ $value | humanizePercentage }} of its connections in use"
          description: "Further clients will be refused. Use a pool, or raise max_connections in spec.postgresql.parameters. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresconnectionsnearlyusedup"
      - alert: PostgresTransactionOpen
        expr: max by (namespace, cluster, pod, datname) (pg_stat_activity_max_tx_duration{state=~"idle in transaction.*"}) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A transaction in {{ $labels.datname }} of {{ $labels.namespace }}/{{ $labels.pod }} has been idle for {{ $value | humanizeDuration }}"
          description: "Tables bloat while it is open. pg_stat_activity names the client; idle_in_transaction_session_timeout ends such sessions. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgrestransactionopen"
      - alert: PostgresWraparoundNear
        expr: |
          max by (namespace, cluster, datname) (pg_database_wraparound_age_datfrozenxid_seconds) > 1000000000
            or max by (namespace, cluster, datname) (pg_database_wraparound_age_datminmxid_seconds) > 1000000000
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Database {{ $labels.datname }} of {{ $labels.namespace }}/{{ $labels.cluster }} is {{ $value | humanize }} transactions from its last freeze"
          description: "At about 2 billion PostgreSQL takes no writes. Look for old transactions, prepared ones and slots, then run VACUUM there. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgreswraparoundnear"
      - alert: PostgresSlotKeepsWal
        expr: |
          max by (namespace, cluster, pod, slot_name) (pg_replication_slots_pg_wal_lsn_diff) > 10 * 1024 * 1024 * 1024
            and on (namespace, cluster, pod, slot_name) pg_replication_slots_active == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Slot {{ $labels.slot_name }} of {{ $labels.namespace }}/{{ $labels.pod }} keeps {{ $value | humanize1024 }}B of WAL, and nobody reads it"
          description: "The volume fills up. If its reader is gone for good: SELECT pg_drop_replication_slot('{{ $labels.slot_name }}'). Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresslotkeepswal"
      - alert: PostgresSlotLost
        expr: max by (namespace, cluster, pod, slot_name) (pgherd_replication_slot_lost) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Slot {{ $labels.slot_name }} of {{ $labels.namespace }}/{{ $labels.pod }} has lost WAL that its reader needs"
          description: "Its reader has to start again with a new slot. pgherd rebuilds its own replicas by itself. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresslotlost"
      - alert: PostgresArchivingFails
        expr: |
          increase(pg_stat_archiver_failed_count[15m]) > 0
            and on (namespace, cluster, pod) increase(pg_stat_archiver_archived_count[15m]) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} archives no WAL"
          description: "The volume fills up, and a restore ends before what is missing. The condition Archiving says why. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresarchivingfails"
      - alert: PostgresQueryFails
        expr: max by (namespace, cluster, source, query) (pgherd_query_failed) == 1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "Query {{ $labels.query }} of {{ $labels.source }} gives {{ $labels.namespace }}/{{ $labels.cluster }} no metrics"
          description: "The log of an instance says why; if the query is malformed, so does an Event. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgresqueryfails"
      # The second part covers a cluster whose poolers are not scraped.
      - alert: PostgresPoolerClientsWait
        expr: |
          max by (namespace, cluster, database, user) (pgbouncer_pools_client_maxwait_seconds) > 1
            or (max by (namespace, cluster) (pgherd_cluster_clients_wait{reason="PoolFull"})
              unless on (namespace, cluster) pgbouncer_pools_client_maxwait_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients {{ if $labels.user }}of {{ $labels.user }} wait {{ $value | humanizeDuration }}{{ else }}wait{{ end }} in the pooler of {{ $labels.namespace }}/{{ $labels.cluster }}"
          description: "No server connection {{ with $labels.database }}to {{ . }} {{ end }}is free. End long transactions, or raise default_pool_size. Run `kubectl pgherd explain {{ $labels.cluster }} -n {{ $labels.namespace }}`."
          runbook_url: "docs/alerts.md#postgrespoolerclientswait"
