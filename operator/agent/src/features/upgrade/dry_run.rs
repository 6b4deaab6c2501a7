//! Loads the schemas into an empty server of the next version, while the cluster serves. pg_upgrade's own check does not do that.
//!
//! It uses the same programs and options as pg_upgrade, and only an error of the load itself refuses the upgrade. If anything else is in
//! its way, or if it would be in the way of a client, it is skipped. Clients change the schemas meanwhile, so the caller believes only an
//! error that comes twice.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
    process::Output,
    time::Duration,
};

use pgherd_backup::replication::settings::observe_superuser;
use pgherd_core::postgres::quote::render_conninfo;
use tokio::time::sleep;

use super::{
    UpgradeError,
    server::{PORT, PrivateServer},
    size::Size,
    spare::{Shortage, Spare},
};
use crate::{
    base::causes::describe_chain,
    postgres::{
        binaries::describe_errors,
        config::{observe_major, observe_segment_bytes},
        sql::{SUPERUSER, Session},
    },
    volume::{inherited::read_text, observe_room},
};

const TIMEOUT: Duration = Duration::from_secs(30);
/// A client waits for a lock of pg_dump for about this long at most.
const WATCH_EVERY: Duration = Duration::from_millis(50);
const APPLICATION: &str = "pgherd-rehearsal";
/// Nothing of this server is kept. Each line of its log begins with the SQLSTATE.
const SETTINGS: &str =
    "shared_buffers = 16MB\nfsync = off\nfull_page_writes = off\nlog_line_prefix = '%e '\nlog_checkpoints = off\n";
/// Errors of these classes are about the machine, and not about the schema.
const OF_MACHINE: [&str; 3] = ["53", "57", "58"];

const FREE_LOCKS: &str = "SELECT current_setting('max_locks_per_transaction')::int8 * current_setting('max_connections')::int8 - count(*) FROM pg_locks";
/// `pg_stat_activity` would collect the statements of all sessions each time.
const WAITING: &str = "SELECT FROM pg_stat_get_backend_idset() id, unnest(CASE WHEN pg_stat_get_backend_wait_event_type(id) = 'Lock' \
    THEN pg_blocking_pids(pg_stat_get_backend_pid(id)) END) blocker, pg_stat_get_activity(blocker) dump WHERE dump.application_name = $1";

/// Why a dry run has not passed.
pub(super) enum DryRunFailure {
    /// With the sentence for the user, and with PostgreSQL's own error.
    Refused {
        why: String,
        error: String,
    },
    Skipped(String),
    /// It has ended before the clients would have suffered.
    Yielded(Shortage),
}

impl<E: std::error::Error + 'static> From<E> for DryRunFailure {
    fn from(error: E) -> Self {
        Self::Skipped(describe_chain(&error))
    }
}

struct UpgradeDryRun<'a> {
    next: &'a PrivateServer<'a>,
    /// The folder and the port of the serving server's socket.
    live: (&'a Path, u16),
    watcher: Session,
}

/// `next` must be new and empty, and is stopped afterwards. `spare_memory` is None if the instance has no limit.
///
/// # Errors
/// If `next` can't be stopped.
pub(super) async fn perform_dry_run(
    data: &Path,
    next: &PrivateServer<'_>,
    spare_memory: Option<u64>,
) -> Result<Result<(), DryRunFailure>, UpgradeError> {
    let outcome = start_and_load(data, next, spare_memory).await;
    next.discard().await.map(|()| outcome)
}

/// The folder and the port of the serving server's socket. None if it does not run.
pub(super) fn find_live_socket(data: &Path) -> Option<(PathBuf, u16)> {
    let lock = read_text(&data.join("postmaster.pid"));
    let mut lines = lock.lines().skip(3);
    let port = lines.next()?.parse().ok()?;
    Some((lines.next()?.into(), port))
}

async fn start_and_load(data: &Path, next: &PrivateServer<'_>, spare_memory: Option<u64>) -> Result<(), DryRunFailure> {
    let (sockets, port) =
        find_live_socket(data).ok_or(DryRunFailure::Skipped("the primary was not running".to_owned()))?;
    let sockets = sockets.as_path();
    let connect = async |database: &str| Session::connect(sockets, port, database, TIMEOUT).await;
    let size = Size::observe(&connect).await?;
    let dry_run = UpgradeDryRun { next, live: (sockets, port), watcher: connect("postgres").await? };
    let wal_bytes = 4 * observe_segment_bytes(data).unwrap_or_default().max(16 << 20);
    let free_locks = dry_run
        .watcher
        .query(FREE_LOCKS, &[])
        .await?
        .iter()
        .map(|row| row.get::<_, i64>(0).max(0).unsigned_abs())
        .sum();
    let room = observe_room(data).map_or(0, |room| room.free);
    if let Some(why) = find_shortage(&size, free_locks, spare_memory, room.saturating_sub(4 * wal_bytes)) {
        return Err(DryRunFailure::Skipped(why.to_owned()));
    }
    let options = next.configure(&format!("{SETTINGS}min_wal_size = {wal_bytes}B\nmax_wal_size = {wal_bytes}B\n"))?;
    next.start(&format!("-b {options} {}", size.render_lock_option(observe_major(next.data)))).await?;
    let spare = Spare { folder: next.folder.to_owned(), next: next.data.to_owned(), memory: spare_memory, room };
    tokio::select! {
        loaded = dry_run.load_all(&size.databases) => loaded,
        shortage = spare.await_shortage() => Err(DryRunFailure::Yielded(shortage)),
    }
}

