//! Backups are ordered by timeline and WAL position, because clocks can be wrong. Outside Kubernetes that order can mislead: a server that was
//! set back, or a copy, may write into the folder of the original. These checks compare the order with the clocks.

use std::error::Error;

use jiff::Timestamp;
use pgherd_backup::{catalog::list_readable, prune::PrunePlan, store::ObjectStore};
use pgherd_core::backup::record::{BackupLocation, ClusterLocation};

/// The id of the backup that counts as the newest, and those of the backups that were made after it.
async fn find_later(
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<Option<(String, Vec<String>)>, Box<dyn Error>> {
    let mut backups = list_readable(store, location).await?.backups;
    let Some(newest) = backups.pop() else { return Ok(None) };
    let ended: Timestamp = newest.stopped_at.parse()?;
    backups.retain(|backup| backup.started_at.parse::<Timestamp>().is_ok_and(|began| began > ended));
    Ok(Some((newest.id, backups.into_iter().map(|backup| backup.id).collect())))
}

fn explain(later: &str, newest: &str) -> String {
    format!(
        "the backup {later} was made after {newest}, but lies before it in the WAL. Either two histories share this folder, or a clock \
         was wrong"
    )
}

/// Refuses a plan that deletes such a backup: it may be the only one with the present data.
pub(super) async fn validate_plan(
    store: &ObjectStore,
    location: &ClusterLocation,
    plan: &PrunePlan,
) -> Result<(), Box<dyn Error>> {
    let Some((newest, later)) = find_later(store, location).await? else { return Ok(()) };
    match plan.backups.delete.iter().find(|verdict| later.contains(&verdict.id)) {
        Some(doomed) => {
            let advice = "Nothing is deleted. Keep it with --pin, and give each server a prefix of its own";
            Err(format!("{}. {advice}", explain(&doomed.id, &newest)).into())
        }
        None => Ok(()),
    }
}

/// Warns on standard error if the chosen backup is taken for the newest although another one was made later.
pub(super) async fn warn_of_later_backup(store: &ObjectStore, chosen: &BackupLocation) -> Result<(), Box<dyn Error>> {
    if let Some((newest, later)) = find_later(store, &chosen.cluster).await?
        && let Some(later) = later.last().filter(|_| newest == chosen.backup_id)
    {
        eprintln!("pgherd: warning: {}. To restore it instead, give --backup-id", explain(later, &newest));
    }
    Ok(())
}
