//! Takes changed certificates into use. A reload ends no session, so it also ends those that a withdrawn CA has authenticated.

use std::{error::Error, path::Path, sync::Arc, time::Duration};

use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    network::tls::{apply_certificates, read_fingerprint, read_withdrawn_issuer},
    postgres::{
        sql::{Session, SqlError},
        stray::postmaster,
    },
    state::agent::Agent,
};

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// A client that has shown its certificate may complete its login this much later: the highest `authentication_timeout`.
const LATE_LOGINS: Duration = Duration::from_secs(600);
/// The time for a statement, and for a replica to stream again.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A pooler shows its certificate in every connection, but only its own role is authenticated by it. Senders with a slot come last.
const OF_ISSUER: &str = "SELECT pid, slot_name::text FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) \
    LEFT JOIN pg_replication_slots ON active_pid = pid AND slot_type = 'physical' AND NOT temporary \
    WHERE issuer_dn = left($1, 63) AND (client_dn <> '/CN=pgherd_pooler' OR usename = 'pgherd_pooler') ORDER BY 2 NULLS FIRST";
const STREAMS_AGAIN: &str = "SELECT FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid \
    WHERE slot_name = $1::text AND pid <> $2 AND state = 'streaming'";

/// Copies changed certificates, and tells PostgreSQL and whoever watches `changed`. Never ends.
pub async fn keep_certificates(agent: Arc<Agent>, changed: watch::Sender<u64>) {
    let (mut changed_at, mut is_settled) = (None::<Instant>, false);
    loop {
        let changed_at_ms = [&agent.layout.app, &agent.layout.tls_source].map(|mount| observe_change(mount));
        agent.board.update(|status| status.secrets_changed_at_ms = changed_at_ms.into_iter().max().flatten());
        agent.tick(LOOK_EVERY).await;
        match apply_certificates(&agent.layout.tls_source, &agent.layout.tls()) {
            Ok(true) => {
                tracing::info!("the certificates changed");
                agent.server.postgres.reload().await;
                changed.send_modify(|version| *version += 1);
                // PostgreSQL does not say when it has reloaded, so the rest follows at the next look.
                (changed_at, is_settled) = (Some(Instant::now()), false);
            }
            Ok(false) if is_settled => {}
            Ok(false) => match complete_change(&agent).await {
                Ok(is_complete) => {
                    is_settled = is_complete && changed_at.is_none_or(|time| time.elapsed() > LATE_LOGINS)
                }
                Err(error) => tracing::warn!(%error, "failed to end the sessions of a withdrawn CA"),
            },
            Err(error) => tracing::warn!(error = %error, "failed to read the new certificates; keeping the last ones"),
        }
    }
}

/// The operator learns of the new certificates only when no session of a withdrawn CA is left. True if that is so.
async fn complete_change(agent: &Agent) -> Result<bool, Box<dyn Error + Send + Sync>> {
    let folder = agent.layout.tls();
    if let Some(issuer) = read_withdrawn_issuer(&folder)?.filter(|_| postmaster(&agent.layout.pgdata).is_some())
        && end_sessions(&Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?, &issuer).await?
    {
        return Ok(false);
    }
    agent.certificates.send_replace(read_fingerprint(&folder, "replication.crt")?);
    Ok(true)
}

/// Replicas reconnect one at a time, so that commits don't wait for all of them. False if there was no such session.
async fn end_sessions(session: &Session, issuer: &str) -> Result<bool, SqlError> {
    let rows = session.query(OF_ISSUER, &[&issuer]).await?;
    for row in &rows {
        let (pid, slot): (i32, Option<&str>) = (row.get(0), row.get(1));
        tracing::info!(pid, slot, "ending a session that the withdrawn CA has authenticated");
        session
            .query(
                &format!("SELECT pg_terminate_backend($2) FROM ({OF_ISSUER}) found WHERE pid = $2"),
                &[&issuer, &pid],
            )
            .await?;
        let end = Instant::now() + TIMEOUT;
        while slot.is_some() && Instant::now() < end && session.query(STREAMS_AGAIN, &[&slot, &pid]).await?.is_empty() {
            sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(!rows.is_empty())
}

/// The kubelet changes a mounted Secret by a new link `..data`. The mount's own time also moves when nothing changes.
fn observe_change(mount: &Path) -> Option<i64> {
    let changed_at = mount.join("..data").symlink_metadata().ok()?.modified().ok()?;
    Some(jiff::Timestamp::try_from(changed_at).ok()?.as_millisecond())
}
