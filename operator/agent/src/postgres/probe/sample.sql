SELECT in_recovery, pg_conf_load_time()::text AS conf_loaded_at, activity.*,
    CASE WHEN NOT in_recovery THEN pg_current_wal_flush_lsn()::text END AS flushed,
    CASE WHEN NOT in_recovery THEN pg_walfile_name(pg_current_wal_flush_lsn()) END AS wal_file,
    CASE WHEN in_recovery THEN pg_last_wal_receive_lsn()::text END AS streamed,
    CASE WHEN in_recovery THEN pg_last_wal_replay_lsn()::text END AS replayed,
    current_setting('synchronous_standby_names') AS standby_names,
    CASE WHEN in_recovery THEN pg_get_wal_replay_pause_state() = 'paused' ELSE false END AS is_paused,
    (extract(epoch FROM pg_last_xact_replay_timestamp()) * 1000000)::int8 AS last_commit,
    CASE WHEN in_recovery THEN extract(epoch FROM (pg_control_checkpoint()).checkpoint_time)::int8 END AS checkpoint_at,
    pg_snapshot_xmax(pg_current_snapshot())::text::int8 AS next_xid, pg_stat_get_buf_alloc() AS allocated_buffers,
    CASE WHEN in_recovery THEN (SELECT to_json(receiver)::text FROM (
        SELECT pid, status = 'streaming' AS streaming, coalesce(sender_host, '') AS host,
            coalesce(greatest(extract(epoch FROM clock_timestamp() - last_msg_receipt_time) * 1000, 0), 0)::int8 AS silent_ms
        FROM pg_stat_wal_receiver WHERE status IS NOT NULL) receiver) END AS receiver,
    ARRAY(SELECT to_json(sender)::text FROM (
        SELECT wal.pid, application_name, wal.state, flush_lsn, replay_lsn, datid IS NULL AS is_physical,
            sync_priority > 0 IS TRUE AS is_voter, host(client_addr) AS address,
            (SELECT rolname FROM pg_roles WHERE oid = usesysid) AS role
        FROM pg_stat_get_wal_senders() wal, pg_stat_get_activity(wal.pid)) sender) AS senders,
    ARRAY(SELECT to_json(slot)::text FROM (
        SELECT *, CASE WHEN NOT in_recovery AND NOT active
            THEN pg_current_wal_lsn() - restart_lsn > pg_size_bytes(current_setting('wal_keep_size')) END IS TRUE AS is_stale
        FROM pg_get_replication_slots()) slot) AS slots,
    EXISTS (SELECT FROM pg_roles WHERE rolname = current_user AND rolsuper) AS is_superuser,
    NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'postgres' AND rolsuper AND rolcanlogin)
        OR EXISTS (SELECT FROM pg_database WHERE datname = 'postgres' AND (NOT datallowconn OR datconnlimit = -2)) AS is_refused,
    clients + current_setting('superuser_reserved_connections')::int + coalesce(current_setting('reserved_connections', true)::int, 0)
        >= current_setting('max_connections')::int AS is_full
FROM (SELECT pg_is_in_recovery() AS in_recovery) server, (SELECT
    bool_or(backend_type = 'checkpointer' AND wait_event IN ('CheckpointerMain', 'CheckpointWriteDelay')) IS TRUE AS checkpointer_sleeps,
    bool_or(backend_type = 'checkpointer' AND wait_event_type = 'IO') IS TRUE AS checkpointer_works,
    bool_or(wait_event = 'SyncRep') IS TRUE AS has_waiting_commits,
    min(wait_event) FILTER (WHERE backend_type = 'startup') AS startup_waits_for,
    count(*) FILTER (WHERE backend_type = 'client backend') AS clients,
    bool_or(backend_type = 'client backend'
        AND (state IN ('active', 'fastpath function call') OR state_change > now() - interval '20 milliseconds')
        AND NOT (application_name = 'pgherd' AND pg_get_userbyid(usesysid) = 'postgres')) IS TRUE AS has_active_clients,
    bool_or(backend_type = 'client backend' AND state = 'active' AND pid <> pg_backend_pid()
        AND query ~* '^\s*(drop|alter)\s+database\s+(if\s+exists\s+)?"?postgres\M') IS TRUE AS is_in_the_way
    FROM pg_stat_get_activity(NULL)) activity
