//! Finds out which backups in the store a schedule's retention may delete, and stores what the Backup objects say about their makers.

use pgherd_backup::{
    catalog::list_backups,
    prune::{ArchivePosition, PruneError, read_noted_makers, settle_automatic_start, write_noted_makers},
    store::ObjectStore,
};
use pgherd_controllers::job_api::prune::config::ScheduleConfig;
use pgherd_core::backup::{
    maker::{Custody, StoredBackup, decide_custody},
    record::{BackupRecord, ClusterLocation},
};

use super::PruneJobError;

/// Sorts the backups, and brings the notes up to date. For the automatic schedule, it also says where its own WAL begins.
pub(super) async fn settle_custody(
    store: &ObjectStore,
    location: &ClusterLocation,
    schedule: &ScheduleConfig,
) -> Result<(Custody, Option<ArchivePosition>), PruneJobError> {
    let evidence = schedule.build_evidence(read_noted_makers(store, location).await?);
    let records = list_backups(store, location).await.map_err(PruneError::Catalog)?;
    let custody = decide_custody(&records.iter().map(describe).collect::<Vec<_>>(), &evidence);
    if custody.note != evidence.noted {
        write_noted_makers(store, location, &custody.note).await?;
    }
    if !schedule.is_automatic {
        return Ok((custody, None));
    }
    let own = records.iter().filter(|record| custody.deletable.contains(&record.id));
    let start = settle_automatic_start(store, location, own).await?;
    Ok((custody, Some(start)))
}

fn describe(record: &BackupRecord) -> StoredBackup {
    StoredBackup { started_at: record.started_at.parse().ok(), id: record.id.clone(), made_by: record.made_by.clone() }
}
