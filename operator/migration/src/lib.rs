//! Databases move between another server and this cluster while clients write: `spec.migration`. One server leads, which is the one whose databases let clients in;
//! the other one follows it by logical replication. When the roles change, the follower gets the last row before anybody can write to it, and the former leader
//! follows it from that row on. So nothing is lost either way.
//!
//! Everything that is needed to go on stands in the two servers: each call looks where they are and brings them one step nearer to what is wanted. The other
//! server may be any PostgreSQL.
//!
//! The phases are `preflight`, `copy` with `schema`, `follow`, `proof` with `compare`, `cutover` with `final_sync`, and `end`.
//! `step` chooses among them.
//!
//! The agent keeps a [`Migrator`], and tells it about the [`Instance`] with each request. An `async fn` is compiled in the crate that
//! awaits it, so the agent gets boxed futures. That lets a release build compile both crates at the same time.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

mod announcement;
mod answer;
pub mod compare;
mod copy;
mod cutover;
mod end;
mod final_sync;
mod follow;
mod hosted;
mod incomplete;
mod instance;
mod memory;
mod preflight;
mod proof;
mod report;
mod schema;
mod servers;
mod step;

use std::{io, path::Path, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use pgherd_core::{
    agent_api::{MigrationBlocker, MigrationGoal, MigrationPhase, MigrationReport, MigrationRequest},
    moving::{databases::ChoiceError, findings::summarize},
    postgres::{dump_contents::DumpError, session_settings::NO_TRIGGERS},
};
use pgherd_sessions::{
    binaries::ProgramError,
    remote::AccessError,
    sql::{OwnServer, Session, SqlError},
};
use tokio::sync::{Mutex, watch};

use self::{
    memory::MigrationMemory,
    servers::{
        access::{Access, name_folder},
        leader::{Answering, identify},
        plan::Plan,
        statements::{LEFT_OUT_EXTENSIONS, LEFT_OUT_SCHEMAS},
    },
};

pub use self::instance::{Instance, WorkerFailure};
/// A question, and everything that is done while clients wait.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A step of the first copy. A slot is made once all transactions have ended that were open.
const COPY_TIMEOUT: Duration = Duration::from_secs(300);
/// After this time, the operator is told what a long step is doing.
const PATIENCE: Duration = Duration::from_secs(3);
/// With more WAL to go clients would wait for too long.
const NEAR_BYTES: i64 = 4 << 20;

/// Why it is not further.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    #[error("this instance is not a primary that lets clients in")]
    NotPrimary,
    /// Somebody has to change something.
    #[error("{0}")]
    Refused(String),
    /// The preflight before the first copy has found these.
    #[error("{}", summarize(.0).unwrap_or_default())]
    Blocked(Vec<MigrationBlocker>),
    /// It is tried again.
    #[error("{0}")]
    Waits(String),
    /// A move goes on by itself afterwards.
    #[error("{0}")]
    Interrupted(&'static str),
    #[error("how the other server is reached can't be used: {0}")]
    Access(#[from] AccessError),
    #[error(transparent)]
    Choice(#[from] ChoiceError),
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error(transparent)]
    Dump(#[from] DumpError),
    #[error("failed to read or write a file of the migration")]
    File(#[from] io::Error),
    #[error("failed to read JSON")]
    Json(#[from] serde_json::Error),
}

impl MigrationError {
    /// It does not pass by itself.
    #[must_use]
    pub fn needs_user(&self) -> bool {
        !matches!(self, Self::NotPrimary | Self::Waits(_) | Self::Interrupted(_) | Self::Sql(_))
    }
}

/// Takes the steps of one instance's migration, and remembers what saves work between them.
#[derive(Clone, Default)]
pub struct Migrator {
    memory: Arc<Mutex<MigrationMemory>>,
    /// The long step that is running, for people.
    activity: watch::Sender<Option<String>>,
    /// The same for slow work that goes on beside the steps.
    background: watch::Sender<Option<String>>,
}

impl Migrator {
    /// Brings both servers nearer to what is wanted. One step runs at a time, and to its end, whether the caller waits or not. After an
    /// error, both servers are as good as before.
    pub fn take_step(
        &self,
        instance: Instance,
        request: MigrationRequest,
    ) -> BoxFuture<'static, Result<MigrationReport, MigrationError>> {
        let migrator = self.clone();
        let step = tokio::spawn(async move {
            let mut memory = migrator.memory.lock().await;
            answer::fit(advance(&migrator, &instance, &request, &mut memory).await, request.reads_blockers)
        });
        Box::pin(async { step.await.unwrap_or_else(|error| Err(MigrationError::Waits(error.to_string()))) })
    }

    /// Awaits `step`. But during a long step, this soon returns what that step is doing, so that the status shows it. The step goes on.
    pub async fn await_or_explain(
        &self,
        step: impl Future<Output = Result<MigrationReport, MigrationError>>,
    ) -> Result<MigrationReport, MigrationError> {
        let step = async {
            // Calls must not queue up behind the long step.
            let _is_idle = self.activity.subscribe().wait_for(Option::is_none).await.is_ok();
            step.await
        };
        let activity = async {
            loop {
                tokio::time::sleep(PATIENCE).await;
                if let Some(activity) = self.activity.borrow().clone() {
                    return activity;
                }
            }
        };
        tokio::select! {
            outcome = step => outcome,
            activity = activity => Err(MigrationError::Waits(activity)),
        }
    }
}

/// Frees restored data of a migration that ran when it was backed up: it can't go on from there, and would keep clients out. Touches no other
/// server. Returns a sentence for each database that followed, since it may lack rows.
pub fn clear_restored(server: &OwnServer) -> BoxFuture<'_, Result<Vec<String>, SqlError>> {
    Box::pin(end::clear_restored(server))
}

async fn advance(
    migrator: &Migrator,
    instance: &Instance,
    request: &MigrationRequest,
    memory: &mut MigrationMemory,
) -> Result<MigrationReport, MigrationError> {
    let (server, folder) = (&instance.server, name_folder(&instance.run));
    if request.goal == MigrationGoal::Apart {
        *memory = MigrationMemory::default();
        return end::end(server, request, &folder).await;
    }
    let (source, their_admin) = match reach_source(request, &folder).await {
        Ok(reached) => reached,
        Err(trouble) => return cutover::force::without_source(server, request, trouble, memory).await,
    };
    let admins = [their_admin, connect_here(server, "postgres", TIMEOUT).await?];
    let answering = identify(admins.each_ref()).await?;
    if answering != Answering::AnotherPrimary {
        match do_without_source(server, answering).await {
            Ok(None) => {}
            Ok(Some(report)) => return Ok(report),
            Err(trouble) => return cutover::force::without_source(server, request, trouble, memory).await,
        }
    }
    let plan = Plan::observe(migrator, instance, request, source, admins.each_ref()).await?;
    // The caller may have stopped waiting, and must not miss a move.
    if copy::copy_all(&plan, memory).await? {
        return Ok(MigrationReport::brief(MigrationPhase::Copying, Some("the schemas are copied".to_owned())));
    }
    let sides = plan.connect(admins).await?;
    Box::pin(step::take_step(&plan, sides.each_ref(), memory)).await
}

async fn reach_source(request: &MigrationRequest, folder: &Path) -> Result<(Access, Session), MigrationError> {
    if request.source.uri.is_empty() {
        return Err(MigrationError::Waits("the other server, or the Secret that names it, is gone".to_owned()));
    }
    let source = Access::open(request, folder).await?;
    let admin = source.connect_admin(TIMEOUT).await?;
    Ok((source, admin))
}

/// For an address that leads to no other primary. None if the migration has not begun, so that all blockers are named together.
async fn do_without_source(
    server: &OwnServer,
    answering: Answering,
) -> Result<Option<MigrationReport>, MigrationError> {
    let ours = end::find_begun(server).await?;
    let what = if answering == Answering::Replica { "a replica" } else { "this cluster" };
    let trouble = format!("the address of the other server leads to {what}");
    if ours.databases.is_empty() {
        let refusal = MigrationError::Refused(format!("{trouble}: correct spec.migration.from"));
        return if answering == Answering::Replica { Ok(None) } else { Err(refusal) };
    }
    if ours.is_open().await? == Some(true) {
        let message = format!("{trouble}. If you no longer need the former server, remove spec.migration");
        return Ok(Some(MigrationReport::brief(MigrationPhase::Leading, Some(message))));
    }
    Err(MigrationError::Waits(trouble))
}

async fn connect_here(server: &OwnServer, database: &str, time_limit: Duration) -> Result<Session, SqlError> {
    let settings = [NO_TRIGGERS, ("default_tablespace", ""), (LEFT_OUT_SCHEMAS, "[]"), (LEFT_OUT_EXTENSIONS, "[]")];
    Session::connect_own_with(server.clone(), database, &settings, time_limit).await
}
