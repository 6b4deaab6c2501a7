//! The agent's session on its own server, as the steps use it.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use pgherd_core::{
    cluster::gate::Pass,
    load::{LoadSample, Questions},
};
use tokio::time::{Instant, sleep};

use super::{
    buffer_function::keep_buffer_function,
    clients::end_clients,
    commit_wait::CommitWait,
    error::PostgresError,
    former_slots::replace_with_copies,
    interface::LocalSession,
    load::{LoadQueries, observe_load},
    own_access::REPAIR,
    probe::{Replication, Sample, Sampler, observe_replication},
    roles::{WantedRoles, ensure_app, ensure_pooler, ensure_replication_role},
    sql::{Session, SqlError},
};
use crate::base::{clock::poll_pause, layout::Layout};

/// A promotion is looked at at least this often: pg_promote itself looks only every 100 ms.
const PROMOTION_POLL: Duration = Duration::from_millis(10);

/// Whoever is in a transaction while the startup process waits for somebody: for a lock, a snapshot, or a pinned page.
const END_CONFLICTS: &str = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity \
    WHERE backend_type = 'client backend' AND xact_start IS NOT NULL AND pid <> pg_backend_pid() \
    AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' \
    AND (wait_event_type IN ('Lock', 'BufferPin', 'Buffer') OR wait_event LIKE 'RecoveryConflict%'))";

/// With messages that nobody reads, of a megabyte each; one to two stay free.
const FILL_SEGMENT: &str = "WITH segment AS (SELECT setting::int8 AS bytes FROM pg_settings WHERE name = 'wal_segment_size'), \
    rest AS (SELECT bytes - (pg_current_wal_insert_lsn() - '0/0')::int8 % bytes AS bytes FROM segment) \
    SELECT count(pg_logical_emit_message(false, 'pgherd', repeat(' ', 1048576))) FROM rest, generate_series(1, rest.bytes / 1048576 - 1)";

/// The caller's sample may be out of date: the slot may be gone, or have come into use. That must not put an ERROR into the log.
const DROP_UNUSED: &str =
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1::text AND NOT active";
/// From PostgreSQL 17 on there are failover slots.
const KNOWS_FAILOVER: &str = "SELECT current_setting('server_version_num')::int4 >= 170000";

pub(super) struct OwnSession {
    pub(super) session: Session,
    pub(super) sampler: Sampler,
    pub(super) load: LoadQueries,
    pub(super) generation: u64,
    pub(super) layout: Layout,
    pub(super) commit_wait: Arc<CommitWait>,
    /// The limit for each statement.
    pub(super) time_limit: Duration,
}

impl OwnSession {
    async fn is(&self, question: &str) -> Result<bool, SqlError> {
        Ok(self.session.query(question, &[]).await?.first().is_some_and(|row| row.get(0)))
    }
}

#[async_trait]
impl LocalSession for OwnSession {
    fn generation(&self) -> u64 {
        self.generation
    }

    async fn sample(&self) -> Result<Sample, SqlError> {
        self.sampler.observe(&self.session, self.generation, &self.commit_wait).await
    }

    async fn observe_load(&self, questions: Questions) -> Result<Option<LoadSample>, SqlError> {
        observe_load(&self.session, &self.load, questions).await.map(Some)
    }

    async fn replication(&self) -> Result<Option<Replication>, SqlError> {
        observe_replication(&self.session).await
    }

    async fn resume_replay(&self) -> Result<(), SqlError> {
        self.session.query("SELECT pg_wal_replay_resume()", &[]).await.map(drop)
    }

    async fn end_conflicts(&self) -> Result<u64, SqlError> {
        let rows = self.session.query(END_CONFLICTS, &[]).await?;
        Ok(rows.first().map_or(0, |row| u64::try_from(row.get::<_, i64>(0)).unwrap_or_default()))
    }

    async fn end_clients(&self) -> Result<(), SqlError> {
        end_clients(&self.session, &self.layout).await
    }

    async fn promote(&self, _pass: &Pass) -> Result<(), SqlError> {
        if !self.is("SELECT NOT pg_is_in_recovery() OR pg_promote(false)").await? {
            return Err(SqlError::Timeout);
        }
        let began = Instant::now();
        while began.elapsed() < self.time_limit {
            if self.is("SELECT NOT pg_is_in_recovery()").await? {
                return Ok(());
            }
            sleep(poll_pause(began.elapsed(), PROMOTION_POLL)).await;
        }
        Err(SqlError::Timeout)
    }

    async fn checkpoint(&self) -> Result<(), SqlError> {
        self.session.execute("CHECKPOINT").await
    }

    async fn fill_segment(&self) -> Result<(), SqlError> {
        self.session.execute(FILL_SEGMENT).await
    }

    async fn repair_access(&self) -> Result<(), SqlError> {
        self.session.execute(REPAIR).await
    }

    async fn ensure_roles(&self, wanted: &WantedRoles) -> Result<(), PostgresError> {
        // A statement that waits for a lock blocks those of clients behind it. One that fails must not prevent the others.
        self.session.execute("SET lock_timeout = '2s'").await?;
        let mut made = ensure_replication_role(&self.session).await;
        if let Some(app) = &wanted.app {
            made = made.and(ensure_app(&self.session, &self.layout, app).await);
        }
        if wanted.pooler {
            made = made.and(ensure_pooler(&self.session).await);
        }
        if let Err(error) = keep_buffer_function(&self.session, wanted.warming).await {
            tracing::info!(%error, "failed to create or drop the function for cache warming, which affects only the speed of queries");
        }
        Ok(made?)
    }

    async fn drop_slots(&self, names: &[String]) -> Result<(), SqlError> {
        if self.is(KNOWS_FAILOVER).await? {
            replace_with_copies(&self.session).await?;
        }
        for name in names {
            self.session.query(DROP_UNUSED, &[name]).await?;
        }
        Ok(())
    }
}
