//! Watches what the migration costs a hosted source, whose disk and slots the user can't easily see.

use pgherd_core::moving::hosted::{estimate_percent, round_wal_bytes};
use pgherd_sessions::sql::SqlError;

use crate::servers::{side::Side, statements::TABLES};

/// The copy of each table has a slot of its own, whose name ends with the system identifier $1 of the server that follows.
const KEPT: &str = "SELECT coalesce(max(pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn)), 0)::int8 FROM pg_replication_slots \
    WHERE slot_name ~ ('^(pgherd_migration_|pg_[0-9]+_sync_[0-9]+_' || $1 || '$)')";

/// The WAL that the source keeps for this cluster, rounded.
pub(crate) async fn observe_kept_wal(theirs: &Side, ours: &Side) -> Result<i64, SqlError> {
    let own: String = ours.admin.one("SELECT system_identifier::text FROM pg_control_system()", &[]).await?.get(0);
    Ok(round_wal_bytes(theirs.admin.one(KEPT, &[&own]).await?.get(0)))
}

/// How much of the first copy is done, by the sizes of the tables.
pub(crate) async fn observe_percent(theirs: &Side, ours: &Side) -> Result<i64, SqlError> {
    Ok(estimate_percent(observe_size(ours).await?, observe_size(theirs).await?))
}

async fn observe_size(side: &Side) -> Result<i64, SqlError> {
    let query = format!("SELECT coalesce(sum(pg_table_size(c.oid)), 0)::int8 {TABLES}");
    let mut bytes = 0;
    for session in side.sessions() {
        bytes += session.one(&query, &[]).await?.get::<_, i64>(0);
    }
    Ok(bytes)
}
