//! What is asked of PostgreSQL, and what it is told, while databases move. Statements that are made of names are made by the server itself: `format` quotes them.

/// The schema, the publication and the subscription, in every database that moves; event triggers and slots begin with it.
pub(super) const NAME: &str = "pgherd_migration";

/// Databases that can move.
pub(super) const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 \
    AND NOT datistemplate AND datname <> 'postgres' ORDER BY 1";

/// Tables whose rows move. Those of extensions come with the extension.
const TABLES: &str = "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' \
    AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')";

/// Tables without a key by which a changed row is found, and whether they have REPLICA IDENTITY FULL.
pub(super) fn without_identity() -> String {
    format!(
        "SELECT format('%I.%I', n.nspname, c.relname), c.relreplident = 'f' {TABLES} AND (c.relreplident = 'n' OR c.relreplident IN ('d', 'f') AND NOT EXISTS \
         (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary AND i.indimmediate)) ORDER BY 1"
    )
}

/// Makes the statement that publishes all tables.
pub(super) fn publish() -> String {
    format!(
        "SELECT 'CREATE PUBLICATION {NAME}' || coalesce(' FOR TABLE ' || string_agg(format('ONLY %I.%I', n.nspname, c.relname), ', '), '') \
         {TABLES}"
    )
}

/// What a database has while it moves: marks that tell the other server that everything has arrived, and a guard, since nobody carries changes of the schema over.
/// From version 17 on event triggers are off in pgherd's own sessions. They don't learn what a GRANT is on: it passes if the catalog rows of
/// no permanent table were written since the transaction began.
pub(super) const PREPARE: &str = "CREATE SCHEMA pgherd_migration; \
    CREATE TABLE pgherd_migration.mark (id int8 PRIMARY KEY, connection_limit int4 NOT NULL); \
    CREATE FUNCTION pgherd_migration.guard() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $guard$ \
    DECLARE changed text; \
    BEGIN \
      IF current_setting('application_name') = 'pgherd' THEN RETURN; END IF; \
      IF tg_event = 'sql_drop' THEN \
        SELECT min(object_identity) INTO changed FROM pg_event_trigger_dropped_objects() WHERE NOT is_temporary \
          AND NOT (object_type IN ('rule', 'trigger', 'policy') AND address_names[1] ~ '^pg_temp'); \
      ELSE \
        SELECT min(coalesce(object_identity, object_type)) INTO changed FROM pg_event_trigger_ddl_commands() \
          WHERE schema_name IS DISTINCT FROM 'pg_temp' AND command_tag NOT IN ('REFRESH MATERIALIZED VIEW', 'REINDEX') \
          AND CASE WHEN object_type IN ('rule', 'trigger', 'policy') \
            THEN (pg_identify_object_as_address(classid, objid, objsubid)).object_names[1] !~ '^pg_temp' \
            WHEN command_tag IN ('GRANT', 'REVOKE') AND object_type IN ('TABLE', 'SEQUENCE') \
            THEN EXISTS (SELECT FROM pg_class c WHERE relpersistence <> 't' \
              AND (age(c.xmin) <= 0 OR c.oid IN (SELECT attrelid FROM pg_attribute a WHERE age(a.xmin) <= 0))) \
            ELSE true END; \
      END IF; \
      IF changed IS NOT NULL THEN \
        RAISE EXCEPTION '% of % is refused while this database moves to another server', tg_tag, changed \
          USING HINT = 'Change the schema before spec.migration is set, or after it was removed.'; \
      END IF; \
    END $guard$; \
    CREATE EVENT TRIGGER pgherd_migration_ddl ON ddl_command_end EXECUTE FUNCTION pgherd_migration.guard(); \
    CREATE EVENT TRIGGER pgherd_migration_drop ON sql_drop EXECUTE FUNCTION pgherd_migration.guard()";

/// Takes all of it away, the event triggers with their function.
pub(super) const CLEAR: &str =
    "DROP PUBLICATION IF EXISTS pgherd_migration; DROP SCHEMA IF EXISTS pgherd_migration CASCADE";

/// How many connections a database takes, as its last mark says.
pub(super) const LAST_LIMIT: &str =
    "coalesce((SELECT connection_limit FROM pgherd_migration.mark ORDER BY id DESC LIMIT 1), -1)";

/// Makes the question for all sequences of a database.
pub(super) const ALL_SEQUENCES: &str = "SELECT string_agg(format('SELECT format(''SELECT setval(%%L, %%s, %%L)'', %L, last_value, is_called) FROM %I.%I', \
    format('%I.%I', schemaname, sequencename), schemaname, sequencename), ' UNION ALL ') FROM pg_sequences";

/// Makes statements for what a follower has no statistics of, and for what is filled from its own tables.
pub(super) const LOOK_AFTER: &str = "SELECT format('ANALYZE %I.%I', schemaname, relname) FROM pg_stat_user_tables \
    WHERE last_analyze IS NULL AND last_autoanalyze IS NULL AND n_live_tup > 0 \
    UNION ALL SELECT format('REFRESH MATERIALIZED VIEW %I.%I', schemaname, matviewname) FROM pg_matviews WHERE NOT ispopulated";

/// A server's slot for the database of the session: slots have names that hold for all databases.
pub(super) const SLOT: &str = "SELECT 'pgherd_migration_' || oid FROM pg_database WHERE datname = current_database()";

/// The slots by which the other server follows: how many there are, how many are read, and how many bytes of WAL it has not confirmed.
pub(super) const FOLLOWED: &str = "SELECT count(*), count(*) FILTER (WHERE active), \
    coalesce(max(pg_wal_lsn_diff(pg_current_wal_lsn(), confirmed_flush_lsn)), 0)::int8 \
    FROM pg_replication_slots WHERE slot_name ~ '^pgherd_migration_' AND coalesce(wal_status, '') <> 'lost'";

/// Ends the sessions of all clients in these databases; how many there were.
pub(super) const END_CLIENTS: &str = "SELECT count(pg_terminate_backend(a.pid)) FROM pg_stat_activity a JOIN pg_roles r ON r.oid = a.usesysid \
    WHERE a.backend_type = 'client backend' AND a.datname::text = ANY ($1) AND NOT r.rolsuper";

/// Transactions that have written, in all databases: ID, whether it is prepared, and words for it.
pub(super) const WRITERS: &str = "SELECT backend_xid::text, false, format('the transaction of process %s in the database %I', pid, coalesce(datname, '')) \
    FROM pg_stat_activity WHERE backend_xid IS NOT NULL \
    UNION ALL SELECT transaction::text, true, format('the prepared transaction %L in the database %I', gid, database) FROM pg_prepared_xacts ORDER BY 3";
