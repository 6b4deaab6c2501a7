//! Finds out which backups in the store a schedule's retention may delete, and stores what the Backup objects say about their makers.
//!
//! Releases up to 0.5.0 wrote `retention/<schedule>.json`. It is not read, because it also lists the backups of other schedules.

use pgherd_backup::{catalog::list_backups, prune::PruneError, store::ObjectStore};
use pgherd_core::backup::{
    maker::{Custody, Makers, StoredBackup, decide_custody},
    record::{BackupRecord, ClusterLocation},
};
use serde::Deserialize;

use super::{PruneJobError, config::ScheduleConfig};
use crate::telemetry::error_chain;

/// All schedules share this object. No schedule's name can begin with an underscore.
const NOTE_NAME: &str = "retention/_makers.json";

#[derive(Default, Deserialize)]
struct Note {
    makers: Makers,
}

/// Sorts the backups, and brings the note up to date.
pub(super) async fn settle_custody(
    store: &ObjectStore,
    location: &ClusterLocation,
    schedule: &ScheduleConfig,
) -> Result<Custody, PruneJobError> {
    let key = format!("{}/{NOTE_NAME}", location.root());
    let note = store.get(&key).await?.map(|bytes| serde_json::from_slice::<Note>(&bytes)).transpose();
    let note = note.map_err(|source| PruneJobError::DamagedNote { key: key.clone(), source })?;
    let evidence = schedule.build_evidence(note.unwrap_or_default().makers);
    let records = list_backups(store, location).await.map_err(PruneError::Catalog)?;
    let custody = decide_custody(&records.into_iter().map(describe).collect::<Vec<_>>(), &evidence);
    if custody.note != evidence.noted {
        match store.put(&key, serde_json::json!({"makers": custody.note}).to_string().into()).await {
            // This run makes room, and the next one writes the note.
            Err(error) if error.is_full() => {
                tracing::warn!(key, error = error_chain(&error), "the store has no room for the makers of the backups");
            }
            written => written?,
        }
    }
    Ok(custody)
}

fn describe(record: BackupRecord) -> StoredBackup {
    StoredBackup { started_at: record.started_at.parse().ok(), id: record.id, made_by: record.made_by }
}
