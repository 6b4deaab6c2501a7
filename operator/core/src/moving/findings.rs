//! What a preflight of another server has found. Pure.

/// So many of a kind are named.
const NAMED: usize = 30;

/// Adds a sentence that lists the names, if there are any.
pub fn tell(found: &mut Vec<String>, what: &str, names: &[String]) {
    if !names.is_empty() {
        let more = if names.len() > NAMED { "; …" } else { "" };
        found.push(format!("{what}: {}{more}", names.get(..NAMED).unwrap_or(names).join("; ")));
    }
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
}

/// Findings in the order in which they were made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings(Vec<Finding>);

impl Findings {
    /// One finding for each sentence.
    pub fn of(severity: Severity, sentences: impl IntoIterator<Item = String>) -> Self {
        sentences.into_iter().map(|sentence| Finding { severity, sentence }).collect()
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

    /// All blockers in one text. None if nothing blocks the move.
    #[must_use]
    pub fn describe_blockers(&self) -> Option<String> {
        Some(self.list(Severity::Blocker).join(". ")).filter(|text| !text.is_empty())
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
