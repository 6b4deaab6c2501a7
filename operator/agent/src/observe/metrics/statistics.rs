//! The questions about PostgreSQL's cumulative statistics and about sizes; the others are in [`super::questions`].

use super::{questions::Question, text::Figure};

/// Alerts add up the connections, so every database with a client is listed.
pub(super) const DATABASES: Question = Question {
    name: "stat_database",
    versions: (0, u32::MAX),
    statement: "SELECT s.datid::text, d.datname::text, numbackends::float8, xact_commit::float8, xact_rollback::float8, \
        blks_read::float8, blks_hit::float8, tup_returned::float8, tup_fetched::float8, tup_inserted::float8, tup_updated::float8, \
        tup_deleted::float8, conflicts::float8, temp_files::float8, temp_bytes::float8, deadlocks::float8, \
        blk_read_time, blk_write_time, extract(epoch FROM stats_reset)::float8 FROM \
        ((SELECT oid, datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY oid LIMIT 100) \
            UNION SELECT datid, datname FROM pg_stat_activity WHERE backend_type = 'client backend' AND datname IS NOT NULL) d \
        JOIN pg_stat_database s ON s.datid = d.oid",
    labels: &["datid", "datname"],
    figures: &[
        Figure::gauge("pg_stat_database_numbackends", "Connections"),
        Figure::counter("pg_stat_database_xact_commit", "Transactions that were committed"),
        Figure::counter("pg_stat_database_xact_rollback", "Transactions that were rolled back"),
        Figure::counter("pg_stat_database_blks_read", "Blocks that were not in shared_buffers"),
        Figure::counter("pg_stat_database_blks_hit", "Blocks that were in shared_buffers"),
        Figure::counter("pg_stat_database_tup_returned", "Rows that scans went through"),
        Figure::counter("pg_stat_database_tup_fetched", "Rows that index scans brought"),
        Figure::counter("pg_stat_database_tup_inserted", "Rows that were inserted"),
        Figure::counter("pg_stat_database_tup_updated", "Rows that were updated"),
        Figure::counter("pg_stat_database_tup_deleted", "Rows that were deleted"),
        Figure::counter(
            "pg_stat_database_conflicts",
            "Queries on this replica that were ended because replay had to go on",
        ),
        Figure::counter("pg_stat_database_temp_files", "Temporary files that queries made"),
        Figure::counter("pg_stat_database_temp_bytes", "Bytes that queries wrote to temporary files"),
        Figure::counter("pg_stat_database_deadlocks", "Deadlocks"),
        Figure::counter(
            "pg_stat_database_blk_read_time",
            "Milliseconds in which blocks were read; 0 without track_io_timing",
        ),
        Figure::counter(
            "pg_stat_database_blk_write_time",
            "Milliseconds in which blocks were written; 0 without track_io_timing",
        ),
        Figure::gauge("pg_stat_database_stats_reset", "When these counters began"),
    ],
};

/// Up to PostgreSQL 16 the checkpointer's figures are in the background writer's view.
pub(super) const WRITERS_TO_16: Question = Question {
    name: "stat_bgwriter",
    versions: (0, 16),
    statement: "SELECT checkpoints_timed::float8, checkpoints_req::float8, checkpoint_write_time, checkpoint_sync_time, \
        buffers_checkpoint::float8, buffers_clean::float8, maxwritten_clean::float8, buffers_alloc::float8, \
        buffers_backend::float8, buffers_backend_fsync::float8 FROM pg_stat_bgwriter",
    labels: &[],
    figures: &[
        Figure::counter("pg_stat_bgwriter_checkpoints_timed_total", "Checkpoints by checkpoint_timeout"),
        Figure::counter(
            "pg_stat_bgwriter_checkpoints_req_total",
            "Checkpoints that were asked for, by max_wal_size for example",
        ),
        Figure::counter("pg_stat_bgwriter_checkpoint_write_time_total", "Milliseconds in which checkpoints wrote"),
        Figure::counter(
            "pg_stat_bgwriter_checkpoint_sync_time_total",
            "Milliseconds in which checkpoints waited for the disk",
        ),
        Figure::counter("pg_stat_bgwriter_buffers_checkpoint_total", "Buffers that checkpoints wrote"),
        Figure::counter("pg_stat_bgwriter_buffers_clean_total", "Buffers that the background writer wrote"),
        Figure::counter(
            "pg_stat_bgwriter_maxwritten_clean_total",
            "Rounds that the background writer broke off at its limit",
        ),
        Figure::counter("pg_stat_bgwriter_buffers_alloc_total", "Buffers that were taken into use"),
        Figure::counter("pg_stat_bgwriter_buffers_backend_total", "Buffers that connections had to write themselves"),
        Figure::counter(
            "pg_stat_bgwriter_buffers_backend_fsync_total",
            "Times that connections had to wait for the disk themselves",
        ),
    ],
};

