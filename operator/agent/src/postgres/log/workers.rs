//! Why the workers of a migration's subscription have ended. PostgreSQL counts their errors, but only its log has the messages.

use std::collections::{BTreeMap, VecDeque};

use super::record::{Label, Record};
use crate::base::clock::Boottime;

/// So many running workers, recent errors and failures are remembered.
const REMEMBERED: usize = 64;
const MAX_CHARS: usize = 300;

/// A worker that has ended with an error.
#[derive(Clone, Debug)]
pub struct WorkerFailure {
    pub message: String,
    /// It has ended with this message before.
    pub is_repeated: bool,
    pub at: Boottime,
}

/// The records of one process are recognized by its ID in `log_line_prefix`, so each is kept with its prefix.
#[derive(Debug, Default)]
pub(super) struct WorkerLog {
    started: VecDeque<(String, Option<String>)>,
    errors: VecDeque<(String, String)>,
    /// By the name of the table that the worker copied, without its schema. A worker that applies changes has none.
    pub(super) failures: BTreeMap<Option<String>, WorkerFailure>,
}

/// What the log says of a worker.
enum Event<'a> {
    /// With the table that it copies.
    Started(Option<String>),
    Finished(Option<String>),
    /// With its process.
    Failed(&'a str),
}

fn parse_event(message: &str) -> Option<Event<'_>> {
    if let Some(rest) = message.strip_prefix("background worker \"logical replication ") {
        return Some(Event::Failed(rest.strip_suffix(") exited with exit code 1")?.rsplit_once("(PID ")?.1));
    }
    let (_, rest) =
        message.strip_prefix("logical replication ")?.split_once(" worker for subscription \"pgherd_migration\"")?;
    let table = |text: &str| Some(text.strip_prefix(", table \"")?.strip_suffix('"')?.to_owned());
    let finished = rest.strip_suffix(" has finished").map(|rest| Event::Finished(table(rest)));
    finished.or_else(|| Some(Event::Started(table(rest.strip_suffix(" has started")?))))
}

impl WorkerLog {
    pub(super) fn note(&mut self, record: &Record) {
        let prefix = String::from_utf8_lossy(record.first.prefix());
        // A worker can fail in a trigger, so any error counts. Only the postmaster's word makes it a worker's.
        if let Some(message) = record.text(Label::Error) {
            let context = record.text(Label::Context).unwrap_or_default();
            let table =
                context.split_once(" for replication target relation \"").and_then(|(_, it)| it.split_once('"'));
            let table = table.map(|(table, _)| format!("{table}: ")).unwrap_or_default();
            remember(&mut self.errors, &prefix, table.chars().chain(message.chars()).take(MAX_CHARS).collect());
        }
        match record.server_message(Label::Log).as_deref().and_then(parse_event) {
            Some(Event::Started(table)) => remember(&mut self.started, &prefix, table),
            // Thousands of quick tables must not push a slow one out.
            Some(Event::Finished(table)) => {
                if let Some(index) = self.started.iter().rposition(|(_, known)| *known == table) {
                    self.started.remove(index);
                }
            }
            Some(Event::Failed(pid)) => self.note_failure(pid),
            None => {}
        }
    }

    fn note_failure(&mut self, pid: &str) {
        let Some(table) = take(&mut self.started, pid) else { return };
        let Some(message) = take(&mut self.errors, pid) else { return };
        let is_repeated = self.failures.remove(&table).is_some_and(|before| before.message == message);
        if self.failures.len() >= REMEMBERED {
            self.failures.pop_last();
        }
        self.failures.insert(table, WorkerFailure { message, is_repeated, at: Boottime::now() });
    }
}

fn remember<T>(lines: &mut VecDeque<(String, T)>, prefix: &str, value: T) {
    if lines.len() >= REMEMBERED {
        lines.pop_front();
    }
    lines.push_back((prefix.to_owned(), value));
}

/// The newest entry of this process. A number beside a colon or a dot is part of a time.
fn take<T>(lines: &mut VecDeque<(String, T)>, pid: &str) -> Option<T> {
    let has_pid =
        |prefix: &str| prefix.split(|c: char| !c.is_ascii_digit() && c != ':' && c != '.').any(|part| part == pid);
    lines.remove(lines.iter().rposition(|(prefix, _)| has_pid(prefix))?).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::{super::parser::parse_all, *};

    #[test]
    fn a_worker_gets_its_own_error_and_not_that_of_a_client() {
        let lines = r#"10:00:01.100 [412] LOG:  logical replication apply worker for subscription "pgherd_migration" has started
            10:00:01.200 [412] ERROR:  duplicate key
            10:00:01.200 [412] CONTEXT:  processing remote data for replication target relation "public.t" in transaction 7
            10:00:01.412 [90] app@app ERROR:  division by zero
            10:00:01.500 [1] LOG:  background worker "logical replication apply worker" (PID 412) exited with exit code 1"#;
        let mut log = WorkerLog::default();
        for is_repeated in [false, true] {
            parse_all(lines).iter().for_each(|record| log.note(record));
            let failure = &log.failures[&None];
            assert_eq!((failure.message.as_str(), failure.is_repeated), ("public.t: duplicate key", is_repeated));
        }
    }
}
