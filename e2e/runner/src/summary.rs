//! The summary of a release check, and whether it has succeeded. No I/O.

use std::{collections::BTreeMap, fmt};

use crate::{
    plan::{Listed, State},
    record::{Record, UnitVerdict},
    sources::Sources,
};

const COLUMNS: [(State, &str); 5] = [
    (State::Passed, "passed"),
    (State::PassedEarlier, "passed earlier"),
    (State::Failed, "failed"),
    (State::Skipped, "skipped"),
    (State::NeverRun, "never run"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckOutcome {
    /// Every unit has passed on the present sources.
    Passed,
    /// A unit has failed, or a part could not run.
    Failed,
    /// Nothing has failed, but some units have no pass on the present sources.
    Incomplete,
}

type Counts = BTreeMap<State, usize>;

pub(crate) struct Summary {
    parts: Vec<(&'static str, Counts)>,
    total: Counts,
    /// One line for each unit that has failed, is skipped or is flaky.
    findings: Vec<String>,
    /// What went wrong outside any unit, such as a build.
    problems: Vec<String>,
}

impl Summary {
    pub(crate) fn new(parts: &[Listed<'_>], record: &Record, sources: &Sources, problems: Vec<String>) -> Self {
        let mut summary = Self { parts: Vec::new(), total: Counts::new(), findings: Vec::new(), problems };
        for Listed { part, units } in parts {
            let mut counts = Counts::new();
            for unit in units {
                let entry = record.get(unit);
                let state = State::of(entry, sources.of(part));
                *counts.entry(state).or_default() += 1;
                *summary.total.entry(state).or_default() += 1;
                if let Some(entry) = entry.filter(|entry| entry.verdict != UnitVerdict::Passed) {
                    let reason = if entry.reason.is_empty() { String::new() } else { format!(" ({})", entry.reason) };
                    summary.findings.push(format!("{:7}  {unit}{reason}", entry.verdict.word()));
                }
            }
            summary.parts.push((part.name, counts));
        }
        summary.findings.sort();
        summary
    }

    pub(crate) fn count(&self, state: State) -> usize {
        self.total.get(&state).copied().unwrap_or_default()
    }

    pub(crate) fn outcome(&self) -> CheckOutcome {
        if self.count(State::Failed) > 0 || !self.problems.is_empty() {
            CheckOutcome::Failed
        } else if self.total.keys().all(|state| *state == State::Passed) {
            CheckOutcome::Passed
        } else {
            CheckOutcome::Incomplete
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{:16}  {}", "part", COLUMNS.map(|(_, title)| title).join("  "))?;
        for (name, counts) in self.parts.iter().map(|(name, counts)| (*name, counts)).chain([("total", &self.total)]) {
            let cells = COLUMNS.map(|(state, title)| format!("{:>1$}", counts.get(&state).unwrap_or(&0), title.len()));
            writeln!(out, "{name:16}  {}", cells.join("  "))?;
        }
        for lines in [&self.findings, &self.problems].into_iter().filter(|lines| !lines.is_empty()) {
            writeln!(out, "\n{}", lines.join("\n"))?;
        }
        let (passed, all) = (self.count(State::Passed), self.total.values().sum::<usize>());
        let verdict = match self.outcome() {
            CheckOutcome::Passed => "has passed",
            CheckOutcome::Failed => "has FAILED",
            CheckOutcome::Incomplete => "is incomplete",
        };
        write!(out, "\nThe check {verdict}: {passed} of {all} units have passed on the present sources.")
    }
}
