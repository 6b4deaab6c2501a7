//! Has Backup objects say what runs found out about their data, or deletes them with it. What is in the store stays as it is.

use jiff::Timestamp;
use kube::{
    Resource, ResourceExt,
    api::{DeleteParams, Preconditions},
    runtime::events::EventType,
};
use pgherd_crds::{Backup, names::keys};

use super::{MaintenanceError, ScheduleReconcile, StoreTarget};
use crate::{
    backup::status::{NO_RECORD, Report, apply_status, build_status},
    context::Context,
    job_api::verification::{
        config::VerifyJobConfig,
        outcome::{VerifyFailure, VerifySummary},
    },
    kubernetes::answers::is_gone_or_changed,
    retention_rules::is_extra,
};

/// What a run found out about backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The store has no data of these ids any more.
    Gone {
        ids: Vec<String>,
        /// Those that the run has deleted itself; of many, the first ones.
        deleted: Vec<String>,
    },
    /// The Backup that this run restored is good.
    Good {
        config: VerifyJobConfig,
        summary: VerifySummary,
        /// Since when that is known.
        at: Timestamp,
    },
    /// It is not.
    Bad { config: VerifyJobConfig, failure: VerifyFailure },
}

/// Has the Backups follow what was found.
pub(super) async fn update_backups(
    reconcile: &ScheduleReconcile<'_>,
    finding: &Finding,
) -> Result<(), MaintenanceError> {
    match finding {
        Finding::Gone { ids, deleted } => {
            let Some(target) = &reconcile.target else { return Ok(()) };
            mark_descendants(reconcile, target, ids).await?;
            let is_gone = |backup: &Backup| target.id_of(backup).is_some_and(|id| ids.iter().any(|gone| gone == id));
            for backup in target.backups.iter().filter(|backup| is_gone(backup)) {
                let is_deleted = deleted.iter().any(|id| target.id_of(backup) == Some(id));
                if !is_deleted && target.would_keep(backup, reconcile.now) {
                    // The object stays, because it is the only evidence of the loss.
                    mark_backup(reconcile, backup, &Report::Gone(NO_RECORD)).await?;
                } else {
                    remove_backup(reconcile, backup).await?;
                }
            }
        }
        Finding::Good { config, summary, at } => {
            mark_verified(reconcile, config, &Report::Verified(summary, *at)).await?;
        }
        Finding::Bad { config, failure } => {
            mark_verified(reconcile, config, &Report::NotVerified(failure)).await?;
            if let Some(target) = reconcile.target.as_ref().filter(|_| failure.unusable) {
                mark_descendants(reconcile, target, std::slice::from_ref(&config.location.backup_id)).await?;
            }
        }
    }
    Ok(())
}

/// What holds the changes since unusable backups is not restorable either.
async fn mark_descendants(
    reconcile: &ScheduleReconcile<'_>,
    target: &StoreTarget,
    ids: &[String],
) -> Result<(), MaintenanceError> {
    for (backup, parent) in target.list_descendants(ids) {
        mark_backup(reconcile, backup, &Report::Orphaned(parent)).await?;
    }
    Ok(())
}

/// A Backup without data goes if a schedule or pgherd itself made it; otherwise its status says that it cannot be restored any more.
async fn remove_backup(reconcile: &ScheduleReconcile<'_>, backup: &Backup) -> Result<(), MaintenanceError> {
    let name = backup.name_any();
    if (backup.labels().contains_key(keys::SCHEDULE) || is_extra(backup)) && !reconcile.pinned.contains(&name) {
        return delete_backup(reconcile.context, reconcile.namespace, backup).await;
    }
    // The stores may lag: what is written is built on what there is.
    let Some(fresh) = reconcile.context.stores.backups.get(reconcile.namespace, &name) else { return Ok(()) };
    if mark_backup(reconcile, &fresh, &Report::Pruned).await? {
        let note = "its data is not in the store any more";
        reconcile.context.recorder.publish(&fresh.object_ref(&()), EventType::Warning, "Pruned", "Retention", note);
    }
    Ok(())
}

async fn mark_verified(
    reconcile: &ScheduleReconcile<'_>,
    config: &VerifyJobConfig,
    report: &Report<'_>,
) -> Result<(), MaintenanceError> {
    let backup = reconcile.context.stores.backups.get(reconcile.namespace, &config.backup);
    // Another one may have its name by now.
    if let Some(backup) = backup.filter(|backup| backup.uid().as_ref() == Some(&config.backup_uid)) {
        mark_backup(reconcile, &backup, report).await?;
    }
    Ok(())
}

/// Writes the report into the object's status; true if that was news.
async fn mark_backup(
    reconcile: &ScheduleReconcile<'_>,
    backup: &Backup,
    report: &Report<'_>,
) -> Result<bool, MaintenanceError> {
    let old = backup.status.clone().unwrap_or_default();
    let status = build_status(&old, report, backup.metadata.generation, reconcile.now);
    let written = apply_status(reconcile.context, backup, &status).await;
    written.map_err(|source| MaintenanceError::UpdateBackup { name: backup.name_any(), source: Box::new(source) })
}

/// Deletes an object. The UID keeps a Backup that was made anew under the name.
pub async fn delete_backup(context: &Context, namespace: &str, backup: &Backup) -> Result<(), MaintenanceError> {
    let preconditions = Some(Preconditions { uid: backup.uid(), resource_version: None });
    let params = DeleteParams { preconditions, ..DeleteParams::background() };
    match context.client.delete::<Backup>(namespace, &backup.name_any(), &params).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if is_gone_or_changed(&status) => Ok(()),
        Err(source) => Err(MaintenanceError::DeleteBackup { name: backup.name_any(), source }),
    }
}
