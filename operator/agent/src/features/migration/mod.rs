//! Databases move between another server and this cluster while clients write: `spec.migration`. One server leads, which is the one whose databases let clients in;
//! the other one follows it by logical replication. When the roles change, the follower gets the last row before anybody can write to it, and the former leader
//! follows it from that row on. So nothing is lost either way.
//!
//! Everything that is needed to go on stands in the two servers: each call looks where they are and brings them one step nearer to what is wanted. The other
//! server may be any PostgreSQL.
//!
//! The phases are `preflight`, `copy` with `schema`, `follow`, `proof` with `compare`, `cutover` with `final_sync`, and `end`.
//! `step` chooses among them.

pub mod compare;
mod copy;
mod cutover;
mod end;
mod final_sync;
mod follow;
mod hosted;
mod incomplete;
mod preflight;
mod proof;
mod report;
mod schema;
mod servers;
mod step;

use std::{io, path::Path, sync::Arc, time::Duration};

use pgherd_core::{
    agent_api::{MigrationGoal, MigrationPhase, MigrationReport, MigrationRequest},
    moving::databases::ChoiceError,
    postgres::{dump_contents::DumpError, session_settings::NO_TRIGGERS},
};

pub(crate) use self::end::clear_restored;
use self::servers::{
    access::Access,
    leader::{Answering, identify},
    plan::Plan,
    statements::{LEFT_OUT_EXTENSIONS, LEFT_OUT_SCHEMAS, NAME},
};
use crate::{
    base::layout::Layout,
    postgres::{
        binaries::ProgramError,
        remote::AccessError,
        sql::{Session, SqlError},
    },
    state::{agent::Agent, migration::MigrationMemory},
};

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

/// Brings both servers nearer to what is wanted. One call at a time does so, and to its end, whether the caller waits or not.
///
/// # Errors
/// Why it is not further; both servers are as good as before.
pub async fn migrate(agent: &Arc<Agent>, request: MigrationRequest) -> Result<MigrationReport, MigrationError> {
    if agent.lease.led_term().is_none() || !agent.server.admission.is_open(agent.server.postgres.generation()) {
        return Err(MigrationError::NotPrimary);
    }
    let agent = Arc::clone(agent);
    let step = tokio::spawn(async move {
        let mut memory = agent.migrating.lock().await;
        advance(&agent, &request, &mut memory).await
    });
    step.await.unwrap_or_else(|error| Err(MigrationError::Waits(error.to_string())))
}

/// The same, but during a long step it soon returns what that step is doing, so that the status shows it. The step goes on.
///
/// # Errors
/// As [`migrate`].
pub async fn migrate_or_explain(
    agent: &Arc<Agent>,
    request: MigrationRequest,
) -> Result<MigrationReport, MigrationError> {
    let step = async {
        // Calls must not queue up behind the long step.
        let _is_idle = agent.migration_activity.subscribe().wait_for(Option::is_none).await.is_ok();
        migrate(agent, request).await
    };
    let activity = async {
        loop {
            tokio::time::sleep(PATIENCE).await;
            if let Some(activity) = agent.migration_activity.borrow().clone() {
                return activity;
            }
        }
    };
    tokio::select! {
        outcome = step => outcome,
        activity = activity => Err(MigrationError::Waits(activity)),
    }
}

async fn advance(
    agent: &Agent,
    request: &MigrationRequest,
    memory: &mut MigrationMemory,
) -> Result<MigrationReport, MigrationError> {
    let folder = agent.layout.run.join(NAME).join("source");
    if request.goal == MigrationGoal::Apart {
        *memory = MigrationMemory::default();
        return end::end(agent, request, &folder).await;
    }
    let (source, their_admin) = match reach_source(request, &folder).await {
        Ok(reached) => reached,
        Err(trouble) => return cutover::force::without_source(&agent.layout, request, trouble, memory).await,
    };
    let admins = [their_admin, connect_here(&agent.layout, "postgres", TIMEOUT).await?];
    let answering = identify(admins.each_ref()).await?;
    if answering != Answering::AnotherPrimary {
        match do_without_source(&agent.layout, answering).await {
            Ok(None) => {}
            Ok(Some(report)) => return Ok(report),
            Err(trouble) => return cutover::force::without_source(&agent.layout, request, trouble, memory).await,
        }
    }
    let plan = Plan::observe(agent, request, source, admins.each_ref()).await?;
    // The caller may have stopped waiting, and must not miss a move.
    if copy::copy_all(agent, &plan, memory).await? {
        return Ok(MigrationReport::brief(MigrationPhase::Copying, Some("the schemas are copied".to_owned())));
    }
    let sides = plan.connect(admins).await?;
    Box::pin(step::take_step(agent, &plan, sides.each_ref(), memory)).await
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
async fn do_without_source(layout: &Layout, answering: Answering) -> Result<Option<MigrationReport>, MigrationError> {
    let ours = end::find_begun(layout).await?;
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

async fn connect_here(layout: &Layout, database: &str, time_limit: Duration) -> Result<Session, SqlError> {
    let settings = [NO_TRIGGERS, ("default_tablespace", ""), (LEFT_OUT_SCHEMAS, "[]"), (LEFT_OUT_EXTENSIONS, "[]")];
    Session::connect_own_with(layout, database, &settings, time_limit).await
}
