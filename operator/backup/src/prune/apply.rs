//! Carries out a plan of retention. It checks again before each deletion, because the store may have changed since the plan was made.

use std::collections::BTreeSet;

use pgherd_core::backup::record::ClusterLocation;

use super::{
    PruneError, PruneOptions, PruneOutcome, PrunePlan,
    backup::delete_backup,
    plan_prune,
    wal::{WalTally, prune_wal},
};
use crate::{
    create::{SILENT_AGE, SweepScope, sweep_abandoned},
    format::names::RECORD_NAME,
    restore::sweep_locks,
    store::ObjectStore,
};

/// Deletes what was planned, in its order: backups, the remains of abandoned ones, then WAL. What a backup that was spared is restored from is spared too.
///
/// # Errors
/// [`PruneError`]; what was begun is finished by the next backup or the next call.
pub async fn apply_prune(
    store: &ObjectStore,
    location: &ClusterLocation,
    options: &PruneOptions,
    plan: &PrunePlan,
) -> Result<PruneOutcome, PruneError> {
    let mut outcome = delete_backups(store, location, options, plan).await?;
    // A spared backup needs its WAL, and one that was made meanwhile too: this plan is made anew.
    let fresh = plan_prune(store, location, &pin_spared(options, &outcome)).await?;
    if fresh.backups.delete.is_empty() {
        let WalTally { files, bytes } = prune_wal(store, location, &fresh, &options.actor, None).await?;
        outcome.wal = files;
        outcome.bytes = outcome.bytes.saturating_add(bytes);
    }
    outcome.keeps_versions = store.keeps_versions();
    Ok(outcome)
}

/// Deletes the planned backups, and then the remains of abandoned ones and of killed readers.
pub(super) async fn delete_backups(
    store: &ObjectStore,
    location: &ClusterLocation,
    options: &PruneOptions,
    plan: &PrunePlan,
) -> Result<PruneOutcome, PruneError> {
    let mut outcome = PruneOutcome::default();
    let mut needed = BTreeSet::new();
    for verdict in &plan.backups.delete {
        let Some(record) = plan.records.get(&verdict.id) else { continue };
        validate_kept(store, location, plan).await?;
        options.actor.validate(store, location).await?;
        if !needed.contains(&record.id) && delete_backup(store, location, plan, record).await? {
            outcome.backups.push(verdict.id.clone());
            outcome.bytes = outcome.bytes.saturating_add(record.stored_bytes);
        } else {
            // Of a chain the youngest comes first.
            needed.extend(record.parent.iter().map(|parent| parent.id.clone()));
            outcome.spared.push(verdict.id.clone());
        }
    }
    options.actor.validate(store, location).await?;
    // Such remains hold all later WAL. The next backup would remove them too, but none can begin in a full bucket.
    let scope = SweepScope { own_id: "", owner: None, silent_age: SILENT_AGE };
    outcome.abandoned = sweep_abandoned(store, location, &scope).await?;
    sweep_locks(store, location).await?;
    Ok(outcome)
}

pub(super) fn pin_spared(options: &PruneOptions, outcome: &PruneOutcome) -> PruneOptions {
    let mut again = options.clone();
    again.pinned.extend(outcome.spared.iter().cloned());
    again.doomed.retain(|id| !outcome.spared.contains(id));
    again
}

/// What was to stay must be there before something else goes.
async fn validate_kept(store: &ObjectStore, location: &ClusterLocation, plan: &PrunePlan) -> Result<(), PruneError> {
    let Some(newest) = plan.backups.keep.first() else { return Err(PruneError::KeptIsGone("(none)".to_owned())) };
    match store.head(&format!("{}{RECORD_NAME}", location.backup_prefix(&newest.id))).await? {
        Some(_) => Ok(()),
        None => Err(PruneError::KeptIsGone(newest.id.clone())),
    }
}
