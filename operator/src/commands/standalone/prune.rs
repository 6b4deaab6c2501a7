//! `pgherd prune` with flags: says what is beyond the retention, and deletes it with `--apply`. A flag that may mean something else than
//! it would do is refused before anything is deleted.

use std::{error::Error, process::ExitCode};

use jiff::{SignedDuration, Timestamp};
use pgherd_backup::{
    catalog::resolve,
    prune::{PruneOptions, PrunePlan, apply_prune, measure_held_wal, measure_wal, plan_prune},
    store::{OLD_VERSIONS, ObjectStore},
};
use pgherd_core::backup::{
    record::{BackupLocation, ClusterLocation},
    retention::RetentionPolicy,
};
use serde_json::json;

use super::{Outcome, PruneArgs, Unused, print, two_histories};
use crate::commands::process::build_runtime;

/// `pgherd prune`.
///
/// # Errors
/// What failed, for standard error.
pub fn prune(args: &PruneArgs) -> Outcome {
    crate::telemetry::logs::start_on_stderr();
    let options = read_options(args)?;
    args.location.warn_of("prune", &[Unused::Recipients, Unused::Identity]);
    let newest = BackupLocation { backup_id: String::new(), ..args.location.read()? };
    build_runtime()?.block_on(async {
        let store = ObjectStore::connect(&newest.cluster.store).await?;
        let location = resolve(&store, &newest).await?.0.cluster;
        let verb = if args.apply { "deleting in" } else { "looking at" };
        eprintln!("pgherd: {verb} {} on {}", location.place(), location.store.endpoint);
        let plan = plan_prune(&store, &location, &options).await?;
        // With a mistyped id, the backup that was meant would be deleted.
        if let Some(id) = options.pinned.iter().find(|id| plan.backups.keep.iter().all(|kept| kept.id != **id)) {
            return Err(format!("--pin {id}: there is no such backup here; pgherd list-backups shows the ids").into());
        }
        two_histories::validate_plan(&store, &location, &plan).await?;
        print_plan(&store, &location, &plan).await?;
        if args.apply {
            let done = apply_prune(&store, &location, &options, &plan).await?;
            print(&json!({"deleted": done.backups, "spared": done.spared, "deletedWal": done.wal, "place": location.place()}))?;
            for id in &done.abandoned {
                eprintln!("pgherd: removed what the abandoned backup {id} had left");
            }
            if done.keeps_versions {
                eprintln!("pgherd: {OLD_VERSIONS}");
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn read_options(args: &PruneArgs) -> Result<PruneOptions, Box<dyn Error>> {
    if args.location.backup_id.as_ref().is_some_and(|id| !id.is_empty()) {
        return Err(
            "prune deletes by --keep-last and --keep-for-hours, not by --backup-id; to keep a backup, give --pin"
                .into(),
        );
    }
    if let Some(id) = args.pin.iter().find(|id| args.pin_own_wal.contains(id)) {
        return Err(format!("--pin and --pin-own-wal both name {id}: choose one").into());
    }
    let keep_for = args.keep_for_hours.map(|hours| SignedDuration::from_hours(i64::from(hours)));
    Ok(PruneOptions {
        policy: RetentionPolicy { keep_last: args.keep_last, keep_for },
        pinned: args.pin.iter().chain(&args.pin_own_wal).cloned().collect(),
        own_wal_only: args.pin_own_wal.iter().cloned().collect(),
        now: Timestamp::now(),
        ..PruneOptions::default()
    })
}

async fn print_plan(store: &ObjectStore, location: &ClusterLocation, plan: &PrunePlan) -> Outcome {
    for verdict in &plan.backups.keep {
        print(&json!({"keep": verdict.id, "why": verdict.why}))?;
    }
    for verdict in &plan.backups.delete {
        print(&json!({"delete": verdict.id, "why": verdict.why}))?;
    }
    let wal = measure_wal(store, location, plan).await?;
    let mut line = json!({"deleteWal": wal.files, "bytes": wal.bytes, "place": location.place()});
    if let Some(held) = measure_held_wal(store, location, plan).await? {
        line["heldWal"] = json!({"by": held.by, "files": held.wal.files, "bytes": held.wal.bytes});
    }
    print(&line)
}
