//! `pgherd verify --config FILE` and `pgherd dump --config FILE`: one check of a backup, or one dump, in a Job's pod. It ends with its outcome in the termination message, and
//! talks to the store alone: it needs no right in Kubernetes.

use std::{error::Error, fmt::Debug, path::Path, process::ExitCode};

use pgherd_agent::postgres::binaries::Binaries;
use pgherd_backup::{
    restore::RestoreError,
    store::{LONG_RETRY_BUDGET, ObjectStore},
};
use pgherd_controllers::{
    job_api::{
        backup::config::read_config,
        termination::write_message,
        verification::{
            config::{DumpJobConfig, VerifyJobConfig},
            outcome::{VerifyFailure, VerifyJobOutcome, VerifySummary, render_outcome},
        },
    },
    telemetry::{error_chain, logs},
};
use pgherd_crds::Reason;
use serde::{Serialize, de::DeserializeOwned};
use tokio_util::sync::CancellationToken;

use super::{
    Amcheck, Trial, Verified, VerifyError,
    dump::dump_by_restore,
    failure::describe_failure,
    read_back::read_back,
    stall::{await_stall, observe_moved_bytes},
    verify_by_restore,
};
use crate::commands::{
    backup::millis,
    first_connection::await_store,
    process::{build_runtime, cancel_on_signal},
};

/// Runs to the end; the exit code says whether the backup is good.
///
/// # Errors
/// If the configuration can't be read or no runtime can be made.
pub fn run(config_file: &Path) -> Result<ExitCode, Box<dyn Error>> {
    run_job(
        config_file,
        |config: &VerifyJobConfig| config,
        async |config, store, cancel| {
            if config.only_reads {
                return look_twice(&config.data, async || read_back(store, config, cancel.clone()).await).await;
            }
            let trial = &build_trial(config)?;
            let looks = look_twice(&trial.data, async || verify_by_restore(store, trial, cancel.clone()).await);
            Ok(summarize(&unless_stalled(looks).await?, trial.statements.len()))
        },
    )
}

/// Runs to the end; the exit code says whether a dump was stored.
///
/// # Errors
/// If the configuration can't be read or no runtime can be made.
pub fn run_dump(config_file: &Path) -> Result<ExitCode, Box<dyn Error>> {
    run_job(
        config_file,
        |config: &DumpJobConfig| &config.restore,
        async |config, store, cancel| {
            unless_stalled(dump_by_restore(store, &build_trial(&config.restore)?, &config.request, cancel)).await
        },
    )
}

fn run_job<Config: DeserializeOwned, Summary: Clone + Debug + Serialize>(
    config_file: &Path,
    find_restore: fn(&Config) -> &VerifyJobConfig,
    work: impl AsyncFnOnce(&Config, &ObjectStore, CancellationToken) -> Result<Summary, VerifyError>,
) -> Result<ExitCode, Box<dyn Error>> {
    logs::start();
    let config: Config = match read_config(config_file) {
        Ok(config) => config,
        Err(error) => {
            write_message(&render_outcome::<Summary>(&VerifyJobOutcome::NotBegun(VerifyFailure {
                reason: Reason::BadConfig.to_string(),
                error: error_chain(&error),
                blames_backup: false,
                unusable: false,
            })));
            return Err(error.into());
        }
    };
    let (runtime, restore) = (build_runtime()?, find_restore(&config));
    let mut has_begun = false;
    let outcome = runtime.block_on(perform(restore, async |store, cancel| {
        has_begun = true;
        work(&config, store, cancel).await
    }));
    // A file that is still being written must not delay the end.
    runtime.shutdown_timeout(std::time::Duration::from_secs(2));
    let (outcome, code) = match outcome {
        Ok(summary) => {
            tracing::info!(summary = %serde_json::json!(summary), "completed");
            (VerifyJobOutcome::Completed(summary), ExitCode::SUCCESS)
        }
        Err(error) => {
            let failure = describe_failure(&error);
            tracing::error!(reason = failure.reason, error = failure.error, "the Job failed");
            let outcome =
                if has_begun { VerifyJobOutcome::Failed(failure) } else { VerifyJobOutcome::NotBegun(failure) };
            (outcome, ExitCode::FAILURE)
        }
    };
    write_message(&render_outcome(&outcome));
    erase(&restore.data);
    Ok(code)
}

