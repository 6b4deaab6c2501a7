//! The server's stderr. It is parsed once into records, which are passed on, and read for the few messages that the status needs.

pub mod clues;
mod json;
mod parser;
mod pipe;
mod plain_clients;
mod record;
pub mod recovery;
mod repeats;
#[cfg(test)]
mod tests;
pub mod workers;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use pgherd_core::agent_api::{InstanceConfig, PlainRefusals};
use tokio::sync::watch;

pub use self::pipe::follow;
pub(super) use self::record::JSON_PREFIX;
use self::{
    clues::Clues,
    plain_clients::PlainClients,
    record::{Label, Record},
    recovery::RecoveryLog,
    workers::{WorkerFailure, WorkerLog},
};
use crate::base::clock::Boottime;

/// What PostgreSQL says (`syncrep.c`) when a commit returns although its wait for replicas was cut short. The commit is
/// then visible, and may not be anywhere else.
const CANCELLED: [&str; 2] = [
    "canceling wait for synchronous replication due to user request",
    "canceling the wait for synchronous replication and terminating connection due to administrator command",
];

/// What `xlogrecovery.c` says when a start can't read its checkpoint.
const NO_CHECKPOINT: &str = "could not locate a valid checkpoint record";
/// It says this at the end of every recovery that has replayed a commit.
const LAST_TRANSACTION: &str = "last completed transaction was at log time ";
const NO_SPACE: &str = ": No space left on device";

/// What was seen in the log since the server's start.
#[derive(Debug, Default)]
pub struct LogWatch {
    cancelled_waits: AtomicU64,
    failed_allocations: AtomicU64,
    disk_full: AtomicBool,
    recovery_failed: AtomicBool,
    lacks_checkpoint: AtomicBool,
    recovery: Mutex<RecoveryLog>,
    last_transaction: Mutex<Option<String>>,
    last_fatal: Mutex<Option<String>>,
    first_panic: Mutex<Option<String>>,
    plain_clients: Mutex<PlainClients>,
    workers: Mutex<WorkerLog>,
    /// Says in which format the log is passed on.
    pub(super) config: OnceLock<watch::Receiver<Arc<InstanceConfig>>>,
    pub clues: Clues,
}

impl LogWatch {
    /// Forgets everything: another server starts.
    pub fn reset(&self) {
        self.cancelled_waits.store(0, Ordering::SeqCst);
        self.disk_full.store(false, Ordering::SeqCst);
        self.recovery_failed.store(false, Ordering::SeqCst);
        *lock(&self.recovery) = RecoveryLog::default();
        *lock(&self.last_transaction) = None;
        *lock(&self.last_fatal) = None;
        *lock(&self.first_panic) = None;
        self.lacks_checkpoint.store(false, Ordering::SeqCst);
    }

    /// Commits whose synchronous wait was cancelled.
    #[must_use]
    pub fn cancelled_waits(&self) -> u64 {
        self.cancelled_waits.load(Ordering::SeqCst)
    }

    /// How many queries have failed with "out of memory". A start of the server does not reset this number.
    #[must_use]
    pub fn failed_allocations(&self) -> u64 {
        self.failed_allocations.load(Ordering::SeqCst)
    }

    /// The server said that no space is left.
    #[must_use]
    pub fn disk_full(&self) -> bool {
        self.disk_full.load(Ordering::SeqCst)
    }

    /// A standby's startup process ended by an error or a crash of its own, after the configuration was found to be good.
    #[must_use]
    pub fn recovery_failed(&self) -> bool {
        self.recovery_failed.load(Ordering::SeqCst)
    }

    /// How far a standby's recovery has come.
    #[must_use]
    pub fn recovery(&self) -> RecoveryLog {
        *lock(&self.recovery)
    }

    /// The commit time of the last transaction that a recovery replayed, in PostgreSQL's words; none if it replayed none.
    #[must_use]
    pub fn last_transaction(&self) -> Option<String> {
        lock(&self.last_transaction).clone()
    }

    /// What the server, or one of its processes, ended with.
    #[must_use]
    pub fn last_fatal(&self) -> Option<String> {
        // The other processes end with errors of their own after a PANIC.
        lock(&self.first_panic).clone().or_else(|| lock(&self.last_fatal).clone())
    }