/// The dry run may take half of the free locks and of the free room. These estimates only save an attempt that is
/// hopeless, because a schema has many more kinds of objects than relations.
fn find_shortage(size: &Size, free_locks: u64, spare_memory: Option<u64>, room: u64) -> Option<&'static str> {
    if 2 * size.most_tables > free_locks {
        Some("it would have taken too many of the clients' locks (max_locks_per_transaction)")
    } else if spare_memory.is_some_and(|spare| spare < (96 << 20) + size.relations * (32 << 10)) {
        Some("the instance had too little free memory")
    } else if room < 2 * (size.databases.len() as u64 * (10 << 20) + size.relations * (32 << 10)) {
        Some("the volume had too little free room")
    } else {
        None
    }
}

impl UpgradeDryRun<'_> {
    async fn load_all(&self, databases: &[String]) -> Result<(), DryRunFailure> {
        // On the volume, because the other folders count as memory.
        let file = self.next.data.join("rehearsal.dump").display().to_string();
        self.dump("pg_dumpall", "postgres", &["--globals-only", "--file", &file]).await?;
        self.load("psql", "template1", &["-Xq", "--set=ON_ERROR_STOP=on", "--file", &file], "the roles").await?;
        for database in databases {
            self.dump("pg_dump", database, &["--schema-only", "--format=custom", "--file", &file]).await?;
            let mut arguments = vec!["--create", "--exit-on-error", "--verbose", "--no-tablespaces"];
            arguments.extend(matches!(database.as_str(), "postgres" | "template1").then_some("--clean"));
            arguments.push(&file);
            let other = if database == "template1" { "postgres" } else { "template1" };
            self.load("pg_restore", other, &arguments, &format!("the database {database}")).await?;
        }
        Ok(())
    }

    async fn dump(&self, program: &str, database: &str, more: &[&str]) -> Result<(), DryRunFailure> {
        let usual = [
            "--binary-upgrade",
            "--quote-all-identifiers",
            "--no-tablespaces",
            "--no-sync",
            "--lock-wait-timeout=5000",
        ];
        let arguments = [&usual, more].concat();
        let await_waiting_client = async {
            while self.watcher.query(WAITING, &[&APPLICATION]).await?.is_empty() {
                sleep(WATCH_EVERY).await;
            }
            Err(DryRunFailure::Skipped("a client waited for one of its locks".to_owned()))
        };
        let output = tokio::select! {
            output = self.run(program, self.live, database, &arguments) => output?,
            skipped = await_waiting_client => return skipped,
        };
        if output.status.success() {
            Ok(())
        } else {
            Err(DryRunFailure::Skipped(format!("{program} failed: {}", describe_errors(&output))))
        }
    }

    async fn load(&self, program: &str, database: &str, arguments: &[&str], what: &str) -> Result<(), DryRunFailure> {
        let output = self.run(program, (self.next.folder, PORT), database, arguments).await?;
        if output.status.success() {
            return Ok(());
        }
        let (why, log) = (format!("{what} can't be loaded: {}", describe_errors(&output)), read_text(&self.next.log()));
        let error = log.lines().rfind(|line| line.get(5..).is_some_and(|rest| rest.starts_with(" ERROR:")));
        let is_of_schema =
            |line: &&str| !OF_MACHINE.iter().any(|class| line.starts_with(class)) && !lacks_live_role(line);
        Err(match error.filter(is_of_schema) {
            Some(error) => DryRunFailure::Refused { why, error: error.to_owned() },
            None => DryRunFailure::Skipped(why),
        })
    }

    /// Dropping the future kills the program, and the server then ends its query too.
    async fn run(
        &self,
        program: &str,
        (sockets, port): (&Path, u16),
        database: &str,
        more: &[&str],
    ) -> Result<Output, DryRunFailure> {
        let login = observe_superuser(sockets, port);
        let connection = render_conninfo(&[
            ("host", &sockets.display().to_string()),
            ("port", &port.to_string()),
            ("user", SUPERUSER),
            ("dbname", database),
            ("application_name", APPLICATION),
            ("options", &login.render_options(&[("client_connection_check_interval", "50ms")])),
        ]);
        let first = ["--dbname", &connection];
        let arguments: Vec<&OsStr> = first.iter().chain(more).map(OsStr::new).collect();
        Ok(self.next.binaries.output_in(self.next.data, program, &arguments, &[]).await?)
    }
}

/// The roles are dumped before the databases, so a role that was created in between is missing. A role that is really gone has no name
/// any more, and pg_dump prints its number.
fn lacks_live_role(error: &str) -> bool {
    let role = error.strip_prefix("42704 ERROR:  role \"").and_then(|rest| rest.strip_suffix("\" does not exist"));
    role.is_some_and(|name| name.parse::<u32>().is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ordinary_schema_gets_a_dry_run_unless_locks_memory_or_room_are_short() {
        let mut size = Size::default();
        (size.most_tables, size.relations) = (500, 2000);
        assert_eq!(find_shortage(&size, 6400, Some(256 << 20), 512 << 20), None);
        for (locks, memory, room, word) in
            [(900, None, 1 << 30, "locks"), (6400, Some(64 << 20), 1 << 30, "memory"), (6400, None, 0, "room")]
        {
            assert!(find_shortage(&size, locks, memory, room).unwrap().contains(word));
        }
    }
}
