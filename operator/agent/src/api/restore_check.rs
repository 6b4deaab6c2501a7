//! Whether the cluster can be restored in place as somebody requests: asked while it still serves, and answered without giving
//! anything up for it. A look takes as long as the archive needs, so the answer is fetched by asking again.

use std::sync::Arc;

use jiff::Timestamp;
use pgherd_backup::{
    recovery_plan::{Present, ProofError, RecoveryQuestion, prove_recovery},
    store::ObjectStore,
};
use pgherd_core::agent_api::{RestoreAnswer, RestoreQuestion};

use crate::{
    archive::{
        store_access::own_location,
        upload::{
            barrier::pass_archive_barrier, last_wal::upload_before_recovery, missing_metadata::put_back,
            owner::validate_own,
        },
    },
    base::causes::describe_chain,
    state::agent::Agent,
    volume::{observe_room, tablespaces::has_tablespaces},
};

/// The answer, or that it is being looked at.
pub async fn answer(agent: &Arc<Agent>, question: RestoreQuestion) -> RestoreAnswer {
    let (looking, asked) = (Arc::clone(agent), question.clone());
    let look = Box::pin(async move { check(&looking, &asked).await.unwrap_or_else(RestoreAnswer::Refused) });
    let progress = agent.archive.search.progress();
    let meanwhile = progress.map_or(RestoreAnswer::Checking, |(done, total)| RestoreAnswer::Searching { done, total });
    agent.archive.restore_check.ask(question, look).await.unwrap_or(meanwhile)
}

async fn check(agent: &Agent, question: &RestoreQuestion) -> Result<RestoreAnswer, String> {
    let location = own_location(agent)
        .ok_or_else(|| "there is no object store to restore from: set spec.backup.objectStore".to_owned())?;
    let store = ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?;
    if agent.board.status().is_primary {
        put_back(agent, &store, &location).await.map_err(|refusal| refusal.text)?;
    }
    validate_own(agent, &store, &location).await.map_err(|refusal| refusal.text)?;
    upload_before_recovery(agent).await?;
    let room = observe_room(&agent.layout.volume);
    let asked = RecoveryQuestion {
        backup_id: question.backup_id.clone(),
        failed: agent.archive.damaged_backups.list(),
        timeline: question.timeline,
        present: observe_present(agent).await?,
        is_beside_tablespaces: has_tablespaces(&agent.layout).map_err(|error| describe_chain(&error))?,
        room: room.map(|room| room.free),
        search: agent.archive.search.clone(),
        accepted_losses: agent.config().accepted_losses.clone(),
        ..RecoveryQuestion::new(question.target.clone(), Timestamp::now())
    };
    let proven = match (prove_recovery(&store, &location, &asked).await, room) {
        (Err(ProofError::NoRoom(needed)), Some(room)) => {
            return Ok(RestoreAnswer::LacksRoom { total: room.size.saturating_sub(room.free).saturating_add(needed) });
        }
        (proven, _) => proven.map_err(|error| describe_chain(&error))?,
    };
    Ok(RestoreAnswer::Possible { stop: Some(proven.stop()), backup_id: proven.backup.id, timeline: proven.followed })
}

/// The present timeline, and up to where its WAL goes. A primary brings all of it into the archive first, and with it a restore
/// point, whose time proves that the archive reaches any target up to now. None for an instance without data: the archive alone counts.
async fn observe_present(agent: &Agent) -> Result<Option<Present>, String> {
    let status = agent.board.status();
    if status.member.is_none() {
        return Ok(None);
    }
    if !status.is_primary {
        return Ok(status.history.map(|history| Present { timeline: history.timeline, written: status.received_lsn }));
    }
    let barrier = pass_archive_barrier(agent).await.map_err(|error| describe_chain(&error))?;
    if !barrier.archived {
        let why = agent.board.status().archive.last_error.unwrap_or_else(|| "it takes too long".to_owned());
        return Err(format!("the newest WAL can't be archived: {why}"));
    }
    Ok(Some(Present { timeline: barrier.timeline, written: barrier.lsn }))
}
