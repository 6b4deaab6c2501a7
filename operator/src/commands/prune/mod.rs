//! `pgherd prune --config FILE`: deletes from a store what retention gives up, or the backups that are named, in a Job's pod.
//! It ends with its outcome in the termination message, and talks to the store alone: it needs no right in Kubernetes.

mod ownership;

use std::{collections::BTreeSet, error::Error, path::Path, process::ExitCode};

use jiff::Timestamp;
use pgherd_backup::{
    catalog::{CatalogError, find_systems},
    prune::{HeldWal, PruneError, PruneOptions, PruneOutcome, PrunePlan, apply_prune, measure_held_wal, plan_prune},
    recovery_plan::ProofError,
    store::{ObjectStore, StoreError},
    wal::{Actor, OwnerError, WalError},
};
use pgherd_controllers::{
    job_api::{
        backup::config::read_config,
        prune::{
            config::PruneJobConfig,
            outcome::{HeldWalSummary, PruneJobOutcome, PruneSummary, render_outcome},
        },
        termination::write_message,
    },
    telemetry::{error_chain, logs},
};
use pgherd_core::backup::{maker::Ownership, record::ClusterLocation};
use pgherd_crds::Reason;
use tokio_util::sync::CancellationToken;

use self::ownership::{Allowed, settle_ownership};
use super::{
    backup::{failure::describe_store_failure, render_time},
    first_connection::await_store,
    process::{build_runtime, cancel_on_signal},
};

/// Why nothing more was deleted.
#[derive(Debug, thiserror::Error)]
pub enum PruneJobError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The engine stopped.
    #[error(transparent)]
    Prune(#[from] PruneError),
    /// Kubernetes and the store contradict each other.
    #[error(
        "the object store lacks {0}, which should be there according to its Backup, so nothing was deleted. Was \
         spec.backup.objectStore changed?"
    )]
    NewestIsMissing(String),
    /// The pod was told to end.
    #[error("it was cancelled")]
    Cancelled,
}

/// Runs to the end; the exit code says whether everything was done.
///
/// # Errors
/// If the configuration can't be read or no runtime can be made.
pub fn run(config_file: &Path) -> Result<ExitCode, Box<dyn Error>> {
    logs::start();
    let config: PruneJobConfig = match read_config(config_file) {
        Ok(config) => config,
        Err(error) => {
            let failed = PruneJobOutcome::Failed { reason: Reason::BadConfig.to_string(), error: error_chain(&error) };
            write_message(&render_outcome(&failed));
            return Err(error.into());
        }
    };
    let outcome = build_runtime()?.block_on(async {
        let cancel = CancellationToken::new();
        cancel_on_signal(&cancel);
        tokio::select! {
            () = cancel.cancelled() => Err(PruneJobError::Cancelled),
            done = prune(&config, Timestamp::now()) => done,
        }
    });
    let (outcome, code) = match outcome {
        Ok(summary) => {
            tracing::info!(
                kept = summary.kept,
                deleted = ?summary.deleted,
                deleted_wal = summary.deleted_wal,
                bytes_freed = summary.bytes_freed,
                bytes_hidden = summary.bytes_hidden,
                "pruned"
            );
            (PruneJobOutcome::Completed(summary), ExitCode::SUCCESS)
        }
        Err(error) => {
            let (reason, text) = describe_failure(&error);
            tracing::error!(reason, error = text, "pruning failed");
            (PruneJobOutcome::Failed { reason, error: text }, ExitCode::FAILURE)
        }
    };
    write_message(&render_outcome(&outcome));
    Ok(code)
}

/// Plans, deletes, and looks again.
///
/// # Errors
/// [`PruneJobError`]; what was deleted until then is gone as a whole or is finished by the next run.
pub async fn prune(config: &PruneJobConfig, now: Timestamp) -> Result<PruneSummary, PruneJobError> {
    let store = ObjectStore::connect(&config.location.store).await?;
    await_store(&store).await?;
    let actor = Actor::Cluster(config.origin.clone());
    actor.validate(&store, &config.location).await.map_err(PruneError::Owner)?;
    let Allowed { ownership, own_wal_only, wal_kept_before } = match &config.schedule {
        Some(schedule) => settle_ownership(&store, &config.location, schedule).await?,
        None => Allowed::default(),
    };
    let Ownership { deletable, extra, of_other_schedules, in_doubt, .. } = ownership;
    let options = PruneOptions {
        actor,
        policy: config.policy.map(Into::into).unwrap_or_default(),
        pinned: config.pinned.iter().cloned().collect(),
        deletable: config.schedule.is_some().then_some(deletable),
        own_wal_only,
        extra,
        doomed: config.doomed.iter().cloned().collect(),
        damaged: config.damaged.iter().cloned().collect(),
        wal_kept_before,
        now,
    };
    let plan = plan_prune(&store, &config.location, &options).await?;
    validate_known(config, &plan)?;
    for verdict in &plan.backups.delete {
        tracing::info!(id = verdict.id, why = verdict.why, "to be deleted");
    }
    let done = apply_prune(&store, &config.location, &options, &plan).await?;
    let after = plan_prune(&store, &config.location, &options).await?;
    let held_wal = measure_held_wal(&store, &config.location, &after).await?.and_then(summarize_held_wal);
    let other_systems = list_other_systems(&store, &config.location).await.map_err(PruneError::Catalog)?;
    let of_other_schedules = of_other_schedules.into_iter().collect();
    Ok(PruneSummary {
        in_doubt,
        of_other_schedules,
        held_wal,
        other_systems,
        ..summarize(config, &options, &after, done)
    })
}

