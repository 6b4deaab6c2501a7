//! Finds out which backups in the store a schedule's retention may delete, and stores what the Backup objects say about their makers.

use pgherd_backup::{
    catalog::list_backups,
    prune::{PruneError, read_noted_makers, write_noted_makers},
    store::ObjectStore,
};
use pgherd_controllers::job_api::prune::config::ScheduleConfig;
use pgherd_core::backup::{
    maker::{Custody, StoredBackup, decide_custody},
    record::{BackupRecord, ClusterLocation},
};

use super::PruneJobError;

/// Sorts the backups, and brings the note up to date.
pub(super) async fn settle_custody(
    store: &ObjectStore,
    location: &ClusterLocation,
    schedule: &ScheduleConfig,
) -> Result<Custody, PruneJobError> {
    let evidence = schedule.build_evidence(read_noted_makers(store, location).await?);
    let records = list_backups(store, location).await.map_err(PruneError::Catalog)?;
    let custody = decide_custody(&records.into_iter().map(describe).collect::<Vec<_>>(), &evidence);
    if custody.note != evidence.noted {
        write_noted_makers(store, location, &custody.note).await?;
    }
    Ok(custody)
}

fn describe(record: BackupRecord) -> StoredBackup {
    StoredBackup { started_at: record.started_at.parse().ok(), id: record.id, made_by: record.made_by }
}
