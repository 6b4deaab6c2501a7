//! Records of PostgreSQL's log that give [`crate::observe::health`] or a pooler a reason to look. Most of them only start a check.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use pgherd_core::agent_api::{METRICS_ROLE, POOLER_ROLE, REPLICATION_ROLE};
use tokio::sync::Notify;

use super::record::{Label, Record};
use crate::{base::clock::Boottime, postgres::pooler_reset::is_closing_reset};

/// After one of its processes was killed, the server ends within this time.
const ENDS_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Clues {
    /// A page may have failed its checksum.
    pub damaged_page: Notify,
    /// An error may concern one of pgherd's own roles, or its own database.
    pub own_role_error: Notify,
    /// A client has asked for a database that does not exist.
    pub missing_database: Notify,
    /// The poolers' reset has closed a connection.
    pub closing_reset: Notify,
    /// Transaction IDs may be running out.
    pub wraparound: Notify,
    /// The process that the log last called killed, and when.
    killed: Mutex<Option<(String, Boottime)>>,
    /// The server ended because of that.
    ended_by_kill: Notify,
    /// When a prepared statement last failed because its result had changed.
    stale_plan_at: Mutex<Option<Boottime>>,
}

impl Clues {
    pub(super) fn note(&self, record: &Record) {
        let Some(severity) = record.first.label() else { return };
        let Some(message) = record.own_message(severity) else { return };
        let has = |words: &[&str]| words.iter().any(|words| message.contains(words));
        if has(&["page verification failed", "invalid page in block", "checksum verification fail"]) {
            self.damaged_page.notify_one();
        }
        if has(&["to avoid wraparound data loss", "must be vacuumed within"]) {
            self.wraparound.notify_one();
        }
        match severity {
            Label::Error | Label::Fatal => self.note_error(record, &message),
            Label::Log => {
                if let Some(process) = record.server_message(severity).as_deref().and_then(find_killed_process) {
                    *self.killed() = Some((process.to_owned(), Boottime::now()));
                }
            }
            _ => {}
        }
    }

    fn note_error(&self, record: &Record, message: &str) {
        let statement = record.text(Label::Statement).unwrap_or_default();
        let prefix = String::from_utf8_lossy(record.first.prefix());
        // The user of `log_line_prefix` may be missing, but the statement of a failed lookup names the poolers' schema.
        let texts = [&*prefix, message, &statement];
        let clues = [POOLER_ROLE, REPLICATION_ROLE, METRICS_ROLE, "database \"postgres\" does not exist"];
        if texts.iter().any(|text| clues.iter().any(|clue| text.contains(clue))) {
            self.own_role_error.notify_one();
        }
        if message.starts_with("database \"") && message.contains("does not exist") {
            self.missing_database.notify_one();
        }
        if message.starts_with("terminating connection") && is_closing_reset(&statement) {
            self.closing_reset.notify_one();
        }
        if message.starts_with("cached plan must not change result type") {
            *self.stale_plan_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Boottime::now());
        }
    }

    /// The last process of the server has closed the log.
    pub(super) fn note_end(&self) {
        if self.killed().as_ref().is_some_and(|(_, at)| Boottime::now().since(*at) < ENDS_WITHIN) {
            self.ended_by_kill.notify_one();
        }
    }

    /// Waits until the server ends because a process was killed, and returns PostgreSQL's name for it, such as `server process (PID 71)`.
    pub async fn await_kill(&self) -> String {
        loop {
            self.ended_by_kill.notified().await;
            if let Some((process, _)) = self.killed().take() {
                return process;
            }
        }
    }

    /// None if no prepared statement has failed because its result had changed.
    pub fn age_of_stale_plan(&self) -> Option<Duration> {
        self.stale_plan_at.lock().unwrap_or_else(PoisonError::into_inner).map(|at| Boottime::now().since(at))
    }

    fn killed(&self) -> MutexGuard<'_, Option<(String, Boottime)>> {
        self.killed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The postmaster's words (`LogChildExit`). The detail has the process's query, which may contain secrets and is not kept.
fn find_killed_process(message: &str) -> Option<&str> {
    Some(message.split_once(" was terminated by signal 9")?.0).filter(|process| process.contains(" (PID "))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::{super::parser::parse_all, *};

    #[test]
    fn a_kill_counts_only_once_the_server_has_ended() {
        let clues = Clues::default();
        clues.note(
            &parse_all("2026-11-24 03:00 GMT [1] LOG:  server process (PID 17) was terminated by signal 6: Aborted")[0],
        );
        clues.note_end();
        clues.note(
            &parse_all("2026-11-24 03:00 GMT [1] LOG:  server process (PID 18) was terminated by signal 9: Killed")[0],
        );
        assert_eq!(clues.await_kill().now_or_never(), None);
        clues.note_end();
        assert_eq!(clues.await_kill().now_or_never().as_deref(), Some("server process (PID 18)"));
    }
}