fn summarize_held_wal(HeldWal { by, wal }: HeldWal) -> Option<HeldWalSummary> {
    Some(HeldWalSummary { oldest: by.first()?.clone(), backups: by.len(), bytes: wal.bytes })
}

/// A major upgrade leaves one behind. Retention never deletes there, so the user must hear of it.
async fn list_other_systems(store: &ObjectStore, own: &ClusterLocation) -> Result<Vec<String>, CatalogError> {
    match find_systems(store, &ClusterLocation { system_id: String::new(), ..own.clone() }).await {
        Ok(systems) => {
            Ok(systems.into_iter().map(|system| system.system_id).filter(|id| *id != own.system_id).collect())
        }
        Err(CatalogError::UnknownCluster { .. }) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// A store that lacks the newest backup that Kubernetes knows is another store, or somebody else deletes from it. Either
/// way this is no time to delete.
fn validate_known(config: &PruneJobConfig, plan: &PrunePlan) -> Result<(), PruneJobError> {
    let newest = config.known.last().filter(|_| config.policy.is_some());
    let found = present(plan);
    match newest.filter(|id| !found.contains(id.as_str())) {
        Some(missing) => Err(PruneJobError::NewestIsMissing(missing.clone())),
        None => Ok(()),
    }
}

fn present(plan: &PrunePlan) -> BTreeSet<&str> {
    plan.backups.keep.iter().chain(&plan.backups.delete).map(|verdict| verdict.id.as_str()).collect()
}

fn summarize(config: &PruneJobConfig, options: &PruneOptions, after: &PrunePlan, done: PruneOutcome) -> PruneSummary {
    let present = present(after);
    let stays = |id: &String| after.backups.keep.iter().find(|verdict| verdict.id == *id);
    let forecast = after.forecast(&options.policy, options.now);
    let count = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
    let (bytes_freed, bytes_hidden) = if done.keeps_versions { (0, done.bytes) } else { (done.bytes, 0) };
    PruneSummary {
        kept: count(present.len()),
        deleted_count: count(done.backups.len()),
        deleted: done.backups,
        deleted_wal: done.wal as u64,
        bytes_freed,
        bytes_hidden,
        held: after.held.clone(),
        held_wal: None,
        other_systems: Vec::new(),
        gone: config.known.iter().filter(|id| !present.contains(id.as_str())).cloned().collect(),
        in_doubt: 0,
        of_other_schedules: Vec::new(),
        more_gone: false,
        refused: config.doomed.iter().find_map(stays).map(|verdict| verdict.why.clone()),
        next: forecast.ids,
        next_at: forecast.at.map(render_time),
        expires_at: forecast.expires_at.map(render_time),
    }
}

fn describe_failure(error: &PruneJobError) -> (String, String) {
    let store = match error {
        PruneJobError::Store(error)
        | PruneJobError::Prune(
            PruneError::Store(error)
            | PruneError::Owner(OwnerError::Store(error))
            | PruneError::Catalog(CatalogError::Store(error))
            | PruneError::Inventory(
                ProofError::Catalog(CatalogError::Store(error)) | ProofError::Wal(WalError::Store(error)),
            ),
        ) => error,
        PruneJobError::NewestIsMissing(_) => return (Reason::BackupMissing.to_string(), error_chain(error)),
        PruneJobError::Prune(PruneError::Owner(owner)) if owner.is_refusal() => {
            return (Reason::ForeignArchive.to_string(), error_chain(error));
        }
        PruneJobError::Cancelled => return (Reason::Cancelled.to_string(), error_chain(error)),
        PruneJobError::Prune(_) => {
            return (Reason::PruneFailed.to_string(), error_chain(error));
        }
    };
    let failure = describe_store_failure(store);
    (failure.reason, failure.error)
}
