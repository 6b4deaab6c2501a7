//! Retention takes a backup without a Backup object for its own. But a namespace that is made anew has lost the objects of manual
//! backups and of other schedules too. So each run notes its own backups in the store, and of those that are older than the
//! PostgresCluster it deletes no others.

use std::collections::BTreeSet;

use jiff::Timestamp;
use pgherd_backup::{
    catalog::{CatalogError, list_backups},
    store::ObjectStore,
};
use serde::Deserialize;

use super::config::PruneJobConfig;
use crate::telemetry::error_chain;

/// `retention/<schedule>.json`. Without it more backups stay, so trouble with it fails no run.
#[derive(Default, Deserialize)]
struct Note {
    own: BTreeSet<String>,
}

/// Returns the ids that must stay besides the pinned ones, and notes the rest as the schedule's own.
pub(super) async fn set_inherited_apart(
    store: &ObjectStore,
    config: &PruneJobConfig,
) -> Result<Vec<String>, CatalogError> {
    let Some(schedule) = &config.schedule else { return Ok(Vec::new()) };
    let key = format!("{}/retention/{}.json", config.location.root(), schedule.name);
    let parsed = store.get(&key).await?.map(|bytes| serde_json::from_slice::<Note>(&bytes));
    let noted = parsed
        .and_then(|parsed| parsed.inspect_err(|error| tracing::warn!(key, %error, "a damaged note is ignored")).ok());
    let noted = noted.unwrap_or_default().own;
    let (mut own, mut inherited) = (BTreeSet::new(), Vec::new());
    let backups = list_backups(store, &config.location).await?;
    for backup in backups.into_iter().filter(|backup| !config.pinned.contains(&backup.id)) {
        let is_newer =
            backup.started_at.parse::<Timestamp>().is_ok_and(|at| at.as_second() > schedule.cluster_created_at);
        if is_newer
            || noted.contains(&backup.id)
            || schedule.own.contains(&backup.id)
            || schedule.extra.contains(&backup.id)
        {
            own.insert(backup.id);
        } else {
            inherited.push(backup.id);
        }
    }
    if own != noted
        && let Err(error) = store.put(&key, serde_json::json!({"own": own}).to_string().into()).await
    {
        tracing::warn!(key, error = error_chain(&error), "failed to note the schedule's backups");
    }
    Ok(inherited)
}