/// From PostgreSQL 17 on the checkpointer has a view of its own.
pub(super) const WRITERS_FROM_17: Question = Question {
    name: "stat_checkpointer",
    versions: (17, u32::MAX),
    statement: "SELECT c.num_timed::float8, c.num_requested::float8, c.restartpoints_timed::float8, c.restartpoints_req::float8, \
        c.restartpoints_done::float8, c.write_time, c.sync_time, c.buffers_written::float8, \
        b.buffers_clean::float8, b.maxwritten_clean::float8, b.buffers_alloc::float8 FROM pg_stat_checkpointer c, pg_stat_bgwriter b",
    labels: &[],
    figures: &[
        Figure::counter("pg_stat_checkpointer_num_timed_total", "Checkpoints by checkpoint_timeout"),
        Figure::counter(
            "pg_stat_checkpointer_num_requested_total",
            "Checkpoints that were asked for, by max_wal_size for example",
        ),
        Figure::counter("pg_stat_checkpointer_restartpoints_timed_total", "Restartpoints by checkpoint_timeout"),
        Figure::counter("pg_stat_checkpointer_restartpoints_req_total", "Restartpoints that were asked for"),
        Figure::counter("pg_stat_checkpointer_restartpoints_done_total", "Restartpoints that were made"),
        Figure::counter("pg_stat_checkpointer_write_time_total", "Milliseconds in which checkpoints wrote"),
        Figure::counter(
            "pg_stat_checkpointer_sync_time_total",
            "Milliseconds in which checkpoints waited for the disk",
        ),
        Figure::counter("pg_stat_checkpointer_buffers_written_total", "Buffers that checkpoints wrote"),
        Figure::counter("pg_stat_bgwriter_buffers_clean_total", "Buffers that the background writer wrote"),
        Figure::counter(
            "pg_stat_bgwriter_maxwritten_clean_total",
            "Rounds that the background writer broke off at its limit",
        ),
        Figure::counter("pg_stat_bgwriter_buffers_alloc_total", "Buffers that were taken into use"),
    ],
};

pub(super) const WAL: Question = Question {
    name: "wal",
    versions: (0, u32::MAX),
    statement: "SELECT count(*)::float8, coalesce(sum(size), 0)::float8 FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'",
    labels: &[],
    figures: &[
        Figure::gauge("pg_wal_segments", "WAL segments on the volume"),
        Figure::gauge("pg_wal_size_bytes", "Their size"),
    ],
};

/// The last question, as it looks at every file.
pub(super) const SIZES: Question = Question {
    name: "database",
    versions: (0, u32::MAX),
    statement: "SELECT d.datname::text, pg_database_size(d.oid)::float8, d.datconnlimit::float8 FROM \
        (SELECT oid, datname, datconnlimit FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY oid LIMIT 100) d",
    labels: &["datname"],
    figures: &[
        Figure::gauge("pg_database_size_bytes", "Size on the volume"),
        Figure::gauge(
            "pg_database_connection_limit",
            "Connections that the database takes; -1 for no limit of its own",
        ),
    ],
};
