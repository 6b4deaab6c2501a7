//! Measures the lag of a replica from the samples that are taken anyway, and asks PostgreSQL why a replay stands still.

use pgherd_core::{
    agent_api::{NOTICEABLE_LAG_MS, ReplayBlocker},
    cluster::lag::{LagMeter, ReplaySample},
    message::render_command,
    postgres::lsn::Lsn,
};
use tokio_postgres::Row;

use super::{TICK, TIMEOUT};
use crate::{
    postgres::{
        probe::Sample,
        sql::{Session, SqlError},
    },
    state::agent::Agent,
};

/// What the startup process waits for, and the client that is most probably in its way. `pg_locks` names the holder of a lock;
/// `pg_blocking_pids` does not know the startup process. For the other conflicts the oldest snapshot or transaction is the first suspect.
const BLOCKER: &str = "SELECT pg_get_wal_replay_pause_state() <> 'not paused', startup.wait_event_type, startup.wait_event, \
    client.pid, client.usename::text, client.datname::text, client.application_name FROM pg_stat_activity startup \
    LEFT JOIN LATERAL (SELECT * FROM pg_stat_activity a WHERE a.backend_type = 'client backend' AND a.pid <> pg_backend_pid() \
        AND CASE WHEN startup.wait_event_type = 'Lock' THEN a.pid IN (SELECT held.pid FROM pg_locks held \
            JOIN pg_locks wanted USING (locktype, database, relation) WHERE held.granted AND NOT wanted.granted AND wanted.pid = startup.pid) \
            ELSE a.xact_start IS NOT NULL END \
        ORDER BY age(a.backend_xmin) DESC NULLS LAST, a.xact_start LIMIT 1) client ON true \
    WHERE startup.backend_type = 'startup'";

/// Keeps the lag in the status current.
#[derive(Debug, Default)]
pub struct LagWatch {
    generation: u64,
    meter: LagMeter,
}

impl LagWatch {
    pub fn note(&mut self, agent: &Agent, sample: &Sample) {
        if self.generation != sample.generation {
            *self = Self { generation: sample.generation, meter: LagMeter::default() };
        }
        let lag = sample.in_recovery.then(|| {
            let look = ReplaySample {
                at_ms: sample.at.0 / 1_000_000,
                primary: find_primary_position(agent),
                received: sample.received,
                replayed: sample.replayed,
                awaits_wal: sample.replay_waits,
                streams: sample.receiver.as_ref().is_some_and(|receiver| receiver.streaming),
            };
            self.meter.measure(&look, agent.config().max_replica_lag_ms)
        });
        agent.board.update(|status| {
            status.health.lag = lag;
            if lag.is_none_or(|lag| lag.standing_ms < NOTICEABLE_LAG_MS) {
                status.health.replay_blocker = None;
            }
        });
    }
}

/// What the primary wrote into the Lease with its last renewal. Until a new primary serves, the position is that of its predecessor.
fn find_primary_position(agent: &Agent) -> Option<Lsn> {
    let seen = agent.lease.register.borrow();
    let register = &seen.as_ref()?.lease.register;
    let serves = register.timeline.is_some() && !register.state().is_term_over();
    agent.lease.store.watched_position().filter(|_| serves)
}

/// Reports what the replay waits for while it stands still; never ends.
pub(super) async fn keep_explaining(agent: &Agent) {
    loop {
        agent.tick(TICK).await;
        let status = agent.board.status();
        if !status.postgres_up || status.health.lag.is_none_or(|lag| lag.standing_ms < NOTICEABLE_LAG_MS) {
            continue;
        }
        match observe_blocker(agent).await {
            Ok(blocker) => agent.board.update(|status| status.health.replay_blocker = blocker),
            Err(error) => tracing::warn!(%error, "failed to find out why the replay stands still"),
        }
    }
}

async fn observe_blocker(agent: &Agent) -> Result<Option<ReplayBlocker>, SqlError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    Ok(session.query(BLOCKER, &[]).await?.first().map(read_blocker))
}

fn read_blocker(row: &Row) -> ReplayBlocker {
    let text = |column| row.get::<_, Option<&str>>(column).unwrap_or_default();
    let without_client = |cause: String| ReplayBlocker { cause, blocking_pid: None };
    if row.get(0) {
        return without_client(format!(
            "it was paused, so resume it there{}",
            render_command("SELECT pg_wal_replay_resume();")
        ));
    }
    let conflict = match (text(1), text(2)) {
        ("Lock", _) => "a lock",
        ("BufferPin" | "Buffer", _) => "a page",
        (_, "RecoveryConflictSnapshot") => "old rows",
        (_, "RecoveryConflictTablespace") => "a tablespace",
        ("", _) => return without_client("PostgreSQL's startup process is busy with one record, or hangs".to_owned()),
        (kind, event) => return without_client(format!("PostgreSQL's startup process waits for {event} ({kind})")),
    };
    let blocking_pid: Option<i32> = row.get(3);
    let client = match blocking_pid {
        Some(pid) => format!("process {pid} (user {:?}, database {:?}, application {:?})", text(4), text(5), text(6)),
        None => "a transaction".to_owned(),
    };
    ReplayBlocker { cause: format!("it waits for {conflict} that {client} holds"), blocking_pid }
}
