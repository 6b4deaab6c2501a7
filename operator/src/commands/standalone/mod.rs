//! Backup, restore and verification by hand, without Kubernetes: from flags, or from a JSON file with the same names. Secrets are
//! read from files only, never from arguments or the environment.

mod args;
mod check;
mod dumps;
mod list;
mod losses;
mod planned_end;
mod prune;
mod recovery;
mod trial;
mod two_histories;

use std::{
    error::Error,
    panic::{AssertUnwindSafe, catch_unwind},
    process::ExitCode,
};

use pgherd_backup::{
    catalog::resolve,
    create::{BackupKind, BackupOptions, BackupProgress, observe_peak_rss, run_backup},
    memory::observe_transfer_budget,
    recovery_plan::{end_history_at, plan_recovery, read_history},
    restore::{RestoreProgress, RestoreSettings, restore_backup_until, verify_backup_with},
    store::{LONG_RETRY_BUDGET, ObjectStore},
    wal::{Delivery, FetchOutcome, fetch, fetch_along},
};
use pgherd_core::postgres::timeline::TimelineId;
use serde_json::json;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use args::Unused;
pub use args::{
    BackupArgs, CheckStoreArgs, FetchDumpArgs, FetchWalArgs, LocationArgs, LossesArgs, PruneArgs, RestoreArgs,
    StoreArgs, VerifyArgs,
};
pub use check::check_store;
pub use dumps::{fetch_dump, list_dumps};
pub use list::{Listed, list, list_into};
pub use losses::list_losses;
pub use prune::prune;

use pgherd_controllers::telemetry::error_chain;

use super::process::{build_runtime, cancel_on_signal};

/// What a command by hand ends with.
type CommandResult = Result<ExitCode, Box<dyn Error>>;

/// The store surely has no such file: recovery may end here.
const ABSENT: u8 = 1;
/// Not known: recovery must not go on. PostgreSQL takes 126 and more as fatal.
pub(crate) const UNKNOWN: u8 = 255;

/// `pgherd backup` with flags.
///
/// # Errors
/// What failed, for standard error.
pub fn backup(args: &BackupArgs) -> CommandResult {
    pgherd_controllers::telemetry::logs::start_on_stderr();
    args.location.warn_of("backup", &[Unused::BackupId]);
    let mut options = BackupOptions::new(args.connect_options()?, args.location.read()?.cluster);
    (options.level, options.workers) = (args.level()?, args.workers);
    options.part_bytes = args.part_mebibytes << 20;
    options.object_parts = args.object_parts;
    options.keeps_all_wal = args.keep_all_wal;
    (options.max_rate, options.fast_checkpoint) = (args.max_rate, !args.spread_checkpoint);
    (options.incremental, options.local) = (args.incremental(), args.local_options());
    args.fit(&mut options);
    let outcome = build_runtime()?.block_on(async {
        let cancel = CancellationToken::new();
        cancel_on_signal(&cancel);
        let (sender, _receiver) = watch::channel(BackupProgress::default());
        run_backup(options, sender, cancel).await
    })?;
    let record = &outcome.record;
    let full_reason = match &outcome.kind {
        BackupKind::Full(reason) => reason.as_ref(),
        BackupKind::Incremental { .. } => None,
    };
    print(&json!({
        "id": record.id,
        "parent": record.parent.as_ref().map(|parent| &parent.id),
        "fullReason": full_reason,
        "method": record.method.as_deref().unwrap_or("stream"),
        "systemId": record.system_id,
        "destination": outcome.location.destination(&record.id),
        "startLsn": record.start_lsn,
        "stopLsn": record.stop_lsn,
        "tarBytes": record.tar_bytes,
        "storedBytes": record.stored_bytes,
        "levels": {"lowest": outcome.level, "highest": outcome.level, "mean": f64::from(outcome.level)},
        "seconds": outcome.seconds,
        "peakRssBytes": outcome.peak_rss_bytes,
    }))
}

