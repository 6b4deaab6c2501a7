//! Databases move between another server and this cluster while clients write: `spec.migration`. One server leads, which is the one whose databases let clients in;
//! the other one follows it by logical replication. When the roles change, the follower gets the last row before anybody can write to it, and the former leader
//! follows it from that row on. So nothing is lost either way.
//!
//! Everything that is needed to go on stands in the two servers: each call looks where they are and brings them one step nearer to what is wanted. The other
//! server may be any PostgreSQL.

mod access;
pub mod compare;
mod copy;
mod database;
mod differences;
mod end;
mod failures;
mod hand_over;
mod maintenance;
mod objects;
mod obstacles;
mod properties;
mod schema;
mod side;
mod statements;
mod suspension;

use std::{io, sync::Arc, time::Duration};

use pgherd_core::{
    agent_api::{MigrationGoal, MigrationPhase, MigrationReport, MigrationRequest},
    postgres::{dump_contents::DumpError, session_settings::NO_TRIGGERS},
};

pub(crate) use self::end::clear_restored;
use self::{
    access::Access,
    differences::find_differences,
    properties::{Declared, Properties},
    side::Side,
    statements::{DATABASES, NAME},
};
use crate::{
    base::{causes::describe_chain, layout::Layout},
    postgres::{
        binaries::ProgramError,
        remote::AccessError,
        sql::{Session, SqlError},
    },
    state::agent::{Agent, MigrationWork},
};

/// A question, and everything that is done while clients wait.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A step of the first copy. A slot is made once all transactions have ended that were open.
const COPY_TIMEOUT: Duration = Duration::from_secs(300);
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
    #[error("how the other server is reached can't be used: {0}")]
    Access(#[from] AccessError),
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
        let mut work = agent.migrating.lock().await;
        advance(&agent, &request, &mut work).await
    });
    step.await.unwrap_or_else(|error| Err(MigrationError::Waits(error.to_string())))
}

async fn advance(
    agent: &Agent,
    request: &MigrationRequest,
    work: &mut Option<MigrationWork>,
) -> Result<MigrationReport, MigrationError> {
    let folder = agent.layout.run.join(NAME);
    if request.goal == MigrationGoal::Apart {
        *work = None;
        return end::end(agent, &request.source, &folder.join("source")).await;
    }
    let source = Access::open(&request.source, &folder.join("source")).await?;
    let own = Access::new(&request.own, &folder.join("own"))?;
    let names = find_databases(&source, &request.databases).await?;
    let declared = Declared::new(agent, request);
    copy::copy_all(&agent.layout, &source, &names, &declared).await?;
    let (theirs, ours) = (connect_source(&source, &names).await?, connect_own(agent, &names).await?);
    let we_lead = find_leader(&theirs, &ours).await?;
    let (leader, follower) = if we_lead { (&ours, &theirs) } else { (&theirs, &ours) };
    let log = agent.server.postgres.log();
    let failure = failures::find_failure(leader, follower, (!we_lead).then_some(log)).await?;
    let report = async |phase, message: Option<String>| MigrationReport {
        phase,
        message: message.into_iter().chain(failure.clone()).reduce(|first, second| format!("{first}; {second}")),
        is_failing: failure.is_some(),
        differences: Some(find_differences(&theirs, &ours, &declared).await),
    };
    if !we_lead && let Some(message) = look_after(&agent.layout, &theirs, &ours, work).await? {
        return Ok(report(MigrationPhase::Copying, Some(message)).await);
    }
    let conninfo = |name: &str| if we_lead { own.conninfo_there(name) } else { source.conninfo_here(name) };
    // Also before they change places: whoever takes over must follow.
    let turned = hand_over::turn(leader, follower, conninfo).await;
    let wants_us = request.goal == MigrationGoal::Here;
    let phase = if wants_us { MigrationPhase::Leading } else { MigrationPhase::Following };
    if we_lead != wants_us {
        turned?;
        if let Some(failure) = &failure
            && leader.is_open().await? == Some(true)
        {
            return Err(MigrationError::Refused(format!("writes can't move, because {failure}")));
        }
        if wants_us {
            // No guard keeps roles and settings from changing since the first copy.
            Properties::observe(&theirs.admin, &ours.admin, &ours.names()).await?.copy(&ours.admin, &declared).await?;
        }
        hand_over::hand_over(leader, follower).await?;
        // Clients are led to the new leader by whoever asked: that comes first.
        return Ok(MigrationReport {
            phase,
            message: Some("the other server is to follow next".to_owned()),
            is_failing: false,
            differences: None,
        });
    }
    if leader.is_open().await? == Some(false) {
        if follower.follows().await? {
            // A move that was cut off may have made it ready for clients.
            follower.suspend().await?;
        }
        leader.open().await?;
    }
    if let Err(error) = compare::install_readers(leader).await.and(compare::install_readers(follower).await) {
        tracing::warn!(%error, "failed to prepare the comparison of the servers");
    }
    let message = match turned {
        Ok(()) => leader.find_trouble().await?,
        Err(error) => Some(format!("the other server does not follow: {}", describe_chain(&error))),
    };
    Ok(report(phase, message).await)
}

