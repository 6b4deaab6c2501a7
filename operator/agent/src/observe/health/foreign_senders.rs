//! Keeps replicas from outside the cluster harmless. PostgreSQL knows a voter only by the name that it gives, so any client with the right
//! `REPLICATION` could acknowledge commits that no instance has.

use std::time::Duration;

use nix::unistd::Pid;
use tokio::time::{Instant, timeout};

use super::{TICK, TIMEOUT};
use crate::{
    postgres::{
        senders::{ForeignSender, end_sender},
        sql::{Session, SqlError},
    },
    state::agent::Agent,
    volume::is_wal_volume_scarce,
};

const REPORT_FOR: Duration = Duration::from_secs(600);

/// The physical slots of others that hold more WAL than `wal_keep_size` does anyway. pgherd's own backups have temporary slots.
const HEAVY_SLOTS: &str = "SELECT slot_name::text FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT starts_with(slot_name, 'pgherd_') \
    AND $1::text::pg_lsn - restart_lsn > pg_size_bytes(current_setting('wal_keep_size'))";
const END_USER: &str =
    "SELECT pg_terminate_backend(active_pid, 2000) FROM pg_replication_slots WHERE slot_name::text = $1";
const DROP_SLOT: &str =
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name::text = $1";

/// Disconnects clients that pose as instances, and replicas that the spec no longer admits. Never ends.
pub(super) async fn keep_ending(agent: &Agent) {
    let (mut samples, mut reported_at) = (agent.server.subscribe_to_samples(), None::<Instant>);
    loop {
        // Without a sample, the report must end all the same.
        let _ = timeout(TICK, samples.changed()).await;
        let senders = agent.server.sample().map(|sample| sample.foreign_senders).unwrap_or_default();
        for ForeignSender { pid, role, address, is_physical, poses_as_instance, .. } in senders {
            let is_admitted =
                !is_physical || agent.config().outside_replica.as_ref().is_some_and(|login| login.role == role);
            if poses_as_instance || !is_admitted {
                tracing::warn!(
                    role,
                    address,
                    poses_as_instance,
                    "ending the WAL sender of a client that must not replicate"
                );
                end_sender(&agent.layout.pgdata, Pid::from_raw(pid));
            }
            if poses_as_instance {
                let what = format!(
                    "the role {role} has connected from {address} with the application_name or the slot of an instance"
                );
                agent.board.update(|status| status.health.foreign_voter = Some(what));
                reported_at = Some(Instant::now());
            }
        }
        if reported_at.take_if(|at| at.elapsed() >= REPORT_FOR).is_some() {
            agent.board.update(|status| status.health.foreign_voter = None);
        }
    }
}

/// `max_slot_wal_keep_size` bounds the slot of an outside replica, but the data may have left less room than that. Never ends.
pub(super) async fn keep_room(agent: &Agent) {
    loop {
        agent.tick(TICK).await;
        let sample = agent.server.sample().filter(|_| agent.config().outside_replica.is_some());
        if let Some(sample) = sample.filter(|sample| is_wal_volume_scarce(&agent.layout, sample.segment_bytes))
            && let Err(error) = drop_heavy_slots(agent, &sample.received.to_string()).await
        {
            tracing::warn!(%error, "failed to free the WAL of an outside replica");
        }
    }
}

async fn drop_heavy_slots(agent: &Agent, wal_end: &str) -> Result<(), SqlError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    for row in session.query(HEAVY_SLOTS, &[&wal_end]).await? {
        let slot: String = row.get(0);
        tracing::warn!(slot, "the volume is nearly full, so the slot of an outside replica is dropped");
        for statement in [END_USER, DROP_SLOT] {
            session.query(statement, &[&slot]).await?;
        }
        session.execute("CHECKPOINT").await?;
    }
    Ok(())
}
