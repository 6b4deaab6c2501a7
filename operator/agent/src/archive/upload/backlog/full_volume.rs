//! An instance that is too full to start deletes every segment that neither its recovery, a logical slot nor the archive needs.

use pgherd_backup::wal;
use pgherd_core::{
    backup::branches::{ALL_WAL, Reach, StoppedPrimary, decide_reach},
    cluster::register::Register,
    postgres::{
        lsn::Lsn,
        timeline::{Relation, TimelineHistory},
    },
};

use super::{find_primary, segments::BacklogIteration};
use crate::{
    archive::{divergent::Book, store_access::connect_own, upload::writer::Author},
    base::causes::describe_chain,
    postgres::{control::needed_wal::observe_oldest_needed, process::ProcessState},
    state::agent::Agent,
    volume::{
        folders::may_exist, local_state::LocalState, removal::remove_segments, validate_room, wal_dir::observe_history,
    },
};

/// Does nothing while there is room, or a server runs.
pub(super) async fn make_room(agent: &Agent) -> Result<(), String> {
    if !is_stopped(agent).await || validate_room(&agent.layout).is_ok() {
        return Ok(());
    }
    let no_rewind = Book::open(agent).await.map_err(|error| describe_chain(&error))?;
    let (pgdata, generation) = (&agent.layout.pgdata, agent.server.postgres.generation());
    let local = LocalState::read(pgdata).map_err(|error| describe_chain(&error))?;
    let (Some(local), Some(register)) = (local, agent.lease.known()) else { return Ok(()) };
    let control = agent.server.postgres.control().await.map_err(|error| describe_chain(&error))?;
    if register.system_id.as_ref() != Some(&control.system_id) || !is_stopped(agent).await {
        return Ok(());
    }
    let needed = observe_oldest_needed(pgdata, &agent.config()).await.map_err(|error| describe_chain(&error))?;
    let mut iteration =
        BacklogIteration::new(agent, observe_history(pgdata, control.timeline), Lsn::ZERO, control.segment_bytes);
    (iteration.situation.has_stopped, iteration.situation.needed_from) = (local.was_primary, Some(needed));
    if iteration.situation.has_store {
        let history = &iteration.situation.history;
        (iteration.situation.upto, iteration.author) =
            find_reach(agent, &register, &local, history, control.segment_bytes).await;
    }
    let mut spare = Vec::new();
    let uploaded = Box::pin(iteration.run_noting(agent, &mut spare)).await;
    // A step takes these two locks in the other order.
    drop(no_rewind);
    let _between_steps = agent.acting.lock().await;
    if !spare.is_empty() && agent.server.postgres.generation() == generation && is_stopped(agent).await {
        tracing::warn!(segments = spare.len(), "the volume is full, so WAL that is no longer needed is deleted");
        remove_segments(&pgdata.join("pg_wal"), &spare).map_err(|error| describe_chain(&error))?;
    }
    uploaded
}

async fn is_stopped(agent: &Agent) -> bool {
    agent.server.postgres.state().await != ProcessState::Running && !may_exist(&agent.layout.building_marker())
}

/// The position up to which the archive may get this WAL, and in whose name it is written.
async fn find_reach(
    agent: &Agent,
    register: &Register,
    local: &LocalState,
    history: &TimelineHistory,
    segment_bytes: u64,
) -> (Lsn, Author) {
    let own = StoppedPrimary { member: &local.member, term: local.term, history };
    let primary = find_primary(agent, register);
    let reach = decide_reach(register, agent.lease.known_mark(), &own, primary.as_ref().map(|it| &it.history));
    let (Reach::UpTo(shared_to) | Reach::Branch { fork: shared_to }) = reach;
    let Some(primary) = primary else {
        return (if local.was_primary { shared_to } else { Lsn::ZERO }, Author::Stopped(history.clone()));
    };
    let is_on_history = history.compare(ALL_WAL, &primary.history, ALL_WAL) == Relation::Same;
    let upto = match reach {
        _ if !local.was_primary && local.term == register.term && is_on_history => ALL_WAL,
        Reach::Branch { .. } if has_history(agent, &primary.history).await => ALL_WAL,
        _ => shared_to,
    };
    (
        upto,
        Author::behind(
            primary.origin.as_deref(),
            &primary.history,
            shared_to,
            agent.layout.pgdata.join("pg_wal"),
            segment_bytes,
        ),
    )
}

/// False also if the object store fails, which the upload then reports.
async fn has_history(agent: &Agent, served: &TimelineHistory) -> bool {
    let Ok((store, location)) = connect_own(agent).await else { return false };
    let name = format!("{}.history", served.timeline);
    wal::is_archived(&store.with_short_timeouts(), &location, &name).await.unwrap_or(false)
}
