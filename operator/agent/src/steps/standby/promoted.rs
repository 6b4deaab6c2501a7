//! The manifest from before a promotion, applied again over the promoted volumes, must not turn them back into a standby of the old
//! source. That would put the newest data aside. The history file tells that the data was promoted.

use pgherd_backup::{recovery_plan::look_at_source, store::ObjectStore, wal::refuse_used};
use pgherd_core::{
    agent_api::{Trouble, TroubleKind},
    backup::record::ClusterLocation,
};

use super::{histories::find_promoted_origin, locate_source};
use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, error::StepError},
};

/// Fails for promoted data, unless the manifest is a new one or the source descends from this data.
pub(super) async fn refuse_promoted(agent: &Agent, system_id: &str) -> Result<(), StepError> {
    let Some(origin) = find_promoted_origin(&agent.layout.pgdata)? else { return Ok(()) };
    let source = locate_source(agent, Some(system_id))?.cluster;
    let doubt = match has_new_archive(agent, system_id).await {
        true => None,
        false => prove_descent(&source, &origin).await.err(),
    };
    let trouble = doubt.map(|doubt| Trouble {
        kind: TroubleKind::PromotedData,
        message: format!(
            "its volume holds a database that was promoted, and may have commits that the source lacks. If no other cluster has taken over \
             since, delete this PostgresCluster, keep its volumes, and apply it without spec.bootstrap. To make it a standby instead, give \
             spec.backup.objectStore a new prefix, or delete the volumes too. {doubt}"
        ),
    });
    agent.board.update(|status| status.follower.get_or_insert_default().trouble.clone_from(&trouble));
    trouble.map_or(Ok(()), |trouble| {
        Err(StepError::Plan { what: "this instance does not follow the source", why: trouble.message })
    })
}

/// A cluster that returns as a standby on purpose gets an empty archive. An old manifest names one that the cluster has used.
async fn has_new_archive(agent: &Agent, system_id: &str) -> bool {
    let config = agent.config();
    let Some(store) = config.store.clone() else { return false };
    let own = ClusterLocation { store, cluster: config.cluster.clone(), system_id: system_id.to_owned() };
    let unused = async { refuse_used(&ObjectStore::connect(&own.store).await?.with_short_timeouts(), &own).await };
    unused
        .await
        .inspect_err(|error| tracing::info!(why = %describe_chain(error), "its own archive is not known to be new"))
        .is_ok()
}

/// A history file names the origins of all its ancestors. The error is a sentence for the status.
async fn prove_descent(source: &ClusterLocation, origin: &str) -> Result<(), String> {
    let unreadable = |why: String| format!("The source's archive can't be read: {why}");
    let store = ObjectStore::connect(&source.store).await.map_err(|error| unreadable(describe_chain(&error)))?;
    let look = Box::pin(look_at_source(&store.with_short_timeouts(), source, None)).await;
    let histories = look.map_err(|error| unreadable(describe_chain(&error)))?.history_files;
    match histories.iter().any(|(_, text)| String::from_utf8_lossy(text).contains(origin)) {
        true => Ok(()),
        false => Err("The source's archive has nothing from after that promotion".to_owned()),
    }
}
