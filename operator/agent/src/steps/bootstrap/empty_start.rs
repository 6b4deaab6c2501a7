//! Asks the object store before a new cluster starts empty (I18). It writes nothing to the store.

use jiff::Timestamp;
use pgherd_backup::catalog::{CatalogError, ClusterFolder, ReadableBackups};
use pgherd_core::{
    agent_api::{EmptyStartRefusal, FoundBackups, Phase},
    backup::record::StoreConfig,
};

use crate::{
    base::causes::describe_chain,
    postgres::{binaries::Binaries, error::PostgresError},
    state::{agent::Agent, error::StepError},
};

/// Fails unless the cluster may start empty: it has no guard, or the store is proven to have no backup under its name.
pub(super) async fn validate_empty_start(agent: &Agent) -> Result<(), StepError> {
    let config = agent.config();
    let refusal = match config.store.as_ref().filter(|_| config.guards_empty_start) {
        Some(store) => observe_refusal(agent, store, &config.cluster).await?,
        None => None,
    };
    agent.board.update_resume(|resume| resume.refusal.clone_from(&refusal));
    match refusal {
        None => Ok(()),
        Some(EmptyStartRefusal::BackupsFound(found)) => {
            Err(StepError::Plan { what: "the cluster does not start empty", why: found.to_string() })
        }
        Some(unknown @ EmptyStartRefusal::StoreFails(_)) => {
            // The store may be starting too, or the network may admit a new pod late. So this is no failure of the instance.
            agent.board.set_phase(Phase::Waiting, "");
            Err(StepError::StoreAwaited(unknown))
        }
    }
}

async fn observe_refusal(
    agent: &Agent,
    store: &StoreConfig,
    cluster: &str,
) -> Result<Option<EmptyStartRefusal>, StepError> {
    if agent.board.update_resume(|resume| resume.refusal.is_none()) {
        agent.board.set_phase(Phase::Waiting, format!("asking {} for backups under this name", store.endpoint));
    }
    let (system_id, found) = match find_backups(store, cluster).await {
        Ok(Some(found)) => found,
        Ok(None) => return Ok(None),
        Err(error) => {
            return Ok(Some(EmptyStartRefusal::StoreFails(format!("{}: {}", store.endpoint, describe_chain(&error)))));
        }
    };
    let own_version = Binaries::observe_image_major().await.map_err(PostgresError::from)?;
    let newest = found.backups.last();
    Ok(Some(EmptyStartRefusal::BackupsFound(FoundBackups {
        system_id,
        last_backup: newest.and_then(|backup| backup.stopped_at.parse::<Timestamp>().ok()).map(|at| format!("{at:.0}")),
        other_version: newest.map(|backup| backup.server_version / 10_000).filter(|major| Some(*major) != own_version),
    })))
}

/// It repeats no failed request, so that the status shows the first failure.
async fn find_backups(store: &StoreConfig, cluster: &str) -> Result<Option<(String, ReadableBackups)>, CatalogError> {
    ClusterFolder::connect(store, cluster).await?.find_backups().await
}
