//! Finds out which backups in the store a schedule's retention may delete, and stores what the Backup objects say about their makers.

use std::collections::BTreeSet;

use pgherd_backup::{
    catalog::list_backups,
    prune::{ArchivePosition, PruneError, read_noted_makers, settle_automatic_start, write_noted_makers},
    store::ObjectStore,
};
use pgherd_controllers::job_api::prune::config::ScheduleConfig;
use pgherd_core::backup::{
    maker::{Maker, Ownership, StoredBackup, decide_ownership},
    record::{BackupRecord, ClusterLocation},
};

use super::PruneJobError;

/// What a schedule's retention may delete.
#[derive(Default)]
pub(super) struct Allowed {
    pub(super) ownership: Ownership,
    /// The ids of the backups that need no WAL after their end.
    pub(super) own_wal_only: BTreeSet<String>,
    /// For the automatic schedule: where its own WAL begins.
    pub(super) wal_kept_before: Option<ArchivePosition>,
}

/// Sorts the backups, and brings the notes up to date.
pub(super) async fn settle_ownership(
    store: &ObjectStore,
    location: &ClusterLocation,
    schedule: &ScheduleConfig,
) -> Result<Allowed, PruneJobError> {
    let evidence = schedule.build_evidence(read_noted_makers(store, location).await?);
    let records = list_backups(store, location).await.map_err(PruneError::Catalog)?;
    let ownership = decide_ownership(&records.iter().map(describe).collect::<Vec<_>>(), &evidence);
    if ownership.note != evidence.noted {
        write_noted_makers(store, location, &ownership.note).await?;
    }
    // A backup that a user has handed to a schedule keeps its WAL as that schedule's others do.
    let is_by_hand = |id| ownership.note.get(id).is_none_or(Maker::is_person);
    let recorded = records.iter().filter(|record| record.own_wal_only).map(|record| &record.id);
    let by_default = recorded.filter(|id| is_by_hand(*id) && !schedule.all_wal.contains(id));
    let own_wal_only: BTreeSet<String> = by_default.chain(&schedule.own_wal_only).cloned().collect();
    let own =
        records.iter().filter(|record| ownership.deletable.contains(&record.id) || own_wal_only.contains(&record.id));
    let wal_kept_before =
        if schedule.is_automatic { Some(settle_automatic_start(store, location, own).await?) } else { None };
    Ok(Allowed { ownership, own_wal_only, wal_kept_before })
}

fn describe(record: &BackupRecord) -> StoredBackup {
    StoredBackup { started_at: record.started_at.parse().ok(), id: record.id.clone(), made_by: record.made_by.clone() }
}
