//! SQL through the psql in an instance's pod, and which PostgreSQL the tests are about.

use crate::{
    Result,
    cluster::TIMEOUT,
    containers, engine,
    kubectl::kubectl,
    wait::{Polled, until},
};

/// The major version that the clusters of tests run, as `make` passes it on: 17 unless `PGHERD_E2E_POSTGRES` says otherwise. What
/// is no version the API server refuses.
#[must_use]
pub fn major() -> String {
    std::env::var("PGHERD_E2E_POSTGRES").ok().filter(|text| !text.is_empty()).unwrap_or_else(|| "17".to_owned())
}

/// Runs SQL as the superuser in a pod and returns unaligned rows without headers.
///
/// # Errors
/// kubectl or psql failed.
pub async fn psql(namespace: &str, pod: &str, database: &str, sql: &str) -> Result<String> {
    let arguments = [&["exec", pod, "-c", "postgres", "--"], &build_psql(database, sql)[..]].concat();
    Ok(kubectl(namespace, &arguments).await?.trim().to_string())
}

/// As [`psql`], but it enters the container directly if that runs on this machine, which takes a tenth of the processor time.
///
/// Don't use it during a fault. It reaches a node that is cut off, and this psql is neither frozen nor killed with the container.
///
/// # Errors
/// psql failed.
pub async fn quick_psql(namespace: &str, pod: &str, database: &str, sql: &str) -> Result<String> {
    let mut found = if engine::is_embedded() { containers::observe(namespace)? } else { Vec::new() };
    found.retain(|container| container.pod == pod);
    match found.as_slice() {
        [container] => Ok(container.run(&build_psql(database, sql)).await?.trim().to_string()),
        // Only Kubernetes knows which of two containers belongs to the present pod.
        _ => psql(namespace, pod, database, sql).await,
    }
}

fn build_psql<'a>(database: &'a str, sql: &'a str) -> [&'a str; 10] {
    ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "-d", database, "-c", sql]
}

/// Commits 10 kB about fifty times a second with `synchronous_commit = off`, for so many seconds. It changes no table.
///
/// # Errors
/// As [`psql`].
pub async fn commit_asynchronously(namespace: &str, primary: &str, seconds: u32) -> Result<()> {
    let sql = format!(
        "DO $$ BEGIN SET synchronous_commit = off; FOR i IN 1..50 * {seconds} LOOP \
         PERFORM pg_logical_emit_message(true, 'e2e', repeat('x', 10000)); COMMIT; PERFORM pg_sleep(0.02); END LOOP; END $$"
    );
    psql(namespace, primary, "postgres", &sql).await.map(drop)
}

/// Waits until a replica has copies of its primary's logical slots that outlive a failover.
///
/// # Errors
/// As [`psql`], or it had none in time.
pub async fn wait_copied_slots(namespace: &str, primary: &str, replica: &str) -> Result<()> {
    until(&format!("a copy of the slots on {replica}"), TIMEOUT, async || {
        // The slots move on with this record, which is written every 15 s otherwise.
        psql(namespace, primary, "postgres", "SELECT pg_log_standby_snapshot()").await?;
        let slots = "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_type = 'logical'";
        let wanted = psql(namespace, primary, "postgres", slots).await?;
        let found = psql(namespace, replica, "postgres", &format!("{slots} AND synced AND NOT temporary")).await?;
        Ok(if found == wanted { Polled::Done(()) } else { Polled::NotYet(format!("{found} of {wanted}")) })
    })
    .await
}

/// Cuts a replica off from the WAL, so that it falls behind while its agent still answers: what an operator of a
/// database would do by hand, and what the agent undoes at the next change of roles.
///
/// # Errors
/// As [`psql`].
pub async fn stop_receiving(namespace: &str, pod: &str) -> Result<()> {
    for setting in ["primary_conninfo", "restore_command"] {
        psql(namespace, pod, "postgres", &format!("ALTER SYSTEM SET {setting} = ''")).await?;
    }
    psql(namespace, pod, "postgres", "SELECT pg_reload_conf()").await?;
    Ok(())
}

/// A replica's received or replayed position, or the primary's flushed one, whichever is furthest.
///
/// # Errors
/// As [`psql`].
pub async fn position(namespace: &str, pod: &str) -> Result<pgherd_core::postgres::lsn::Lsn> {
    let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) \
               ELSE pg_current_wal_flush_lsn() END";
    Ok(psql(namespace, pod, "postgres", sql).await?.parse()?)
}
