//! `pgherd backup --config FILE`: one base backup, streamed to the object store, in a Job's pod. It ends with its outcome
//! in the termination message, and reports its progress to the Backup's status as well as it can.
//!
//! It repeats its first connections, but never the backup: the source may be gone, and only the controller knows another one.

pub mod catch_up;
pub mod failure;
pub mod local;
pub mod report;

use std::{
    error::Error,
    path::Path,
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};

use jiff::Timestamp;
use pgherd_backup::{
    create::{BackupError, BackupKind, BackupOptions, BackupOwner, BackupProgress, IncrementalOptions, run_backup},
    memory::observe_transfer_budget,
    replication::{
        ConnectOptions,
        tls::{PostgresTls, ServerCheck},
    },
    restore::{list_tablespaces, render_tablespace},
    store::ObjectStore,
};
use pgherd_controllers::{
    job_api::{
        backup::{
            config::{BackupJobConfig, SourceConfig, read_config},
            outcome::{BackupFailure, BackupOutcome, BackupSummary, render_outcome},
        },
        termination::write_message,
    },
    telemetry::{error_chain, logs},
};
use pgherd_core::{
    agent_api::paths::SERVER_CA,
    backup::{
        chain::ParentChoice,
        record::{BackupRecord, LOCAL_METHOD},
        windows::Beside,
    },
};
use pgherd_crds::Reason;
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;

use self::{catch_up::await_replay, failure::describe_failure, report::Reporter};
use super::{
    first_connection::{await_postgres, await_store},
    process::{build_runtime, cancel_on_signal},
};

/// Bound of the connection to the instance.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// A replica may take this long to replay what was committed before.
const CATCH_UP: Duration = Duration::from_secs(30);
/// So much of the names of tablespaces fits into a termination message with all the rest.
const TABLESPACES_CHARS: usize = 300;
/// A progress patch under way may take this long after the backup's end.
const REPORT_GRACE: Duration = Duration::from_secs(6);

/// Runs the backup to its end; the exit code says whether it is in the store.
///
/// # Errors
/// If the configuration can't be read or no runtime can be made.
pub fn run(config_file: &Path) -> Result<ExitCode, Box<dyn Error>> {
    logs::start();
    let config: BackupJobConfig = match read_config(config_file) {
        Ok(config) => config,
        Err(error) => {
            write_message(&render_outcome(&BackupOutcome::Failed(bad_config(&error))));
            return Err(error.into());
        }
    };
    let runtime = build_runtime()?;
    let outcome = runtime.block_on(perform(&config));
    write_message(&render_outcome(&outcome));
    // Threads that still compress or wait for a name must not delay the end.
    runtime.shutdown_timeout(Duration::from_secs(2));
    match outcome {
        BackupOutcome::Completed(summary) => {
            tracing::info!(
                id = summary.id,
                bytes = summary.bytes,
                stored_bytes = summary.stored_bytes,
                "backup completed"
            );
            Ok(ExitCode::SUCCESS)
        }
        BackupOutcome::Failed(failure) => {
            tracing::error!(reason = failure.reason, error = failure.error, "backup failed");
            Ok(ExitCode::FAILURE)
        }
    }
}