/// `pgherd restore`.
///
/// # Errors
/// What failed, for standard error.
pub fn restore(args: &RestoreArgs) -> CommandResult {
    pgherd_controllers::telemetry::logs::start_on_stderr();
    args.location.warn_of("restore", &[Unused::Recipients]);
    let location = args.location.read()?;
    let places = args.places()?;
    let question = args.recovery_target()?.map(|target| recovery::ask(target, args));
    let (outcome, plan) = build_runtime()?.block_on(async {
        let cancel = CancellationToken::new();
        cancel_on_signal(&cancel);
        let store = ObjectStore::connect(&location.cluster.store).await?;
        let plan = match question {
            Some(question) => {
                // A wrong endpoint fails at once. Only a store that has answered is waited for.
                store.probe().await?;
                Some(plan_recovery(&store.with_retry_budget(LONG_RETRY_BUDGET, &cancel), &location, question).await?)
            }
            None => None,
        };
        let is_named = !location.backup_id.is_empty();
        let (location, record) = match &plan {
            Some(plan) => (plan.location.clone(), plan.backup.clone()),
            None => resolve(&store, &location).await?,
        };
        args.warn_of_tablespaces(&record);
        let settings = RestoreSettings {
            places,
            combine: args.find_combine(record.server_version / 10_000),
            continues: true,
            accepted_losses: args.accept_loss.clone(),
            transfer_budget: observe_transfer_budget(args.parallelism),
        };
        let (sender, _receiver) = watch::channel(RestoreProgress::default());
        let warning = async {
            if !is_named && let Err(error) = two_histories::warn_of_later_backup(&store, &location).await {
                eprintln!("pgherd: warning: the times of the backups can't be compared: {}", error_chain(&*error));
            }
        };
        let store = store.with_retry_budget(LONG_RETRY_BUDGET, &cancel);
        let last_step = recovery::Preparation { store: &store, plan: plan.as_ref(), parallelism: args.parallelism };
        let restoring =
            restore_backup_until(&store, &location, &args.target, (&settings, Some(&last_step)), sender, cancel);
        let outcome = tokio::join!(restoring, warning).0?;
        Ok::<_, Box<dyn Error>>((outcome, plan))
    })?;
    print(&json!({
        "id": outcome.record.id,
        "timeline": plan.as_ref().map_or(outcome.record.timeline, |plan| plan.timeline),
        "lastCommit": plan.and_then(|plan| plan.last_commit),
        "files": outcome.files,
        "bytes": outcome.bytes,
        "seconds": outcome.seconds,
        "peakRssBytes": observe_peak_rss(),
    }))
}

/// `pgherd verify`.
///
/// # Errors
/// What failed, for standard error: the first object or file that is damaged or missing.
pub fn verify(args: &VerifyArgs) -> CommandResult {
    pgherd_controllers::telemetry::logs::start_on_stderr();
    args.location.warn_of("verify", &[Unused::Recipients]);
    let location = args.location.read()?;
    if let Some(data) = &args.start {
        return trial::verify_by_start(args, &location, data);
    }
    let outcome = build_runtime()?.block_on(async {
        let cancel = CancellationToken::new();
        cancel_on_signal(&cancel);
        let store = ObjectStore::connect(&location.cluster.store).await?;
        let (location, _) = resolve(&store, &location).await?;
        let store = store.with_retry_budget(LONG_RETRY_BUDGET, &cancel);
        let (sender, _receiver) = watch::channel(RestoreProgress::default());
        Ok::<_, Box<dyn Error>>(
            verify_backup_with(&store, &location, observe_transfer_budget(None), sender, cancel).await?,
        )
    })?;
    print(&json!({
        "id": outcome.record.id,
        "files": outcome.files,
        "bytes": outcome.bytes,
        "seconds": outcome.seconds,
        "peakRssBytes": observe_peak_rss(),
    }))
}

/// `pgherd fetch-wal`: PostgreSQL's restore_command without an agent. Ends with 1 only when the store surely has no such file.
#[must_use]
pub fn fetch_wal(args: &FetchWalArgs) -> ExitCode {
    args.location.warn_of("fetch-wal", &[Unused::BackupId, Unused::Recipients]);
    let work = || -> Result<FetchOutcome, Box<dyn Error>> {
        let location = args.location.read()?;
        build_runtime()?.block_on(async {
            let store = ObjectStore::connect(&location.cluster.store).await?;
            let Some(timeline) = args.timeline.map(TimelineId) else {
                return Ok(fetch(&store, &location.cluster, &args.name, &args.path).await?);
            };
            let history = match args.until {
                Some(end) => end_history_at(timeline, end),
                None => read_history(&store, &location.cluster, timeline).await?,
            };
            let delivery = Delivery { name: &args.name, dest: &args.path, history: Some(&history) };
            let outcome = match planned_end::EndCheck::read(&location)? {
                Some(check) => check.deliver(&store, &location.cluster, delivery).await?,
                None => fetch_along(&store, &location.cluster, &history, &args.name, &args.path).await?,
            };
            if outcome == FetchOutcome::Absent && args.until.is_none() && !args.name.ends_with(".history") {
                recovery::validate_not_pruned(&store, &location).await?;
            }
            Ok(outcome)
        })
    };
    // A panic would end the process with 101.
    let outcome = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err("this is a bug of pgherd".into()));
    match outcome {
        Ok(FetchOutcome::Fetched) => ExitCode::SUCCESS,
        Ok(FetchOutcome::Absent) => ExitCode::from(ABSENT),
        Err(error) => {
            eprintln!("pgherd: {}", error_chain(&*error));
            ExitCode::from(UNKNOWN)
        }
    }
}

pub(crate) fn print(value: &serde_json::Value) -> CommandResult {
    use std::io::Write;
    writeln!(std::io::stdout().lock(), "{value}")?;
    Ok(ExitCode::SUCCESS)
}
