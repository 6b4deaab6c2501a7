//! `pgherd mirror --config FILE`: copies backups and WAL into the second store, in a Job's pod. It ends with its outcome in the
//! termination message, and talks only to the two stores.

use std::{error::Error, path::Path, process::ExitCode, time::Duration};

use jiff::Timestamp;
use pgherd_backup::{
    mirror::{MirrorError, MirrorOptions, Side, StepError, run_mirror},
    store::{LONG_RETRY_BUDGET, ObjectStore},
    wal::Actor,
};
use pgherd_controllers::{
    job_api::{
        backup::config::read_config,
        mirror::{MirrorJobConfig, MirrorJobOutcome, MirrorSummary},
        termination::{ERROR_CHARS, render_message, write_message},
    },
    telemetry::{error_chain, logs},
};
use tokio_util::sync::CancellationToken;

use super::{
    first_connection::await_store,
    process::{build_runtime, cancel_on_signal},
};

/// While a backup is copied, new WAL is copied this often.
const WAL_EVERY: Duration = Duration::from_secs(5 * 60);

/// Runs to the end. The exit code says whether everything was done.
///
/// # Errors
/// If no runtime can be made.
pub fn run(config_file: &Path) -> Result<ExitCode, Box<dyn Error>> {
    logs::start();
    let ended = build_runtime()?.block_on(async {
        let config: MirrorJobConfig = read_config(config_file).map_err(|error| error_chain(&error))?;
        let cancel = CancellationToken::new();
        cancel_on_signal(&cancel);
        tokio::select! {
            () = cancel.cancelled() => Err("it was cancelled".to_owned()),
            done = Box::pin(mirror(&config, &cancel)) => done.map_err(|error| error_chain(&error)),
        }
    });
    let (outcome, code) = match ended {
        Ok(summary) => (MirrorJobOutcome::Completed(summary), ExitCode::SUCCESS),
        Err(error) => {
            tracing::error!(error, "mirroring failed");
            (MirrorJobOutcome::Failed { error: error.chars().take(ERROR_CHARS).collect() }, ExitCode::FAILURE)
        }
    };
    write_message(&render_message(&outcome));
    Ok(code)
}

/// One run.
///
/// # Errors
/// [`MirrorError`], which names the store.
pub async fn mirror(config: &MirrorJobConfig, cancel: &CancellationToken) -> Result<MirrorSummary, MirrorError> {
    let connect = async |store| {
        let store = ObjectStore::connect(store).await.map_err(|error| Box::new(StepError::from(error)))?;
        await_store(&store).await.map_err(|error| Box::new(StepError::from(error)))?;
        Ok(store.with_retry_budget(LONG_RETRY_BUDGET, cancel))
    };
    let first = connect(&config.location.store).await.map_err(MirrorError::Source)?;
    let (second, location) = (connect(&config.mirror).await.map_err(MirrorError::Target)?, config.target());
    let options = MirrorOptions {
        actor: Actor::Cluster(config.origin.clone()),
        policy: config.policy.map(Into::into).unwrap_or_default(),
        damaged: config.damaged.clone(),
        known_time: config.known_time,
        wal_every: Some(WAL_EVERY),
        now: Timestamp::now(),
    };
    let (source, target) =
        (Side { store: &first, location: &config.location }, Side { store: &second, location: &location });
    let done = run_mirror(source, target, &options).await?;
    tracing::info!(backups = ?done.backups, wal = done.wal, deleted = ?done.deleted, "mirrored");
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let summary = MirrorSummary { credentials_expire_at: second.credentials_expire_at(), ..MirrorSummary::default() };
    Ok(match done.window {
        Some(window) => MirrorSummary {
            earliest_time: Some(window.earliest),
            latest_time: Some(window.latest),
            backups: count(window.backups),
            gaps: count(window.gaps),
            ..summary
        },
        None => summary,
    })
}
