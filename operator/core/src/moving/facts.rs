//! One query for each fact that several ways of moving ask a database for. Each way decides whether the fact blocks it or is a warning.

/// The unlogged tables and sequences. WAL does not carry their contents. The columns are `name`, `is_sequence` and `schema`.
pub const UNLOGGED: &str = "SELECT c.oid::regclass::text AS name, c.relkind = 'S' AS is_sequence, n.nspname::text AS schema \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relpersistence = 'u' AND c.relkind IN ('r', 'S')";

/// The extensions. The columns are `name`, `schema`, and `has_rows`, which says that users can add rows to its tables.
pub const EXTENSIONS: &str = "SELECT e.extname::text AS name, n.nspname::text AS schema, e.extconfig IS NOT NULL AS has_rows \
    FROM pg_extension e JOIN pg_namespace n ON n.oid = e.extnamespace";

/// The subscriptions of all databases. The columns are `name`, `database` and `is_enabled`.
pub const SUBSCRIPTIONS: &str = "SELECT s.subname::text AS name, d.datname::text AS database, s.subenabled AS is_enabled \
    FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid";
