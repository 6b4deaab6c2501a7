//! Why the workers of a migration's subscription have ended. PostgreSQL counts their errors, but only its log has the messages.

use std::collections::{BTreeMap, VecDeque};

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

/// The lines of one process are recognized by its ID in `log_line_prefix`, so each is kept with its prefix.
#[derive(Debug, Default)]
pub(super) struct WorkerLog {
    started: VecDeque<(String, Option<String>)>,
    errors: VecDeque<(String, String)>,
    /// By the name of the table that the worker copied, without its schema. A worker that applies changes has none.
    pub(super) failures: BTreeMap<Option<String>, WorkerFailure>,
}

impl WorkerLog {
    pub(super) fn note_line(&mut self, line: &str) {
        if let Some((prefix, message)) = line.split_once("ERROR:  ") {
            remember(&mut self.errors, prefix, message.chars().take(MAX_CHARS).collect());
        } else if let Some((_, rest)) = line.split_once(" for replication target relation \"") {
            if let (Some((_, message)), Some((table, _))) = (self.errors.back_mut(), rest.split_once('"')) {
                *message = format!("{table}: {message}").chars().take(MAX_CHARS).collect();
            }
        } else if let Some((prefix, message)) = line.split_once("LOG:  ") {
            self.note_event(prefix, message);
        }
    }

    fn note_event(&mut self, prefix: &str, message: &str) -> Option<()> {
        if let Some((_, rest)) = message.split_once(" worker for subscription \"pgherd_migration\"") {
            let table = |text: &str| Some(text.strip_prefix(", table \"")?.strip_suffix('"')?.to_owned());
            if let Some(rest) = rest.strip_suffix(" has finished") {
                // Thousands of quick tables must not push a slow one out.
                let index = self.started.iter().rposition(|(_, known)| *known == table(rest))?;
                return self.started.remove(index).map(drop);
            }
            remember(&mut self.started, prefix, table(rest.strip_suffix(" has started")?));
            return Some(());
        }
        let (_, rest) = message.split_once("background worker \"logical replication ")?;
        let pid = rest.strip_suffix(") exited with exit code 1")?.rsplit_once("(PID ")?.1;
        let (table, message) = (take(&mut self.started, pid)?, take(&mut self.errors, pid)?);
        let is_repeated = self.failures.remove(&table).is_some_and(|before| before.message == message);
        if self.failures.len() >= REMEMBERED {
            self.failures.pop_last();
        }
        self.failures.insert(table, WorkerFailure { message, is_repeated, at: Boottime::now() }).map(drop)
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
    use super::*;

    #[test]
    fn a_worker_gets_its_own_error_and_not_that_of_a_client() {
        let lines = r#"10:00:01.100 [412] LOG:  logical replication apply worker for subscription "pgherd_migration" has started
            10:00:01.200 [412] ERROR:  duplicate key
            10:00:01.200 [412] CONTEXT:  processing remote data for replication target relation "public.t" in transaction 7
            10:00:01.412 [90] app@app ERROR:  division by zero
            10:00:01.500 [1] LOG:  background worker "logical replication apply worker" (PID 412) exited with exit code 1"#;
        let mut log = WorkerLog::default();
        for is_repeated in [false, true] {
            lines.lines().for_each(|line| log.note_line(line));
            let failure = &log.failures[&None];
            assert_eq!((failure.message.as_str(), failure.is_repeated), ("public.t: duplicate key", is_repeated));
        }
    }
}
