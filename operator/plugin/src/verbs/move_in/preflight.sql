-- What the move must know about the source. The new cluster's own sessions are left out of all counts.
WITH clients AS (
    SELECT usename, ssl, client_dn
    FROM pg_stat_activity JOIN pg_stat_ssl USING (pid)
    WHERE backend_type = 'client backend' AND client_addr IS NOT NULL
        AND usename NOT IN (:'role', 'streaming_replica', 'cnpg_pooler_pgbouncer')
)
SELECT json_build_object(
    'systemId', (SELECT system_identifier::text FROM pg_control_system()),
    'isReplica', pg_is_in_recovery(),
    'awaitsRestart', ARRAY(SELECT name FROM pg_settings WHERE pending_restart ORDER BY 1),
    'loginComment', (SELECT coalesce(shobj_description(oid, 'pg_authid'), '') FROM pg_roles WHERE rolname = :'role'),
    'isAdmitted', EXISTS (SELECT FROM pg_hba_file_rules WHERE :'role' = ANY (user_name)),
    'senders', current_setting('max_wal_senders')::int,
    'usedSenders', (SELECT count(*) FROM pg_stat_replication WHERE usename <> :'role'),
    'withoutTls', ARRAY(SELECT DISTINCT usename FROM clients WHERE NOT ssl ORDER BY 1),
    'withCertificate', ARRAY(SELECT DISTINCT usename FROM clients WHERE client_dn IS NOT NULL ORDER BY 1))
