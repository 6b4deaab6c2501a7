//! A scheduled dump: pg_dump reads the server of a test restore, so no instance is loaded, and all databases show the same moment.

use std::process::Stdio;

use jiff::Timestamp;
use pgherd_agent::postgres::{binaries::ProgramError, sql::SUPERUSER};
use pgherd_backup::{
    dumps::{DumpWriter, prune_dumps},
    replication::settings::{render_options, settings_of_superuser},
    store::ObjectStore,
};
use pgherd_controllers::{
    job_api::verification::{
        config::DumpOrder,
        outcome::{DumpSummary, ERROR_CHARS},
    },
    telemetry::error_chain,
};
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

use super::{
    Trial, VerifyError, restore_and_start,
    server::{ScratchServer, first_words},
};

/// A connection limit of -2 marks a database whose drop was interrupted.
const DATABASES: &str =
    "SELECT datname::text, datistemplate FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1";

/// Restores the backup, dumps it, and then deletes the schedule's old dumps.
///
/// # Errors
/// [`VerifyError`]. No new dump is listed then, and no complete one was deleted.
pub async fn dump_by_restore(
    store: &ObjectStore,
    trial: &Trial,
    order: &DumpOrder,
    cancel: CancellationToken,
) -> Result<DumpSummary, VerifyError> {
    let location = &trial.location.cluster;
    // First, so that runs that keep failing don't fill the store.
    if let Err(error) = prune_dumps(store, location, &order.schedule, None).await {
        tracing::warn!(error = error_chain(&error), "failed to remove the remains of earlier dumps");
    }
    let (_, record) = restore_and_start(store, trial, cancel, async |server, backup, _| {
        let databases = choose_databases(server, order).await?;
        let mut writer = DumpWriter::new(store, location, &order.schedule, backup, Timestamp::now())?;
        for database in [None].into_iter().chain(databases.iter().map(|name| Some(name.as_str()))) {
            dump_file(trial, server, database, &mut writer).await?;
        }
        Ok(writer.commit().await?)
    })
    .await?;
    let keep = order.keep_last.map(|count| (&record, count as usize));
    let pruned = prune_dumps(store, location, &order.schedule, keep).await;
    Ok(DumpSummary {
        databases: record.files.iter().filter(|file| file.database.is_some()).count() as u64,
        bytes: record.files.iter().map(|file| file.bytes).sum(),
        deleted: pruned.as_ref().map_or(0, |ids| ids.len() as u64),
        retention_error: pruned.err().map(|error| error_chain(&error).chars().take(ERROR_CHARS).collect()),
        id: record.id,
    })
}

async fn choose_databases(server: &ScratchServer, order: &DumpOrder) -> Result<Vec<String>, VerifyError> {
    let rows = server.session().await?.query(DATABASES, &[]).await?;
    let Some(named) = &order.databases else {
        return Ok(rows.iter().filter(|row| !row.get::<_, bool>(1)).map(|row| row.get(0)).collect());
    };
    match named.iter().find(|name| rows.iter().all(|row| row.get::<_, &str>(0) != *name)) {
        Some(missing) => Err(VerifyError::NoDatabase(missing.clone())),
        None => Ok(named.clone()),
    }
}

/// Dumps a database, or without one the roles. Their passwords are left out, because loading them would replace the target's.
async fn dump_file(
    trial: &Trial,
    server: &ScratchServer,
    database: Option<&str>,
    writer: &mut DumpWriter,
) -> Result<(), VerifyError> {
    let (program, flags): (_, &[&str]) = match database {
        Some(_) => ("pg_dump", &["--format=custom"]),
        None => ("pg_dumpall", &["--roles-only", "--no-role-passwords"]),
    };
    let (sockets, port) = server.endpoint();
    let mut command = Command::new(trial.binaries.program(program));
    command
        .args(flags)
        .args(["--no-password", "--username", SUPERUSER, "--port", &port.to_string(), "--host"])
        .arg(sockets);
    // As an argument, a name with `=` would be read as a connection string.
    command.env_remove("PGDATABASE").envs(database.map(|name| ("PGDATABASE", name)));
    command.env("PGOPTIONS", render_options(&settings_of_superuser(sockets, port))).env("LC_ALL", "C");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let failed = |source| VerifyError::from(ProgramError::Spawn { program: program.to_owned(), source });
    let mut child = command.spawn().map_err(failed)?;
    let file = child.stdout.take().ok_or_else(|| failed(std::io::ErrorKind::BrokenPipe.into()))?;
    let upload = async { writer.add(database, file).await.map_err(VerifyError::from) };
    let ((), output) = tokio::try_join!(upload, async { child.wait_with_output().await.map_err(failed) })?;
    if output.status.success() {
        return Ok(());
    }
    let program = database.map_or_else(|| program.to_owned(), |name| format!("{program} of the database \"{name}\""));
    let status = output.status;
    Err(VerifyError::DumpProgram { program, words: format!("{} ({status})", first_words(output)) })
}
