//! `pgherd local-backup`: the process that the agent starts. It reads its task from standard input, writes lines to standard output,
//! and ends early when it is told to or when nobody reads them.

use std::{
    error::Error,
    io::{self, Read, Write},
    process::ExitCode,
    time::{Duration, Instant},
};

use jiff::Timestamp;
use pgherd_backup::{
    create::{BackupOptions, BackupOwner, BackupProgress, run_backup},
    local::{DEFAULT_READERS, LocalOptions},
    replication::ConnectOptions,
};
use pgherd_controllers::{job_api::backup::outcome::BackupOutcome, telemetry::logs};
use pgherd_core::backup::{compression::choose_level, local::LocalBackupTask, windows::Beside};
use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval},
};
use tokio_util::sync::CancellationToken;

use super::{Line, ProgressLine};
use crate::commands::{
    backup::{CONNECT_TIMEOUT, bad_config, conclude, render_time},
    process::{build_runtime, cancel_on_signal},
};

/// A task is one short JSON text.
const MAX_TASK: u64 = 1 << 20;
/// How often it says how far it is.
const SAY_EVERY: Duration = Duration::from_secs(2);
/// In pg_hba.conf `all` does not mean physical replication, but it does mean this database.
const DATABASE: &str = "postgres";

/// Carries the task out; the exit code says whether the backup is in the store.
///
/// # Errors
/// When no task can be read, no runtime can be made, or the end cannot be said.
pub fn run() -> Result<ExitCode, Box<dyn Error>> {
    logs::start_on_stderr();
    let mut text = Vec::new();
    io::stdin().lock().take(MAX_TASK).read_to_end(&mut text)?;
    let task: LocalBackupTask = serde_json::from_slice(&text)?;
    let runtime = build_runtime()?;
    let outcome = runtime.block_on(perform(task));
    say(&Line::Outcome(outcome.clone()))?;
    runtime.shutdown_timeout(Duration::from_secs(2));
    Ok(if matches!(outcome, BackupOutcome::Completed(_)) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn perform(task: LocalBackupTask) -> BackupOutcome {
    let (started, started_at) = (Instant::now(), render_time(Timestamp::now()));
    let options = match build_options(task) {
        Ok(options) => options,
        Err(error) => return BackupOutcome::Failed(bad_config(&error)),
    };
    let cancel = CancellationToken::new();
    cancel_on_signal(&cancel);
    let (sender, receiver) = watch::channel(BackupProgress::default());
    let backup = run_backup(options, sender, cancel.clone());
    let done = tokio::select! {
        done = backup => done,
        never = keep_saying(receiver, &cancel) => match never {},
    };
    conclude(done, started_at, started)
}

fn build_options(task: LocalBackupTask) -> Result<BackupOptions, pgherd_core::backup::compression::LevelError> {
    let LocalBackupTask { request, data, socket_dir, port, user, transfer_budget } = task;
    let connect = ConnectOptions {
        server_name: socket_dir.clone(),
        host: socket_dir,
        port,
        user,
        database: Some(DATABASE.to_owned()),
        tls: None,
        password_file: None,
        application_name: "pgherd-backup".to_owned(),
        connect_timeout: CONNECT_TIMEOUT,
        silence_timeout: None,
    };
    let mut options = BackupOptions::new(connect, request.location);
    options.level = choose_level(request.min_level, request.max_level)?;
    options.max_rate = request.max_rate;
    options.owner = Some(BackupOwner { id: request.backup_uid, attempt: request.attempt });
    options.made_by = request.made_by;
    options.keeps_all_wal = request.keeps_all_wal;
    options.local = Some(LocalOptions { data: data.into(), readers: DEFAULT_READERS });
    options.fit(transfer_budget, Beside::Server);
    Ok(options)
}

/// Says how far it is as long as somebody reads it; then the backup is ended.
async fn keep_saying(
    progress: watch::Receiver<BackupProgress>,
    cancel: &CancellationToken,
) -> std::convert::Infallible {
    let mut ticks = interval(SAY_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let line = Line::Progress(ProgressLine::of(&progress.borrow()));
        let said = tokio::task::spawn_blocking(move || say(&line)).await;
        if !matches!(said, Ok(Ok(()))) {
            tracing::warn!("the agent no longer reads the backup's progress; cancelling the backup");
            cancel.cancel();
            return std::future::pending().await;
        }
    }
}

fn say(line: &Line) -> io::Result<()> {
    let mut text = serde_json::to_vec(line)?;
    text.push(b'\n');
    let mut out = io::stdout().lock();
    out.write_all(&text)?;
    out.flush()
}
