//! What every instance is asked: statements over PostgreSQL's own catalogs, and the metrics that their columns become. Names and labels
//! are postgres_exporter's (<https://github.com/prometheus-community/postgres_exporter>) where the meaning is the same, so that
//! dashboards and alerts that are made for it serve here as well.

use super::text::Figure;

/// One statement. Its first columns are the labels, as text; the others the values, as float8, where NULL is no value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Question {
    /// The name in messages.
    pub(super) name: &'static str,
    /// Major versions that have these columns: the first and the last.
    pub(super) versions: (u32, u32),
    pub(super) statement: &'static str,
    pub(super) labels: &'static [&'static str],
    pub(super) figures: &'static [Figure<'static>],
}

const EVERY: (u32, u32) = (0, u32::MAX);

/// In this order: what matters most comes first, for the time is bounded.
pub(super) const QUESTIONS: [Question; 15] = [
    Question {
        name: "replication",
        versions: EVERY,
        statement: "SELECT CASE WHEN NOT pg_is_in_recovery() OR pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0 \
            ELSE greatest(0, extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp())) END::float8, \
            pg_is_in_recovery()::int::float8, \
            greatest(0, extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp()))::float8",
        labels: &[],
        figures: &[
            Figure::gauge(
                "pg_replication_lag_seconds",
                "How old what is replayed is; 0 when all that came is replayed",
            ),
            Figure::gauge("pg_replication_is_replica", "1 on a replica"),
            Figure::gauge("pg_replication_last_replay_seconds", "Time since the newest transaction that was replayed"),
        ],
    },
    Question {
        name: "static",
        versions: EVERY,
        statement: "SELECT split_part(current_setting('server_version'), ' ', 1), version(), 1::float8",
        labels: &["short_version", "version"],
        figures: &[Figure::gauge("pg_static", "The server's version, in the labels")],
    },
    Question {
        name: "postmaster",
        versions: EVERY,
        statement: "SELECT extract(epoch FROM pg_postmaster_start_time())::float8",
        labels: &[],
        figures: &[Figure::gauge("pg_postmaster_start_time_seconds", "When the server was started")],
    },
    Question {
        name: "settings",
        versions: EVERY,
        statement: "SELECT current_setting('max_connections')::float8, \
            current_setting('superuser_reserved_connections')::float8, \
            coalesce(current_setting('reserved_connections', true), '0')::float8, \
            current_setting('max_wal_senders')::float8, \
            current_setting('max_replication_slots')::float8, \
            current_setting('autovacuum_freeze_max_age')::float8, \
            current_setting('autovacuum_multixact_freeze_max_age')::float8, \
            pg_size_bytes(current_setting('shared_buffers'))::float8, \
            pg_size_bytes(current_setting('max_wal_size'))::float8, \
            pg_size_bytes(current_setting('max_slot_wal_keep_size'))::float8",
        labels: &[],
        figures: &[
            Figure::gauge("pg_settings_max_connections", "max_connections"),
            Figure::gauge("pg_settings_superuser_reserved_connections", "superuser_reserved_connections"),
            Figure::gauge("pg_settings_reserved_connections", "reserved_connections; 0 before PostgreSQL 16"),
            Figure::gauge("pg_settings_max_wal_senders", "max_wal_senders"),
            Figure::gauge("pg_settings_max_replication_slots", "max_replication_slots"),
            Figure::gauge("pg_settings_autovacuum_freeze_max_age", "autovacuum_freeze_max_age"),
            Figure::gauge("pg_settings_autovacuum_multixact_freeze_max_age", "autovacuum_multixact_freeze_max_age"),
            Figure::gauge("pg_settings_shared_buffers_bytes", "shared_buffers"),
            Figure::gauge("pg_settings_max_wal_size_bytes", "max_wal_size"),
            Figure::gauge("pg_settings_max_slot_wal_keep_size_bytes", "max_slot_wal_keep_size; -1 for no bound"),
        ],
    },
    Question {
        name: "stat_activity",
        versions: EVERY,
        statement: "SELECT d.datname::text, s.state, coalesce(a.connections, 0)::float8, coalesce(a.longest, 0)::float8 FROM \
            ((SELECT oid, datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY oid LIMIT 100) \
                UNION SELECT datid, datname FROM pg_stat_activity WHERE backend_type = 'client backend' AND datname IS NOT NULL) d \
            CROSS JOIN (VALUES ('active'), ('idle'), ('idle in transaction'), ('idle in transaction (aborted)')) s(state) \
            LEFT JOIN (SELECT datid, state, count(*) AS connections, \
                max(extract(epoch FROM clock_timestamp() - xact_start)) AS longest \
                FROM pg_stat_activity WHERE pid <> pg_backend_pid() GROUP BY 1, 2) a ON a.datid = d.oid AND a.state = s.state",
        labels: &["datname", "state"],
        figures: &[
            Figure::gauge("pg_stat_activity_count", "Connections in this state"),
            Figure::gauge("pg_stat_activity_max_tx_duration", "Seconds since the oldest transaction of theirs began"),
        ],
    },
    Question {
        name: "database_wraparound",
        versions: EVERY,
        statement: "SELECT datname::text, age(datfrozenxid)::float8, mxid_age(datminmxid)::float8 \
            FROM pg_database WHERE datallowconn ORDER BY greatest(age(datfrozenxid), mxid_age(datminmxid)) DESC LIMIT 100",
        labels: &["datname"],
        figures: &[
            Figure::gauge(
                "pg_database_wraparound_age_datfrozenxid_seconds",
                "Transactions since the oldest one that is not frozen; PostgreSQL takes no writes at about 2 billion (a number, no time)",
            ),
            Figure::gauge(
                "pg_database_wraparound_age_datminmxid_seconds",
                "The same for multixacts (a number, no time)",
            ),
        ],
    },
    Question {
        name: "replication_slots",
        versions: EVERY,
        statement: "SELECT slot_name::text, coalesce(database::text, ''), active::int::float8, \
            pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN coalesce(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) \
                ELSE pg_current_wal_lsn() END, restart_lsn)::float8 FROM pg_replication_slots ORDER BY active, restart_lsn LIMIT 200",
        labels: &["slot_name", "database"],
        figures: &[
            Figure::gauge("pg_replication_slots_active", "1 while somebody reads from the slot"),
            Figure::gauge("pg_replication_slots_pg_wal_lsn_diff", "Bytes of WAL that are kept for the slot"),
        ],
    },
    Question {
        name: "replication_slots_safe",
        versions: EVERY,
        statement: "SELECT slot_name::text, slot_type, safe_wal_size::float8, (wal_status = 'lost')::int::float8 \
            FROM pg_replication_slots ORDER BY 4 DESC NULLS LAST, 1 LIMIT 200",
        labels: &["slot_name", "slot_type"],
        figures: &[
            Figure::gauge(
                "pg_replication_slots_safe_wal_size_bytes",
                "Bytes that can be written before the slot is in danger; none without max_slot_wal_keep_size",
            ),
            Figure::gauge(
                "pgherd_replication_slot_lost",
                "1 when WAL that the slot needs was removed: its reader has to begin anew",
            ),
        ],
    },
    Question {
        name: "stat_replication",
        versions: EVERY,
        statement: "SELECT application_name, coalesce(host(client_addr), ''), state, max(pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() \
                THEN coalesce(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_lsn() END, replay_lsn))::float8 \
            FROM pg_stat_replication WHERE state <> 'startup' GROUP BY 1, 2, 3 ORDER BY 1 LIMIT 200",
        labels: &["application_name", "client_addr", "state"],
        figures: &[Figure::gauge(
            "pg_stat_replication_pg_wal_lsn_diff",
            "Bytes of WAL that the standby has yet to replay",
        )],
    },
    Question {
        name: "stat_archiver",
        versions: EVERY,
        statement: "SELECT archived_count::float8, failed_count::float8, \
            extract(epoch FROM clock_timestamp() - last_archived_time)::float8 FROM pg_stat_archiver",
        labels: &[],
        figures: &[
            Figure::counter("pg_stat_archiver_archived_count", "WAL segments that were archived"),
            Figure::counter("pg_stat_archiver_failed_count", "Tries to archive a segment that failed"),
            Figure::gauge("pg_stat_archiver_last_archive_age", "Seconds since a segment was archived"),
        ],
    },
    super::statistics::DATABASES,
    super::statistics::WRITERS_TO_16,
    super::statistics::WRITERS_FROM_17,
    super::statistics::WAL,
    super::statistics::SIZES,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_question_goes_through_all_of_thousands_of_databases() {
        for question in QUESTIONS.iter().filter(|question| question.statement.contains("FROM pg_database")) {
            let (statement, name) = (question.statement, question.name);
            assert!(statement.contains("ORDER BY oid LIMIT 100)") || statement.ends_with("LIMIT 100"), "{name}");
        }
    }
}