fn bad_config(error: &(dyn Error + 'static)) -> BackupFailure {
    BackupFailure { reason: Reason::BadConfig.to_string(), error: error_chain(error), retry: false }
}

async fn perform(config: &BackupJobConfig) -> BackupOutcome {
    let (started, started_at) = (Instant::now(), render_time(Timestamp::now()));
    let level = match config.level() {
        Ok(level) => level,
        Err(error) => return BackupOutcome::Failed(bad_config(&error)),
    };
    let cancel = CancellationToken::new();
    cancel_on_signal(&cancel);
    let reporter = match kube::Client::try_default().await {
        Ok(client) => Some(Arc::new(Reporter::new(client, config, started_at.clone(), started))),
        Err(error) => {
            tracing::warn!(
                error = error_chain(&error),
                "the API server can't be reached; the backup goes on without progress in its status"
            );
            None
        }
    };
    let prepared = tokio::select! {
        () = cancel.cancelled() => Err(describe_failure(&BackupError::Cancelled)),
        prepared = prepare(config, reporter.as_deref()) => prepared,
    };
    if let Err(failure) = prepared {
        return BackupOutcome::Failed(failure);
    }
    let (sender, receiver) = watch::channel(BackupProgress::default());
    let telling = reporter.clone().map(|reporter| {
        let cancel = cancel.clone();
        tokio::spawn(async move { reporter.report_progress(receiver, cancel).await })
    });
    let mut outcome = match config.local {
        Some(local) => local::back_up_by_agent(config, local, sender, &cancel).await,
        None => {
            let done = run_backup(build_options(config, level), sender, cancel.clone()).await;
            conclude(done, started_at, started)
        }
    };
    if let BackupOutcome::Completed(summary) = &mut outcome {
        summary.by_hand_reason = summary.by_hand_reason.take().or_else(|| config.by_hand_reason.clone());
    }
    // The sender is gone, so the task ends by itself; the last status must come after its last patch.
    cancel.cancel();
    if let Some(task) = telling {
        let abort = task.abort_handle();
        if timeout(REPORT_GRACE, task).await.is_err() {
            abort.abort();
        }
    }
    if let (Some(reporter), BackupOutcome::Completed(summary)) = (reporter, &outcome) {
        reporter.report_completed(summary).await;
    }
    outcome
}

fn build_options(config: &BackupJobConfig, level: i32) -> BackupOptions {
    let mut options = BackupOptions::new(build_connect_options(&config.source), config.location.clone());
    (options.level, options.max_rate) = (level, config.max_rate);
    options.owner = Some(BackupOwner { id: config.backup_uid.clone(), attempt: config.attempt });
    options.made_by = config.made_by.clone();
    options.keeps_all_wal = config.keeps_all_wal;
    options.incremental = config.incremental.as_ref().map(|wanted| IncrementalOptions {
        damaged: wanted.damaged.clone(),
        ..IncrementalOptions::new(ParentChoice::Newest, wanted.max_chain)
    });
    options.fit(observe_transfer_budget(config.parallelism), Beside::Nobody);
    options
}

/// What came of a backup that began at these times.
fn conclude(
    done: Result<pgherd_backup::create::BackupOutcome, BackupError>,
    started_at: String,
    started: Instant,
) -> BackupOutcome {
    match done {
        Ok(outcome) => BackupOutcome::Completed(Box::new(build_summary(&outcome, started_at, started.elapsed()))),
        Err(error) => BackupOutcome::Failed(describe_failure(&error)),
    }
}

/// What can be known before the server has the cost of a checkpoint.
async fn prepare(config: &BackupJobConfig, reporter: Option<&Reporter>) -> Result<(), BackupFailure> {
    // The store comes first. The API server is asked only once, and the network lets the pod out by then.
    probe(config).await.map_err(|error| describe_failure(&error))?;
    if let Some(reporter) = reporter
        && reporter.is_backup_gone().await
    {
        let error = format!("the Backup {} that this Job was made for is gone", config.backup);
        return Err(BackupFailure { reason: Reason::Deleted.to_string(), error, retry: false });
    }
    let source = build_connect_options(&config.source);
    await_postgres(&source).await.map_err(|error| describe_failure(&BackupError::Replication(error)))?;
    let Some(host) = config.primary_host.clone() else { return Ok(()) };
    let primary = build_connect_options(&SourceConfig { host, ..config.source.clone() });
    let caught_up = async {
        await_postgres(&primary).await?;
        await_replay(&primary, &source, CATCH_UP).await
    };
    caught_up.await.map_err(|error| BackupFailure {
        reason: Reason::SourceBehind.to_string(),
        error: format!("{} is not read: {}", config.source.pod, error_chain(&error)),
        retry: true,
    })
}

async fn probe(config: &BackupJobConfig) -> Result<(), BackupError> {
    await_store(&ObjectStore::connect(&config.location.store).await?).await?;
    Ok(())
}

/// The certificate that replicas show as well.
fn build_tls(source: &SourceConfig) -> PostgresTls {
    let folder = Path::new(&source.tls_dir);
    PostgresTls {
        ca_file: folder.join(SERVER_CA),
        cert_file: Some(folder.join("replication.crt")),
        key_file: Some(folder.join("replication.key")),
        check: ServerCheck::Name,
    }
}

fn build_connect_options(source: &SourceConfig) -> ConnectOptions {
    ConnectOptions {
        host: source.host.clone(),
        port: source.port,
        server_name: source.host.clone(),
        user: source.user.clone(),
        database: None,
        tls: Some(build_tls(source)),
        password_file: None,
        application_name: "pgherd-backup".to_owned(),
        connect_timeout: CONNECT_TIMEOUT,
        silence_timeout: None,
    }
}

fn build_summary(outcome: &pgherd_backup::create::BackupOutcome, started_at: String, took: Duration) -> BackupSummary {
    let record = &outcome.record;
    let location = &outcome.location;
    let (chain_length, full_reason) = match &outcome.kind {
        BackupKind::Full(reason) => (1, reason.clone()),
        BackupKind::Incremental { chain_length, .. } => (*chain_length, None),
    };
    BackupSummary {
        id: record.id.clone(),
        destination: location.destination(&record.id),
        system_id: record.system_id.clone(),
        server_version: record.server_version,
        timeline: record.timeline,
        start_lsn: record.start_lsn,
        stop_lsn: record.stop_lsn,
        started_at,
        completed_at: render_time(Timestamp::now()),
        bytes: record.tar_bytes,
        stored_bytes: record.stored_bytes,
        took_ms: millis(took),
        stream_ms: millis(Duration::try_from_secs_f64(outcome.seconds).unwrap_or(took)),
        parent: record.parent.as_ref().map(|parent| parent.id.clone()),
        chain_length,
        full_reason,
        by_hand_reason: explain_by_hand(record),
        local: record.method.as_deref() == Some(LOCAL_METHOD),
        level: Some(outcome.level),
        peak_rss_bytes: outcome.peak_rss_bytes,
    }
}

/// An instance has one volume, and nowhere else to put anything.
fn explain_by_hand(record: &BackupRecord) -> Option<String> {
    let names: Vec<String> = list_tablespaces(record).map(render_tablespace).collect();
    let named: String = names.join(", ").chars().take(TABLESPACES_CHARS).collect();
    (!names.is_empty()).then(|| {
        format!("it has tablespaces, which instances can't have; place them with pgherd restore --tablespace: {named}")
    })
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// RFC 3339 in UTC, whole seconds.
pub(crate) fn render_time(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}
