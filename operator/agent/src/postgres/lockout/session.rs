//! The session that the steps get. It uses SQL while the server admits that, and does what a recovery needs without SQL otherwise.

use std::{ffi::OsStr, sync::Arc, time::Duration};

use async_trait::async_trait;
use pgherd_core::{agent_api::Lockout, cluster::gate::Pass};
use tokio::{
    sync::{Mutex, OnceCell},
    time::{sleep, timeout},
};

use super::{LockoutWatch, failed_to, sample::Pauses};
use crate::postgres::{
    binaries::Binaries,
    clients::end_all_connections,
    error::PostgresError,
    interface::LocalSession,
    own_database::{OWN_DATABASE, STAND_IN, ensure_own_database, is_missing},
    probe::{Replication, Sample},
    roles::WantedRoles,
    session::OwnSession,
    sql::{Session, SqlError},
};

/// How often a promotion checks whether the lockout has ended.
const POLL: Duration = Duration::from_millis(20);

pub(in crate::postgres) struct FallbackSession {
    watch: Arc<LockoutWatch>,
    generation: u64,
    time_limit: Duration,
    sql: OnceCell<Arc<OwnSession>>,
    pauses: Mutex<Pauses>,
}

/// How the server can be reached at present.
enum Access {
    Sql(Arc<OwnSession>),
    Outside(Lockout),
}

impl FallbackSession {
    /// When this returns, the postmaster has passed on every earlier reload.
    pub(in crate::postgres) async fn open(
        watch: Arc<LockoutWatch>,
        generation: u64,
        time_limit: Duration,
    ) -> Result<Self, SqlError> {
        let session = Self { watch, generation, time_limit, sql: OnceCell::new(), pauses: Mutex::default() };
        session.access().await?;
        Ok(session)
    }

    async fn access(&self) -> Result<Access, SqlError> {
        match self.watch.observe() {
            Some(lockout) => self.watch.await_postmaster(self.time_limit).await.map(|()| Access::Outside(lockout)),
            None => self.sql().await.map(Access::Sql),
        }
    }

    /// The session in pgherd's own database. While that is missing, each call gets a new session in another one.
    async fn sql(&self) -> Result<Arc<OwnSession>, SqlError> {
        match self.own_sql().await {
            Err(error) if is_missing(&error) => self.connect(STAND_IN).await,
            own => own,
        }
    }

    async fn own_sql(&self) -> Result<Arc<OwnSession>, SqlError> {
        self.sql.get_or_try_init(|| self.connect(OWN_DATABASE)).await.cloned()
    }

    async fn connect(&self, database: &str) -> Result<Arc<OwnSession>, SqlError> {
        let (layout, generation, time_limit) = (&self.watch.layout, self.generation, self.time_limit);
        let session = self.watch.note(Session::connect_own(layout, database, time_limit).await)?;
        let (layout, commit_wait) = (layout.clone(), Arc::clone(&self.watch.commit_wait));
        Ok(Arc::new(OwnSession { session, sampling: OnceCell::new(), generation, layout, commit_wait, time_limit }))
    }

    /// Returns once the server admits sessions.
    async fn promote_by_signal(&self) -> Result<(), SqlError> {
        let arguments =
            [OsStr::new("promote"), OsStr::new("--no-wait"), OsStr::new("-D"), self.watch.layout.pgdata.as_os_str()];
        let signal = async { Binaries::observe()?.run("pg_ctl", &arguments, &[]).await };
        signal.await.map_err(failed_to("promote it"))?;
        while let Access::Outside(_) = self.access().await? {
            sleep(POLL).await;
        }
        Ok(())
    }
}

#[async_trait]
impl LocalSession for FallbackSession {
    fn generation(&self) -> u64 {
        self.generation
    }

    async fn sample(&self) -> Result<Sample, SqlError> {
        match self.access().await? {
            Access::Sql(session) => self.watch.note(session.sample().await),
            Access::Outside(lockout) => {
                self.watch.sample(lockout, self.generation, &mut *self.pauses.lock().await).await
            }
        }
    }

    async fn replication(&self) -> Result<Option<Replication>, SqlError> {
        match self.access().await? {
            Access::Sql(session) => session.replication().await,
            Access::Outside(_) => Ok(None),
        }
    }

    async fn resume_replay(&self) -> Result<(), SqlError> {
        self.sql().await?.resume_replay().await
    }

    async fn end_conflicts(&self) -> Result<u64, SqlError> {
        match self.access().await? {
            Access::Sql(session) => session.end_conflicts().await,
            Access::Outside(_) => Ok(0),
        }
    }

    async fn end_clients(&self) -> Result<(), SqlError> {
        match self.access().await? {
            Access::Sql(session) => session.end_clients().await?,
            Access::Outside(_) => end_all_connections(&self.watch.layout),
        }
        Ok(())
    }

    async fn promote(&self, pass: &Pass) -> Result<(), SqlError> {
        if let Access::Outside(lockout) = self.access().await? {
            tracing::info!(?lockout, "PostgreSQL admits no session, so it is promoted by a signal");
            timeout(self.time_limit, self.promote_by_signal()).await.map_err(|_| SqlError::Timeout)??;
        }
        // After a signal, this only waits until the server takes writes.
        self.sql().await?.promote(pass).await
    }

    async fn checkpoint(&self) -> Result<(), SqlError> {
        self.sql().await?.checkpoint().await
    }

    async fn fill_segment(&self) -> Result<(), SqlError> {
        self.sql().await?.fill_segment().await
    }

    async fn ensure_roles(&self, wanted: &WantedRoles) -> Result<(), PostgresError> {
        if !self.sql.initialized() {
            ensure_own_database(&self.watch.layout).await?;
        }
        self.own_sql().await?.ensure_roles(wanted).await
    }

    async fn drop_slots(&self, names: &[String]) -> Result<(), SqlError> {
        self.sql().await?.drop_slots(names).await
    }
}
