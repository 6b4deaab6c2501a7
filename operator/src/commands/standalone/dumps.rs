//! `pgherd list-dumps` and `pgherd fetch-dump`. `kubectl pgherd dumps` runs them in an instance, so the names in their output never change.

use std::{os::fd::AsFd, process::ExitCode};

use pgherd_backup::{dumps, store::ObjectStore};
use pgherd_controllers::telemetry::error_chain;

use super::{CommandResult, FetchDumpArgs, StoreArgs, Unused, print};
use crate::commands::process::build_runtime;

/// Prints the record of each complete dump, and warns of those that can't be read.
///
/// # Errors
/// What failed, for standard error.
pub fn list_dumps(args: &StoreArgs) -> CommandResult {
    args.location.warn_of("list-dumps", &[Unused::BackupId, Unused::Recipients]);
    let location = args.read_location()?;
    args.lower_priority()?;
    build_runtime()?.block_on(async {
        let found = dumps::list_dumps(&ObjectStore::connect(&location.store).await?, &location).await?;
        for error in &found.unreadable {
            eprintln!("pgherd: warning: {}", error_chain(error));
        }
        for record in &found.records {
            print(&serde_json::to_value(record)?)?;
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Only the exit code says whether the output is complete and has its checksum.
///
/// # Errors
/// What failed, for standard error.
pub fn fetch_dump(args: &FetchDumpArgs) -> CommandResult {
    args.store.location.warn_of("fetch-dump", &[Unused::BackupId, Unused::Recipients]);
    let (location, id) = (args.store.read_location()?, &args.id);
    args.store.lower_priority()?;
    build_runtime()?.block_on(async {
        let store = ObjectStore::connect(&location.store).await?;
        let records = dumps::list_dumps(&store, &location).await?.records;
        let record = records.iter().find(|record| record.id == *id);
        let record =
            record.ok_or_else(|| format!("--id: there is no complete dump {id}; pgherd list-dumps names them"))?;
        if args.database.as_ref().is_some_and(|name| record.failed_databases.contains(name)) {
            let problem =
                format!("--database: it has failed in the dump {id}; pgherd list-dumps names the other dumps");
            return Err(problem.into());
        }
        let file = record.files.iter().find(|file| file.database == args.database);
        let file = file
            .ok_or_else(|| format!("--database: the dump {id} has no such database; pgherd list-dumps names them"))?;
        let mut output = tokio::fs::File::from_std(std::io::stdout().as_fd().try_clone_to_owned()?.into());
        dumps::read_file(&store, &location, (record, file), &mut output).await?;
        Ok(ExitCode::SUCCESS)
    })
}