    /// The folder that the replay of a `CREATE TABLESPACE` has not found, in the words of `tablespace.c`.
    #[must_use]
    pub fn missing_tablespace(&self) -> Option<PathBuf> {
        Some(self.last_fatal()?.strip_prefix("directory \"")?.strip_suffix("\" does not exist")?.into())
    }

    /// The server could not start, because the WAL with its last checkpoint is missing or damaged.
    #[must_use]
    pub fn lacks_checkpoint(&self) -> bool {
        self.lacks_checkpoint.load(Ordering::SeqCst)
    }

    /// Clients that were refused for coming without TLS.
    #[must_use]
    pub fn plain_refusals(&self) -> PlainRefusals {
        lock(&self.plain_clients).refusals.clone()
    }

    /// Why the workers of a migration have last ended, by the table that they copied.
    #[must_use]
    pub fn worker_failures(&self) -> BTreeMap<Option<String>, WorkerFailure> {
        lock(&self.workers).failures.clone()
    }

    fn note(&self, record: &Record) {
        if record.is_logged_statement() {
            return;
        }
        self.clues.note(record);
        lock(&self.recovery).note(record);
        lock(&self.workers).note(record);
        if is_disk_full(record) {
            self.disk_full.store(true, Ordering::SeqCst);
        }
        if record.own_message(Label::Warning).is_some_and(|message| CANCELLED.contains(&&*message)) {
            self.cancelled_waits.fetch_add(1, Ordering::SeqCst);
        }
        if record.own_message(Label::Error).is_some_and(|message| message == "out of memory") {
            self.failed_allocations.fetch_add(1, Ordering::SeqCst);
        }
        if let Some(message) = record.own_message(Label::Fatal) {
            lock(&self.plain_clients).note(&message, Boottime::now());
        }
        if let Some(message) = record.server_message(Label::Log) {
            if is_failed_recovery(&message) {
                self.recovery_failed.store(true, Ordering::SeqCst);
            }
            if let Some(time) = message.strip_prefix(LAST_TRANSACTION) {
                *lock(&self.last_transaction) = Some(time.to_owned());
            }
        }
        self.note_end(record);
    }

    /// Notes why the server ends. The end of a client's session is no such reason.
    fn note_end(&self, record: &Record) {
        let (panic, fatal) = (record.own_message(Label::Panic), record.server_message(Label::Fatal));
        if panic.as_ref().or(fatal.as_ref()).is_some_and(|message| message.starts_with(NO_CHECKPOINT)) {
            self.lacks_checkpoint.store(true, Ordering::SeqCst);
        }
        if let Some(message) = panic {
            lock(&self.first_panic).get_or_insert_with(|| find_first_line(&message));
        }
        // A user's own prefix may not show that "the database system is in recovery mode" turns a client away.
        if let Some(message) = fatal.filter(|message| !message.starts_with("the database system is ")) {
            *lock(&self.last_fatal) = Some(find_first_line(&message));
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn find_first_line(message: &str) -> String {
    message.lines().next().unwrap_or_default().to_owned()
}

/// PostgreSQL ends such a message with the system's error. Shared memory and semaphores have the same error, but are not on the volume.
fn is_disk_full(record: &Record) -> bool {
    let is_of_volume = |message: &str| {
        message.starts_with("could not ")
            && message.ends_with(NO_SPACE)
            && !["shared memory", "semaphore"].iter().any(|words| message.contains(words))
    };
    let message = record.first.label().and_then(|severity| record.own_message(severity));
    message.is_some_and(|message| is_of_volume(&message))
        || record.foreign_line().is_some_and(|it| it.contains(NO_SPACE))
}

/// The postmaster's words (`LogChildExit`) for a startup process that failed. By signal 9 somebody killed it, for its memory most likely.
fn is_failed_recovery(message: &str) -> bool {
    let Some(end) = message.strip_prefix("startup process (PID ") else { return false };
    let killed = end.contains("was terminated by signal 9");
    (end.contains(" exited with exit code ") || end.contains(" was terminated by signal ")) && !killed
}
