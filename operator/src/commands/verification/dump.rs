//! A scheduled dump: pg_dump reads the server of a test restore, so no instance is loaded, and all databases show the same moment.

use std::process::Stdio;

use jiff::Timestamp;
use pgherd_agent::postgres::{
    binaries::ProgramError,
    reindex::{Socket, mark::unmark_for_dump},
    sql::SUPERUSER,
};
use pgherd_backup::{
    dumps::{DumpWriter, prune_dumps},
    replication::settings::observe_superuser,
    store::ObjectStore,
};
use pgherd_controllers::{
    job_api::verification::{
        config::DumpRequest,
        outcome::{DumpSummary, ERROR_CHARS, FailedDatabases},
    },
    telemetry::error_chain,
};
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

use super::{
    Trial, VerifyError,
    databases::{Database, make_room_for_locks, may_have_tables, observe_databases},
    restore_and_start,
    server::{ScratchServer, first_words},
};

/// Every cluster makes these schemas in its database `postgres`. In a dump they would collide with the target's, and their functions load
/// only for a superuser.
const WITHOUT_OWN_SCHEMAS: [&str; 2] = ["--exclude-schema=pgherd_pooler", "--exclude-schema=pgherd_warming"];

/// What one run of a program dumps.
#[derive(Clone, Copy)]
enum Content<'a> {
    /// With the encoding of the database in which they are read.
    Roles(&'a str),
    Database(&'a Database),
}

/// Restores the backup, dumps it, and then deletes the schedule's old dumps. A database that fails is left out, unless all of them fail.
///
/// # Errors
/// [`VerifyError`]. No new dump is listed then, and no complete one was deleted.
pub async fn dump_by_restore(
    store: &ObjectStore,
    trial: &Trial,
    request: &DumpRequest,
    cancel: CancellationToken,
) -> Result<DumpSummary, VerifyError> {
    let location = &trial.location.cluster;
    // First, so that runs that keep failing don't fill the store.
    if let Err(error) = prune_dumps(store, location, &request.schedule, None).await {
        tracing::warn!(error = error_chain(&error), "failed to remove the remains of earlier dumps");
    }
    let (_, (record, failure)) = restore_and_start(store, trial, Vec::new(), cancel, async |server, backup, _| {
        let mut writer = DumpWriter::new(store, location, &request.schedule, backup, Timestamp::now())?;
        let failure = dump_files(trial, server, request, &mut writer).await?;
        Ok((writer.commit().await?, failure))
    })
    .await?;
    let keep = request.keep_last.map(|count| (&record, count as usize));
    let pruned = prune_dumps(store, location, &request.schedule, keep).await;
    Ok(DumpSummary {
        databases: record.files.iter().filter(|file| file.database.is_some()).count() as u64,
        bytes: record.files.iter().map(|file| file.bytes).sum(),
        deleted: pruned.as_ref().map_or(0, |ids| ids.len() as u64),
        retention_error: pruned.err().map(|error| error_chain(&error).chars().take(ERROR_CHARS).collect()),
        failed: failure.map(|error| FailedDatabases::new(&record.failed_databases, &error_chain(&error))),
        id: record.id,
    })
}

/// Returns the error of the first database that has failed, if others have succeeded.
async fn dump_files(
    trial: &Trial,
    server: &mut ScratchServer,
    request: &DumpRequest,
    writer: &mut DumpWriter,
) -> Result<Option<VerifyError>, VerifyError> {
    let found = observe_databases(server).await?;
    let maintenance = found.iter().find(|database| database.is_maintenance);
    dump_file(trial, server, Content::Roles(maintenance.map_or("UTF8", |database| &database.encoding)), writer).await?;
    let names: Vec<&String> = match &request.databases {
        Some(named) => named.iter().collect(),
        None => found.iter().filter(|database| !database.is_template).map(|database| &database.name).collect(),
    };
    let (mut first_failure, mut has_database) = (None, false);
    for name in names {
        let dumped = match found.iter().find(|database| database.name == *name) {
            Some(database) => dump_database(trial, server, database, writer).await,
            None => Err(VerifyError::NoDatabase(name.clone())),
        };
        match dumped {
            // An empty database `postgres` is nearly always dumped, which must not keep the real one from being tried again.
            Ok(()) => has_database = has_database || name != "postgres" || may_have_tables(server, name).await,
            // A store that fails would fail for the other databases too.
            Err(error @ VerifyError::Dump(_)) => return Err(error),
            Err(error) => {
                tracing::error!(database = name, error = error_chain(&error), "failed to dump a database");
                writer.discard(name).await?;
                first_failure.get_or_insert(error);
            }
        }
    }
    match first_failure {
        Some(error) if !has_database => Err(error),
        failure => Ok(failure),
    }
}

async fn dump_database(
    trial: &Trial,
    server: &mut ScratchServer,
    database: &Database,
    writer: &mut DumpWriter,
) -> Result<(), VerifyError> {
    make_room_for_locks(server, database).await?;
    let (folder, port) = server.endpoint();
    unmark_for_dump(Socket { folder, port }, &database.name).await?;
    let dumped = dump_file(trial, server, Content::Database(database), writer).await;
    // The database may have crashed the server, which would refuse the next pg_dump while it recovers.
    if matches!(dumped, Err(VerifyError::DumpProgram { .. }))
        && let Err(error) = server.restart("").await
    {
        tracing::error!(error = error_chain(&error), "failed to restart PostgreSQL");
    }
    dumped
}

/// The passwords of the roles are left out, because loading them would replace the target's.
async fn dump_file(
    trial: &Trial,
    server: &ScratchServer,
    content: Content<'_>,
    writer: &mut DumpWriter,
) -> Result<(), VerifyError> {
    let (program, flags, database, encoding): (_, &[&str], _, _) = match content {
        Content::Database(database) => ("pg_dump", &["--format=custom"], Some(database), database.encoding.as_str()),
        Content::Roles(encoding) => ("pg_dumpall", &["--roles-only", "--no-role-passwords"], None, encoding),
    };
    let (sockets, port) = server.endpoint();
    let mut command = Command::new(trial.binaries.program(program));
    command
        .args(flags)
        .args(["--no-password", "--username", SUPERUSER, "--port", &port.to_string(), "--host"])
        .arg(sockets);
    if database.is_some_and(|database| database.name == "postgres") {
        command.args(WITHOUT_OWN_SCHEMAS);
    }
    // As an argument, a name with `=` would be read as a connection string.
    command.env_remove("PGDATABASE").envs(database.map(|database| ("PGDATABASE", database.name_for_libpq())));
    // In the database's own encoding nothing is converted, so no byte can be refused.
    command
        .env("PGOPTIONS", observe_superuser(sockets, port).render_options(&[]))
        .env("PGCLIENTENCODING", encoding)
        .env("LC_ALL", "C");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let failed = |source| VerifyError::from(ProgramError::Spawn { program: program.to_owned(), source });
    let mut child = command.spawn().map_err(failed)?;
    let file = child.stdout.take().ok_or_else(|| failed(std::io::ErrorKind::BrokenPipe.into()))?;
    let database = database.map(|database| database.name.as_str());
    let upload = async { writer.add(database, file).await.map_err(VerifyError::from) };
    let ((), output) = tokio::try_join!(upload, async { child.wait_with_output().await.map_err(failed) })?;
    if output.status.success() {
        return Ok(());
    }
    let program = database.map_or_else(|| program.to_owned(), |name| format!("{program} of the database \"{name}\""));
    let status = output.status;
    Err(VerifyError::DumpProgram { program, words: format!("{} ({status})", first_words(output)) })
}
