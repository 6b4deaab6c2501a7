//! `pgherd prune` with flags: says what is beyond the retention, and deletes it with `--apply`. A flag that may mean something else than
//! it would do is refused before anything is deleted.

use std::{collections::BTreeSet, error::Error, process::ExitCode};

use jiff::{SignedDuration, Timestamp};
use pgherd_backup::{
    catalog::{list_backups, resolve},
    prune::{
        PruneOptions, PrunePlan, apply_prune, find_makers, measure_held_wal, measure_wal, plan_prune, read_noted_makers,
    },
    store::ObjectStore,
};
use pgherd_core::backup::{
    fault::OLD_VERSIONS,
    maker::Makers,
    record::{BackupLocation, ClusterLocation},
    retention::RetentionPolicy,
};
use serde_json::json;

use super::{CommandResult, PruneArgs, Unused, print, two_histories};
use crate::commands::process::build_runtime;

/// `pgherd prune`.
///
/// # Errors
/// What failed, for standard error.
pub fn prune(args: &PruneArgs) -> CommandResult {
    pgherd_controllers::telemetry::logs::start_on_stderr();
    let mut options = read_options(args)?;
    args.location.warn_of("prune", &[Unused::Recipients, Unused::Identity]);
    let newest = BackupLocation { backup_id: String::new(), ..args.location.read()? };
    build_runtime()?.block_on(async {
        let store = ObjectStore::connect(&newest.cluster.store).await?;
        let location = resolve(&store, &newest).await?.0.cluster;
        let verb = if args.apply { "deleting in" } else { "looking at" };
        eprintln!("pgherd: {verb} {} on {}", location.place(), location.store.endpoint);
        let makers = find_makers(&list_backups(&store, &location).await?, &read_noted_makers(&store, &location).await?);
        options.deletable = args.schedule.as_deref().map(|name| list_of_schedule(name, &makers)).transpose()?;
        let plan = plan_prune(&store, &location, &options).await?;
        validate_ids(&options, &makers, &plan)?;
        two_histories::validate_plan(&store, &location, &plan).await?;
        print_plan(&store, &location, &plan, &makers).await?;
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
            "prune deletes by --keep-last, --keep-for-hours or --delete, not by --backup-id; to keep a backup, give --pin"
                .into(),
        );
    }
    if let Some(id) = args.pin.iter().find(|id| args.pin_own_wal.contains(id)) {
        return Err(format!("--pin and --pin-own-wal both name {id}: choose one").into());
    }
    if let Some(id) = args.delete.iter().find(|id| args.pin.contains(id) || args.pin_own_wal.contains(id)) {
        return Err(format!("{id} is both pinned and named by --delete: choose one").into());
    }
    if args.schedule.is_some() && args.keep_last.is_none() && args.keep_for_hours.is_none() {
        return Err("--schedule needs --keep-last or --keep-for-hours".into());
    }
    let keep_for = args.keep_for_hours.map(|hours| SignedDuration::from_hours(i64::from(hours)));
    Ok(PruneOptions {
        policy: RetentionPolicy { keep_last: args.keep_last, keep_for },
        pinned: args.pin.iter().chain(&args.pin_own_wal).cloned().collect(),
        own_wal_only: args.pin_own_wal.iter().cloned().collect(),
        doomed: args.delete.iter().cloned().collect(),
        now: Timestamp::now(),
        ..PruneOptions::default()
    })
}

/// The ids of a schedule's backups. There is at least one.
fn list_of_schedule(name: &str, makers: &Makers) -> Result<BTreeSet<String>, String> {
    let ids: BTreeSet<String> =
        makers.iter().filter(|(_, maker)| maker.schedule() == Some(name)).map(|(id, _)| id.clone()).collect();
    if ids.is_empty() {
        return Err(format!(
            "--schedule {name}: no backup here is of that schedule; without this flag, prune shows who made each"
        ));
    }
    Ok(ids)
}

/// Refuses a flag that names no backup, and the deletion of a backup that has to stay.
fn validate_ids(options: &PruneOptions, makers: &Makers, plan: &PrunePlan) -> Result<(), String> {
    // With a mistyped pin, the backup that was meant would be deleted.
    for (flag, ids) in [("--pin", &options.pinned), ("--delete", &options.doomed)] {
        if let Some(id) = ids.iter().find(|id| !makers.contains_key(*id)) {
            return Err(format!("{flag} {id}: there is no such backup here; pgherd list-backups shows the ids"));
        }
    }
    match plan.backups.keep.iter().find(|kept| options.doomed.contains(&kept.id)) {
        Some(kept) => Err(format!("--delete {}: nothing is deleted, because {}", kept.id, kept.why)),
        None => Ok(()),
    }
}

async fn print_plan(
    store: &ObjectStore,
    location: &ClusterLocation,
    plan: &PrunePlan,
    makers: &Makers,
) -> CommandResult {
    for verdict in &plan.backups.keep {
        print(&json!({"keep": verdict.id, "madeBy": makers.get(&verdict.id), "why": verdict.why}))?;
    }
    for verdict in &plan.backups.delete {
        print(&json!({"delete": verdict.id, "madeBy": makers.get(&verdict.id), "why": verdict.why}))?;
    }
    let wal = measure_wal(store, location, plan).await?;
    let mut line = json!({"deleteWal": wal.files, "bytes": wal.bytes, "place": location.place()});
    if let Some(held) = measure_held_wal(store, location, plan).await? {
        line["heldWal"] = json!({"by": held.by, "files": held.wal.files, "bytes": held.wal.bytes});
    }
    print(&line)
}
