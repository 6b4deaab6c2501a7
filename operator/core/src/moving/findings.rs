//! What a preflight of another server has found. Pure.

use crate::agent_api::MigrationBlocker;

/// So many of a kind are named.
const NAMED: usize = 30;
/// A summary quotes no further blocker once it has so many bytes.
const SUMMARY_BYTES: usize = 600;

/// Adds a sentence that lists the names, if there are any.
pub fn tell(found: &mut Vec<String>, what: &str, names: &[String]) {
    if !names.is_empty() {
        let more = if names.len() > NAMED { format!("; and {} more", names.len() - NAMED) } else { String::new() };
        found.push(format!("{what}: {}{more}", names.get(..NAMED).unwrap_or(names).join("; ")));
    }
}

/// A text that is short enough for a condition. None without blockers.
#[must_use]
pub fn summarize(blockers: &[MigrationBlocker]) -> Option<String> {
    let (first, others) = blockers.split_first()?;
    let mut text = first.message.clone();
    for (index, blocker) in others.iter().enumerate() {
        if text.len() >= SUMMARY_BYTES {
            return Some(format!("{text}. status.migration.obstacles has {} more", others.len() - index));
        }
        text = format!("{text}. Also, {}", blocker.message);
    }
    Some(text)
}

/// What a finding means for the move. Each way of moving decides that for itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// The move waits until the user has removed or accepted it.
    Blocker,
    /// The user should know it.
    Remark,
}

/// One sentence for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    severity: Severity,
    sentence: String,
    commands: Vec<String>,
}

/// Findings in the order in which they were made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings(Vec<Finding>);

impl Findings {
    /// One finding for each sentence, which can have commands.
    pub fn of(severity: Severity, sentences: impl IntoIterator<Item: Into<MigrationBlocker>>) -> Self {
        let build = |MigrationBlocker { message, commands }| Finding { severity, sentence: message, commands };
        sentences.into_iter().map(Into::into).map(build).collect()
    }

    /// Adds a sentence that lists the names, if there are any.
    pub fn name(&mut self, severity: Severity, what: &str, names: &[String]) {
        let mut sentences = Vec::new();
        tell(&mut sentences, what, names);
        self.extend(Self::of(severity, sentences));
    }

    /// Adds these at the end.
    pub fn extend(&mut self, more: Self) {
        self.0.extend(more);
    }

    /// The sentences of one severity.
    #[must_use]
    pub fn list(&self, severity: Severity) -> Vec<String> {
        self.0.iter().filter(|it| it.severity == severity).map(|it| it.sentence.clone()).collect()
    }

    /// The blockers with their commands.
    #[must_use]
    pub fn list_blockers(&self) -> Vec<MigrationBlocker> {
        let blockers = self.0.iter().filter(|it| it.severity == Severity::Blocker);
        blockers.map(|it| MigrationBlocker { message: it.sentence.clone(), commands: it.commands.clone() }).collect()
    }

    /// The blockers in one short text. None if nothing blocks the move.
    #[must_use]
    pub fn describe_blockers(&self) -> Option<String> {
        summarize(&self.list_blockers())
    }

    /// The sentences of all severities.
    #[must_use]
    pub fn into_sentences(self) -> Vec<String> {
        self.0.into_iter().map(|it| it.sentence).collect()
    }
}

impl FromIterator<Finding> for Findings {
    fn from_iter<T: IntoIterator<Item = Finding>>(findings: T) -> Self {
        Self(findings.into_iter().collect())
    }
}

impl IntoIterator for Findings {
    type Item = Finding;
    type IntoIter = std::vec::IntoIter<Finding>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_counts_the_names_and_the_blockers_that_would_make_it_long() {
        let (names, mut found) =
            (Vec::from_iter((1..=500).map(|number| format!("public.table_{number}"))), Findings::default());
        for database in 1..=40 {
            found.name(Severity::Blocker, &format!("in the database {database}"), &names);
        }
        let summary = found.describe_blockers().unwrap();
        assert!(
            summary.ends_with("public.table_30; and 470 more. status.migration.obstacles has 38 more"),
            "{summary}"
        );
    }
}
