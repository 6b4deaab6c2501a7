//! What is asked of PostgreSQL, and what it is told, while databases move. Statements that are made of names are made by the server itself: `format` quotes them.

/// The schema, the publication and the subscription, in every database that moves; event triggers and slots begin with it.
pub(super) const NAME: &str = "pgherd_migration";

/// Databases that can move.
pub(super) const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 \
    AND NOT datistemplate AND datname <> 'postgres' ORDER BY 1";

/// Tables whose rows move. Those of extensions come with the extension.
pub(super) const TABLES: &str = "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'pgherd_migration') \
    AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')";

/// How many connections a database takes, as its last mark says.
pub(super) const LAST_LIMIT: &str =
    "coalesce((SELECT connection_limit FROM pgherd_migration.mark ORDER BY id DESC LIMIT 1), -1)";

/// Makes the question for all sequences of a database.
pub(super) const ALL_SEQUENCES: &str = "SELECT string_agg(format('SELECT format(''SELECT setval(%%L, %%s, %%L)'', %L, last_value, is_called) FROM %I.%I', \
    format('%I.%I', schemaname, sequencename), schemaname, sequencename), ' UNION ALL ') FROM pg_sequences";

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
