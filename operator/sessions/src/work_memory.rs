//! The `work_mem` of the sessions in which pgherd looks at the server.
//!
//! `pg_stat_activity` collects the statements of all sessions before any filter, and writes a temporary file if they exceed `work_mem`.

use std::{fs, path::Path};

use pgherd_core::postgres::{amount::parse_shown_bytes, conf_file::merge_conf};

/// PostgreSQL's own default, which is enough for everything else that these sessions ask.
const USUAL_BYTES: u64 = 4 << 20;
/// A row without its statement is smaller than this.
const ROW_BYTES: u64 = 1 << 10;
/// Workers and WAL senders have rows too.
const OTHER_PROCESSES: u64 = 100;

/// The value for the server on this data directory. It is only a limit, so a session takes no more than its rows need.
pub fn observe_work_mem(pgdata: &Path) -> String {
    render_work_mem(&String::from_utf8_lossy(&fs::read(pgdata.join("postgresql.conf")).unwrap_or_default()))
}

fn render_work_mem(conf: &str) -> String {
    let settings = merge_conf(&[conf]);
    let read = |name: &str, default| settings.get(name).and_then(|text| parse_shown_bytes(text)).unwrap_or(default);
    let rows = read("max_connections", 100) + OTHER_PROCESSES;
    // PostgreSQL rounds the memory of a row up to a power of two.
    let bytes = USUAL_BYTES + 2 * rows * (read("track_activity_query_size", 1 << 10) + ROW_BYTES);
    format!("{}kB", bytes >> 10)
}
