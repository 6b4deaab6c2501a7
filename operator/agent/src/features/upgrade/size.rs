//! How large the schemas of a server are, and what pg_dump and pg_restore therefore need.

use crate::postgres::{
    sort_order::list_databases,
    sql::{Session, SqlError},
};

const RELATIONS: &str =
    "SELECT count(*) FILTER (WHERE relkind IN ('r', 'p')), count(*) FROM pg_class WHERE oid >= 16384";
/// From this major version on, `autovacuum_worker_slots` counts for the size of the lock table.
const HAS_WORKER_SLOTS: u32 = 18;
/// pg_restore holds the locks of up to a thousand objects in one transaction.
const RESTORE_LOCKS: u64 = 5000;

#[derive(Default)]
pub(super) struct Size {
    pub(super) databases: Vec<String>,
    /// In the database that has the most. pg_dump locks all of them at once.
    pub(super) most_tables: u64,
    /// In all databases, with indexes and sequences.
    pub(super) relations: u64,
    locks_per_process: u64,
}

impl Size {
    pub(super) async fn observe(connect: impl AsyncFn(&str) -> Result<Session, SqlError>) -> Result<Self, SqlError> {
        let admin = connect("postgres").await?;
        let mut size = Self { databases: list_databases(&admin).await?, ..Self::default() };
        for row in admin.query("SELECT current_setting('max_locks_per_transaction')::int8", &[]).await? {
            size.locks_per_process = row.get::<_, i64>(0).unsigned_abs();
        }
        for database in &size.databases {
            for row in connect(database).await?.query(RELATIONS, &[]).await? {
                size.most_tables = size.most_tables.max(row.get::<_, i64>(0).unsigned_abs());
                size.relations += row.get::<_, i64>(1).unsigned_abs();
            }
        }
        Ok(size)
    }

    /// The option that gives a server of pg_upgrade enough locks for two databases at once. The lock table has a share for each possible
    /// process, and autovacuum never runs there. A higher `max_locks_per_transaction` would go into the WAL, and stop the replicas.
    pub(super) fn render_lock_option(&self, major: u32) -> String {
        let name = if major >= HAS_WORKER_SLOTS { "autovacuum_worker_slots" } else { "autovacuum_max_workers" };
        let locks = (2 * self.most_tables + RESTORE_LOCKS).min(4 * self.relations);
        format!("-c {name}={}", 3 + locks / self.locks_per_process.max(1))
    }
}
