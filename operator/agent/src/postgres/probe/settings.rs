//! What changes in a session only when it reloads the configuration. To list PostgreSQL's settings costs more than all the rest of a
//! sample, so they are read once for each reload.

use std::collections::BTreeMap;

use crate::postgres::sql::{Session, SqlError};

const SETTINGS: &str = "SELECT pg_conf_load_time()::text, current_setting('server_version_num')::int4, \
    (SELECT system_identifier::text FROM pg_control_system()), pg_size_bytes(current_setting('wal_segment_size')), \
    array_agg(name ORDER BY name) FILTER (WHERE pending_restart AND source <> 'command line'), \
    array_agg(name || '=' || setting) FILTER (WHERE name IN ('max_connections', 'max_worker_processes', 'max_wal_senders', \
        'max_prepared_transactions', 'max_locks_per_transaction', 'max_replication_slots')) \
    FROM pg_settings";

/// [`super::Sample`] explains the other fields.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    /// When the session has last read the configuration.
    pub(super) loaded_at: String,
    pub(super) server_version: u32,
    pub(super) system_id: String,
    pub(super) segment_bytes: u64,
    pub(super) pending_restart: Vec<String>,
    pub(super) sizes: BTreeMap<String, u64>,
}

impl Settings {
    pub(super) async fn observe(session: &Session) -> Result<Self, SqlError> {
        let row = session.query(SETTINGS, &[]).await?.pop().ok_or(SqlError::Timeout)?;
        let list = |column: usize| row.get::<_, Option<Vec<String>>>(column).unwrap_or_default();
        Ok(Self {
            loaded_at: row.get(0),
            server_version: row.get::<_, i32>(1).unsigned_abs(),
            system_id: row.get(2),
            segment_bytes: row.get::<_, i64>(3).unsigned_abs(),
            pending_restart: list(4),
            sizes: list(5).iter().filter_map(|size| read_size(size)).collect(),
        })
    }
}

fn read_size(text: &str) -> Option<(String, u64)> {
    let (name, value) = text.split_once('=')?;
    Some((name.to_owned(), value.parse().ok()?))
}