/// A storage class with `reclaimPolicy: Retain` keeps the volume, and would keep a readable copy of the database with it.
fn erase(data: &Path) {
    match std::fs::remove_dir_all(data) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            tracing::error!(
                error = error_chain(&error),
                "failed to erase the restored data, which stays on the volume"
            );
        }
        _ => {}
    }
}

async fn perform<Summary>(
    config: &VerifyJobConfig,
    work: impl AsyncFnOnce(&ObjectStore, CancellationToken) -> Result<Summary, VerifyError>,
) -> Result<Summary, VerifyError> {
    let cancel = CancellationToken::new();
    cancel_on_signal(&cancel);
    let store = ObjectStore::connect(&config.location.cluster.store).await.map_err(RestoreError::Store)?;
    let reached = cancel.run_until_cancelled(await_store(&store)).await.ok_or(RestoreError::Cancelled)?;
    reached.map_err(RestoreError::Store)?;
    work(&store.with_retry_budget(LONG_RETRY_BUDGET, &cancel), cancel).await
}

fn build_trial(config: &VerifyJobConfig) -> Result<Trial, VerifyError> {
    let VerifyJobConfig { location, data, sockets, preload, database, statements, parallelism, .. } = config.clone();
    Ok(Trial { location, data, sockets, binaries: Binaries::observe()?, preload, database, statements, parallelism })
}

async fn unless_stalled<T>(work: impl Future<Output = Result<T, VerifyError>>) -> Result<T, VerifyError> {
    tokio::select! {
        outcome = work => outcome,
        () = await_stall(observe_moved_bytes) => Err(VerifyError::Stalled),
    }
}

/// Looks, and once more where the backup did not come back into `data`: a verdict on it is not to hang on one read, which a disk, a memory
/// or a network in between can spoil. The second look counts.
async fn look_twice<T>(data: &Path, mut look: impl AsyncFnMut() -> Result<T, VerifyError>) -> Result<T, VerifyError> {
    let error = match look().await {
        Err(error) if describe_failure(&error).unusable => error,
        looked => return looked,
    };
    tracing::warn!(error = error_chain(&error), "the restored backup is not good; restoring it once more");
    match tokio::fs::remove_dir_all(data).await {
        Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
            Err(VerifyError::file("removing", data)(source))
        }
        _ => look().await,
    }
}

/// What is told of a good backup.
#[must_use]
pub fn summarize(verified: &Verified, statements: usize) -> VerifySummary {
    let took = std::time::Duration::try_from_secs_f64(verified.seconds).unwrap_or_default();
    VerifySummary {
        id: verified.record.id.clone(),
        files: verified.files,
        bytes: verified.bytes,
        replayed_lsn: verified.replayed.to_string(),
        amcheck: match &verified.amcheck {
            Amcheck::Passed => "Passed".to_owned(),
            Amcheck::NotRun(why) => format!("NotRun: {why}"),
        },
        statements: statements as u64,
        took_ms: millis(took),
        later_gap: verified.later_gap.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, io};

    use super::*;

    /// Looks of which the first end with these errors; whether it was found good, and how many there were.
    async fn look(errors: Vec<VerifyError>) -> (bool, usize) {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let (mut errors, mut count) = (errors.into_iter(), 0);
        let looked = look_twice(&data, async || {
            count += 1;
            fs::create_dir(&data).unwrap();
            fs::write(data.join("left"), "of the last look").unwrap();
            errors.next().map_or(Ok(()), Err)
        });
        let good = looked.await.is_ok();
        (good, count)
    }

    #[tokio::test]
    async fn one_damaged_read_condemns_no_backup_and_two_do() {
        let damaged =
            || VerifyError::Restore(RestoreError::Damaged { path: "base/1".to_owned(), expected: 1, found: 2 });
        assert_eq!(look(vec![damaged()]).await, (true, 2));
        assert_eq!(look(vec![damaged(), damaged()]).await, (false, 2));
        assert_eq!(look(vec![]).await, (true, 1));
        let full = VerifyError::file("writing", Path::new("x"))(io::ErrorKind::StorageFull.into());
        assert_eq!(look(vec![full]).await, (false, 1), "what says nothing of the backup is tried again by another Job");
    }
}