/// True where it is this cluster.
async fn find_leader(theirs: &Side, ours: &Side) -> Result<bool, MigrationError> {
    let we_follow = ours.follows().await?;
    match (theirs.is_open().await?, ours.is_open().await?) {
        (Some(true), Some(false)) => Ok(false),
        (Some(false), Some(true)) => Ok(true),
        // Cut off while they changed places: whoever follows does not have everything yet.
        (Some(false), Some(false)) => Ok(!we_follow),
        // A spec can say how many connections a database takes, also where none may come yet.
        (Some(true), Some(true)) if we_follow != theirs.follows().await? => {
            let follower = if we_follow { ours } else { theirs };
            follower.close().await?;
            Ok(!we_follow)
        }
        _ => Err(MigrationError::Refused(
            "some of the databases take writes here and some on the other server: change spec.migration.databases only while writes is Source".to_owned(),
        )),
    }
}

async fn find_databases(source: &Access, wanted: &[String]) -> Result<Vec<String>, MigrationError> {
    let rows = source.connect("postgres", TIMEOUT).await?.query(DATABASES, &[]).await?;
    let there: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
    if let Some(missing) = wanted.iter().find(|name| !there.contains(name)) {
        return Err(MigrationError::Refused(format!(
            "the other server has no database {missing}: correct spec.migration.databases"
        )));
    }
    let found = if wanted.is_empty() { there } else { wanted.to_vec() };
    if found.is_empty() {
        return Err(MigrationError::Refused("the other server has no database but postgres".to_owned()));
    }
    Ok(found)
}

async fn connect_source(source: &Access, names: &[impl AsRef<str>]) -> Result<Side, MigrationError> {
    let mut databases = Vec::new();
    for name in names {
        let name = name.as_ref();
        databases.push((name.to_owned(), source.connect(name, TIMEOUT).await?));
    }
    Ok(Side { admin: source.connect("postgres", TIMEOUT).await?, databases })
}

async fn connect_here(layout: &Layout, database: &str, time_limit: Duration) -> Result<Session, SqlError> {
    Session::connect_own_with(layout, database, &[NO_TRIGGERS], time_limit).await
}

async fn connect_own(agent: &Agent, names: &[String]) -> Result<Side, MigrationError> {
    let mut databases = Vec::new();
    for name in names {
        databases.push((name.clone(), connect_here(&agent.layout, name, TIMEOUT).await?));
    }
    Ok(Side { admin: connect_here(&agent.layout, "postgres", TIMEOUT).await?, databases })
}

/// What is still to come, for people; once all tables are here they get what only a server itself can make.
async fn look_after(
    layout: &Layout,
    theirs: &Side,
    ours: &Side,
    work: &mut Option<MigrationWork>,
) -> Result<Option<String>, MigrationError> {
    let (copied, all) = failures::count_copied(ours).await?;
    if copied < all {
        return Ok(Some(format!("{copied} of {all} tables are copied")));
    }
    let database = maintenance::maintain(layout, theirs, ours, work).await?;
    Ok(database
        .map(|name| format!("all tables are copied; the database {name} gets its statistics and materialized views")))
}
