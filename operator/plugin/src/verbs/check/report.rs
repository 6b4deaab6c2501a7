//! The findings about one cluster, for people and for programs. Pure.

use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    error::{DONE, Error, NEEDS_YOU, PARTLY_CHECKED, Result},
    screens::layout::wrap,
};

/// What no dry run can show.
const NEVER_CHECKED: [&str; 5] = [
    "whether all pods together fit the quota and the nodes",
    "whether the images can be pulled",
    "the Secrets that the manifest names, and without --store the object store",
    "rules that depend on who sends a request",
    "the containers of a major upgrade",
];

/// The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Level {
    /// The cluster would not start, or a part of it would not work.
    #[serde(rename = "obstacle")]
    Blocker,
    Unchecked,
    /// The cluster would work, with a drawback.
    Warning,
    Fine,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Topic {
    Manifest,
    Operator,
    Admission,
    Failover,
    Storage,
    Nodes,
    Store,
}

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub level: Level,
    topic: Topic,
    pub message: String,
    /// The objects or changes that it is about.
    objects: Vec<String>,
    /// Empty where all is fine.
    fix: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub cluster: String,
    namespace: String,
    pub findings: Vec<Finding>,
}

impl Report {
    pub(super) fn new(cluster: &str, namespace: &str) -> Self {
        Self { cluster: cluster.to_owned(), namespace: namespace.to_owned(), findings: Vec::new() }
    }

    pub(super) fn add(&mut self, level: Level, topic: Topic, message: &str, fix: &str) {
        self.add_about(level, topic, message, fix, None);
    }

    /// Objects with the same message and the same fix share one finding.
    pub(super) fn add_about(&mut self, level: Level, topic: Topic, message: &str, fix: &str, object: Option<String>) {
        match self
            .findings
            .iter_mut()
            .find(|known| (known.level, known.message.as_str(), known.fix.as_str()) == (level, message, fix))
        {
            Some(known) => known.objects.extend(object),
            None => {
                let (message, fix) = (message.to_owned(), fix.to_owned());
                self.findings.push(Finding { level, topic, message, objects: object.into_iter().collect(), fix });
                self.findings.sort_by_key(|finding| finding.level);
            }
        }
    }

    /// The value, or else a finding that the user may not read `what`.
    pub(super) fn keep<T>(&mut self, topic: Topic, what: &str, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Err(error @ Error::Forbidden(_)) => {
                let message = format!("{what} were not checked. {error}");
                self.add(Level::Unchecked, topic, &message, "Run this command as a user who has that right.");
                Ok(None)
            }
            outcome => outcome.map(Some),
        }
    }

    fn count(&self, level: Level) -> usize {
        self.findings.iter().filter(|finding| finding.level == level).count()
    }

    fn render(&self, width: Option<usize>) -> Vec<String> {
        let verdict = match (self.count(Level::Blocker), self.count(Level::Unchecked)) {
            (0, 0) => "no blocker was found".to_owned(),
            (0, _) => "no blocker was found, but not everything could be checked".to_owned(),
            (1, _) => "1 blocker".to_owned(),
            (count, _) => format!("{count} blockers"),
        };
        let mut lines = wrap(&format!("{} in {}: {verdict}.", self.cluster, self.namespace), "", "", width);
        for Finding { level, message, objects, fix, .. } in &self.findings {
            let mark = match level {
                Level::Blocker => "! ",
                Level::Unchecked => "? ",
                Level::Warning => "~ ",
                Level::Fine => "  ",
            };
            lines.extend(wrap(message, mark, "  ", width));
            for (label, text) in [("    for: ", &objects.join(", ")), ("    fix: ", fix)] {
                lines.extend(wrap(text, label, "         ", width).into_iter().filter(|_| !text.is_empty()));
            }
        }
        lines
    }
}

pub(super) fn decide_exit_code(reports: &[Report]) -> i32 {
    match reports.iter().flat_map(|report| &report.findings).map(|finding| finding.level).min() {
        Some(Level::Blocker) => NEEDS_YOU,
        Some(Level::Unchecked) => PARTLY_CHECKED,
        Some(Level::Warning | Level::Fine) | None => DONE,
    }
}

pub(super) fn build_json(reports: &[Report]) -> Value {
    json!({"clusters": reports, "neverChecked": NEVER_CHECKED})
}

pub(super) fn render(reports: &[Report], width: Option<usize>) -> String {
    let mut lines: Vec<String> = reports.iter().flat_map(|report| report.render(width)).collect();
    if decide_exit_code(reports) == NEEDS_YOU {
        lines.extend(wrap(
            "Kubernetes names only the first rule that an object breaks, so check again after a fix.",
            "",
            "",
            width,
        ));
    }
    lines.extend(wrap(&format!("Never checked: {}.", NEVER_CHECKED.join("; ")), "", "", width));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_finding_decides_the_exit_code_and_equal_findings_are_merged() {
        let mut reports = [Report::new("shop", "web")];
        for (level, code) in [(Level::Fine, 0), (Level::Warning, 0), (Level::Unchecked, 8), (Level::Blocker, 3)] {
            for object in ["Pod/a", "Job/b"] {
                reports[0].add_about(level, Topic::Admission, "no", "ask", Some(object.to_owned()));
            }
            assert_eq!(decide_exit_code(&reports), code);
        }
        assert!(
            render(&reports, None)
                .starts_with("shop in web: 1 blocker.\n! no\n    for: Pod/a, Job/b\n    fix: ask\n? no")
        );
        let first = json!({"level": "obstacle", "topic": "admission", "message": "no", "objects": ["Pod/a", "Job/b"], "fix": "ask"});
        assert_eq!(build_json(&reports)["clusters"][0]["findings"][0], first);
    }
}
