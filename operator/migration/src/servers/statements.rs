//! What is asked of PostgreSQL, and what it is told, while databases move. Statements that are made of names are made by the server itself: `format` quotes them.

/// The schema, the publication and the subscription, in every database that moves; event triggers and slots begin with it.
pub(crate) const NAME: &str = "pgherd_migration";

/// The databases that admit sessions, and whether each one belongs to a superuser while the session's role is none.
pub(crate) const DATABASES: &str = "SELECT datname::text, rolsuper AND NOT pg_has_role(datdba, 'USAGE') \
    FROM pg_database JOIN pg_roles r ON r.oid = datdba WHERE datallowconn AND datconnlimit <> -2 AND NOT datistemplate ORDER BY 1";

/// Each session of a migration has these two settings, as JSON lists of names. So every query can leave out what the user has named.
pub(crate) const LEFT_OUT_SCHEMAS: &str = "pgherd.left_out_schemas";
pub(crate) const LEFT_OUT_EXTENSIONS: &str = "pgherd.left_out_extensions";
/// Followed by the name of a schema, this is the condition that it is left out.
pub(crate) const IS_LEFT_OUT: &str = "current_setting('pgherd.left_out_schemas')::jsonb ?";
/// The condition that the extension with the columns `name` and `schema` is left out.
pub(crate) const IS_EXTENSION_LEFT_OUT: &str = "(current_setting('pgherd.left_out_extensions')::jsonb ? name \
    OR current_setting('pgherd.left_out_schemas')::jsonb ? schema)";

/// The roles whose objects count as those of a migration.
pub(crate) const TRUSTED: &str = "(SELECT oid FROM pg_roles WHERE rolsuper OR rolname = session_user)";

/// Tables whose rows move. Those of extensions come with the extension.
pub(crate) const TABLES: &str = "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'pgherd_migration') \
    AND NOT current_setting('pgherd.left_out_schemas')::jsonb ? n.nspname::text \
    AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')";

/// How many connections a database takes while it is open. The first format has that in the last row of the table.
/// A cast from text could be one of the user's.
pub(crate) const LAST_LIMIT: &str = "coalesce(int4in(textout(obj_description('pgherd_migration.mark'::regclass, 'pg_class'))), \
    (SELECT connection_limit FROM pgherd_migration.mark ORDER BY id DESC LIMIT 1), -1)";

/// The OID of the subscription in the session's database.
pub(crate) const SUBSCRIPTION: &str = "(SELECT s.oid FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid \
    WHERE subname = 'pgherd_migration' AND datname = current_database())";

/// A server's slot for the database of the session: slots have names that hold for all databases.
pub(crate) const SLOT: &str = "SELECT 'pgherd_migration_' || oid FROM pg_database WHERE datname = current_database()";

/// The slots by which the other server follows these databases: how many there are, how many are read, and how many bytes of WAL it has not confirmed.
pub(crate) const FOLLOWED: &str = "SELECT count(*), count(*) FILTER (WHERE active), \
    coalesce(max(pg_wal_lsn_diff(pg_current_wal_lsn(), confirmed_flush_lsn)), 0)::int8 \
    FROM pg_replication_slots JOIN pg_database d ON slot_name = 'pgherd_migration_' || d.oid \
    WHERE datname::text = ANY ($1) AND coalesce(wal_status, '') <> 'lost'";

/// Ends the sessions of all clients in these databases; how many there were.
pub(crate) const END_CLIENTS: &str = "SELECT count(pg_terminate_backend(a.pid)) FROM pg_stat_activity a JOIN pg_roles r ON r.oid = a.usesysid \
    WHERE a.backend_type = 'client backend' AND a.datname::text = ANY ($1) AND NOT r.rolsuper AND r.rolname <> session_user";

/// Transactions that have written, in all databases: ID, whether it is prepared, and words for it.
pub(crate) const WRITERS: &str = "SELECT backend_xid::text, false, format('the transaction of process %s in the database %I', pid, coalesce(datname, '')) \
    FROM pg_stat_activity WHERE backend_xid IS NOT NULL \
    UNION ALL SELECT transaction::text, true, format('the prepared transaction %L in the database %I', gid, database) FROM pg_prepared_xacts ORDER BY 3";
