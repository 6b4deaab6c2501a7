//! The session that the steps get. It uses SQL while the server admits that, and does what a recovery needs without SQL otherwise.

use std::{ffi::OsStr, sync::Arc, time::Duration};

use async_trait::async_trait;
use pgherd_core::{
    agent_api::Lockout,
    cluster::gate::Pass,
    load::{LoadSample, Questions},
};
use tokio::{
    sync::{Mutex, OnceCell},
    time::{sleep, timeout},
};

use super::{LockoutWatch, failed_to, sample::Pauses};
use crate::{
    postgres::{
        binaries::Binaries,
        clients::{end_all_connections, end_one_client},
        error::PostgresError,
        interface::LocalSession,
        load::LoadQueries,
        own_access::OwnAccess,
        own_database::{FALLBACK_DATABASE, OWN_DATABASE, ensure_own_database},
        probe::{Replication, Sample, Sampler},
        roles::WantedRoles,
        session::OwnSession,
        sql::{Session, SqlError},
        work_memory::observe_work_mem,
    },
    volume::folders::may_exist,
};

/// How often a promotion checks whether the lockout has ended.
const POLL: Duration = Duration::from_millis(20);
/// Whatever the user has tuned, a sample needs no temporary file, no compiler and no worker.
const SETTINGS: [(&str, &str); 3] =
    [("temp_file_limit", "-1"), ("jit", "off"), ("max_parallel_workers_per_gather", "0")];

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
    /// Without a lockout, the standby refuses only the agent.
    Outside(Option<Lockout>),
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
        if let Some(lockout) = self.watch.observe() {
            return self.watch.await_postmaster(self.time_limit).await.map(|()| Access::Outside(Some(lockout)));
        }
        match self.sql().await {
            Err(error) if error.is_shut_out() && self.watch.is_recovering() => Ok(Access::Outside(None)),
            session => session.map(Access::Sql),
        }
    }

    /// A session for short statements, even if the server admits no new one. A refusal also proves that the postmaster has passed on
    /// every earlier reload, and a shared session reads the configuration before its next statement.
    async fn sql(&self) -> Result<Arc<OwnSession>, SqlError> {
        match self.unshared_sql().await {
            Err(error) if error.is_shut_out() => self.watch.find_shared_session().ok_or(error),
            Err(error) if error.is_full() => match self.watch.find_shared_session() {
                Some(shared) => Ok(shared),
                None => self.replace_client().await,
            },
            own => own,
        }
    }

    /// The session in pgherd's own database. While that is missing or closed, each call gets a new session in another one.
    async fn unshared_sql(&self) -> Result<Arc<OwnSession>, SqlError> {
        match self.own_sql().await {
            Err(error) if error.is_shut_out() => self
                .connect(FALLBACK_DATABASE)
                .await
                .map_err(|second| if second.is_shut_out() { error } else { second }),
            own => own,
        }
    }

    /// Ends one client, and takes its connection. Without any session, the agent could neither promote the server nor show that it serves.
    async fn replace_client(&self) -> Result<Arc<OwnSession>, SqlError> {
        end_one_client(&self.watch.layout).await;
        self.unshared_sql().await
    }

    async fn own_sql(&self) -> Result<Arc<OwnSession>, SqlError> {
        let connect = async || self.connect(OWN_DATABASE).await.inspect(|session| self.watch.note_session(session));
        self.sql.get_or_try_init(connect).await.cloned()
    }

    async fn connect(&self, database: &str) -> Result<Arc<OwnSession>, SqlError> {
        let (layout, generation, time_limit) = (&self.watch.layout, self.generation, self.time_limit);
        let work_mem = observe_work_mem(&layout.pgdata);
        let settings = [SETTINGS.as_slice(), &[("work_mem", &work_mem)]].concat();
        let session = self.watch.note(Session::connect_own_with(layout, database, &settings, time_limit).await)?;
        let (layout, commit_wait) = (layout.clone(), Arc::clone(&self.watch.commit_wait));
        Ok(Arc::new(OwnSession {
            session,
            sampler: Sampler::default(),
            load: LoadQueries::default(),
            generation,
            layout,
            commit_wait,
            time_limit,
        }))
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
        let mut sample = match self.access().await? {
            Access::Sql(session) => self.watch.note(session.sample().await)?,
            Access::Outside(lockout) => {
                self.watch.sample(lockout, self.generation, &mut *self.pauses.lock().await).await?
            }
        };
        if let OwnAccess::Refused(said) = &mut sample.access {
            *said = self.connect(OWN_DATABASE).await.err().map(|error| error.to_string());
        }
        Ok(sample)
    }

    async fn observe_load(&self, questions: Questions) -> Result<Option<LoadSample>, SqlError> {
        // This opens no session, and so never ends a client to make room for one.
        match self.sql.get().cloned().or_else(|| self.watch.find_shared_session()) {
            Some(session) if self.watch.observe().is_none() => session.observe_load(questions).await,
            _ => Ok(None),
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
            match timeout(self.time_limit, self.promote_by_signal()).await.map_err(|_| SqlError::Timeout)? {
                // The recovery has ended. Only now can the agent's access be repaired.
                Err(error) if error.is_shut_out() && !may_exist(&self.watch.layout.pgdata.join("standby.signal")) => {
                    return Ok(());
                }
                promoted => promoted?,
            }
        }
        // After a signal, this only waits until the server takes writes.
        self.sql().await?.promote(pass).await
    }

    async fn checkpoint(&self) -> Result<(), SqlError> {
        self.unshared_sql().await?.checkpoint().await
    }

    async fn fill_segment(&self) -> Result<(), SqlError> {
        self.unshared_sql().await?.fill_segment().await
    }

    async fn repair_access(&self) -> Result<(), SqlError> {
        let session = self.sql().await?;
        // This fails if the session has no superuser's rights.
        session.sample().await?;
        session.repair_access().await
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
