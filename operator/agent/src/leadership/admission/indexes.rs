//! What happens to the indexes before clients are admitted to data that another image has written. The rest of their repair runs beside
//! the clients, in [`crate::steps::reindex`].

use std::{collections::BTreeMap, time::Duration};

use pgherd_core::{
    agent_api::{IndexRepair, IndexReport},
    cluster::{admission::admits_at_once, register::Register},
};
use tokio::time::Instant;

use crate::{
    postgres::{
        reindex::{
            Socket,
            image::{Image, note_fit, observe_image},
            mark::{Marked, Occasion, mark_all},
            repair::{Kind, RepairError, Task, conclude, list_tasks},
        },
        sql::SqlError,
    },
    state::agent::Agent,
    volume::observe_room,
};

/// The status has so many entries of each list.
const NAMED: usize = 10;
const IS_TEMPLATE: &str = "SELECT FROM pg_database WHERE datname = current_database() AND datistemplate";

/// The tasks of each database that has an unfinished repair.
pub(crate) type Backlog = BTreeMap<String, Vec<Task>>;

/// Whether a primary that starts or is promoted has nothing to wait for.
pub(crate) fn opens_at_once(agent: &Agent, register: &Register) -> bool {
    admits_at_once(register) && observe_image(&agent.layout.pgdata) != Image::Other
}

/// Keeps queries from the indexes that don't fit this image, and rebuilds the constraints among them for at most `time_limit`. No client
/// may be connected. It never fails, because the cluster must open: what is left is tried again beside the clients.
pub(crate) async fn prepare_indexes(agent: &Agent, occasion: Occasion, time_limit: Duration) {
    let marked = mark_and_note(agent, occasion).await;
    if occasion == Occasion::NewData && marked.as_ref().is_ok_and(|marked| !marked.databases.is_empty()) {
        agent.board.set_phase(agent.board.status().phase, "rebuilding the unique indexes for this image's sort order");
    }
    let rebuilt = async { rebuild_constraints(agent, &marked?, time_limit).await };
    if let Err(error) = rebuilt.await {
        tracing::warn!(%error, "failed to prepare the indexes for this image's sort order");
    }
}

/// Marks in all databases, and notes on the volume whether that was complete.
pub(crate) async fn mark_and_note(agent: &Agent, occasion: Occasion) -> Result<Marked, SqlError> {
    let socket = Socket::of(&agent.layout);
    let marked = async { mark_all(socket, &socket.connect("postgres").await?, occasion).await }.await;
    let is_complete = marked.as_ref().is_ok_and(|marked| marked.failures.is_empty());
    if is_complete || occasion == Occasion::NewData {
        note_fit(&agent.layout.pgdata, is_complete).await;
    }
    marked
}

async fn rebuild_constraints(agent: &Agent, marked: &Marked, time_limit: Duration) -> Result<(), SqlError> {
    let (socket, deadline) = (Socket::of(&agent.layout), Instant::now() + time_limit);
    let backlog = observe_backlog(socket, &marked.databases).await?;
    show(agent, &backlog, describe_failures(marked));
    for (database, task) in sort_tasks(&backlog).into_iter().filter(|(_, task)| task.is_constraint() && !task.is_in_use)
    {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            break;
        }
        tracing::info!(database, index = task.name, "rebuilding an index before clients are admitted");
        let rebuild = async {
            require_room(agent, task)?;
            task.rebuild_within(socket, database, left).await
        };
        if let Err(error) = rebuild.await {
            tracing::warn!(database, index = task.name, %error, "the index stays invalid for now");
        }
    }
    let backlog = observe_backlog(socket, &marked.databases).await?;
    show(agent, &backlog, describe_failures(marked));
    // PostgreSQL creates no database from a template whose recorded version is another one.
    for (database, _) in backlog.iter().filter(|(_, tasks)| tasks.is_empty()) {
        let session = socket.connect(database).await?;
        if !session.query(IS_TEMPLATE, &[]).await?.is_empty() {
            conclude(&session).await?;
        }
    }
    Ok(())
}

/// A full volume would stop the primary.
pub(crate) fn require_room(agent: &Agent, task: &Task) -> Result<(), RepairError> {
    let lacks_room = observe_room(&agent.layout.volume).is_some_and(|room| room.free < task.needed_bytes);
    if lacks_room { Err(RepairError::NoRoom) } else { Ok(()) }
}

pub(crate) async fn observe_backlog(socket: Socket<'_>, databases: &[String]) -> Result<Backlog, SqlError> {
    let mut backlog = Backlog::new();
    for database in databases {
        if let Some(session) = socket.connect_if_open(database).await? {
            backlog.insert(database.clone(), list_tasks(&session).await?);
        }
    }
    Ok(backlog)
}

/// The tasks of all databases, with the most urgent first.
pub(crate) fn sort_tasks(backlog: &Backlog) -> Vec<(&str, &Task)> {
    let all = backlog.iter().flat_map(|(database, tasks)| tasks.iter().map(move |task| (database.as_str(), task)));
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|(_, task)| *task);
    all
}

pub(crate) fn describe_failures(marked: &Marked) -> Vec<String> {
    let describe =
        |(database, error): &(String, SqlError)| format!("pgherd can't examine the indexes of {database}: {error}");
    marked.failures.iter().map(describe).collect()
}

/// Puts the work that is left into the status.
pub(crate) fn show(agent: &Agent, backlog: &Backlog, mut problems: Vec<String>) {
    let tasks = sort_tasks(backlog);
    let name = |wanted: fn(&Task) -> bool| {
        let chosen = tasks.iter().filter(|(_, task)| wanted(task)).take(NAMED);
        chosen.map(|(database, task)| format!("{} in {database}", task.name)).collect()
    };
    let count = |is_in_use| tasks.iter().filter(|(_, task)| task.is_rebuild() && task.is_in_use == is_in_use).count();
    problems.truncate(NAMED);
    let repair = IndexRepair {
        databases: backlog.keys().take(NAMED).cloned().collect(),
        invalid: count(false),
        in_use: count(true),
        unenforced: name(Task::is_constraint),
        partitions: name(|task| task.kind == Kind::Partition),
        problems,
    };
    agent
        .board
        .update(|status| status.health.indexes = Some(IndexReport { repair: Some(repair), ..IndexReport::default() }));
}
