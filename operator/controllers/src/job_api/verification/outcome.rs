//! How a verification ended, as its Job says so in its pod's termination message. Carries no secret.

use serde::{Deserialize, Serialize};

use crate::job_api::termination::render_message;

/// An error text is cut after this many characters, which leaves room for JSON's escapes.
pub const ERROR_CHARS: usize = 600;

/// How a verification ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "camelCase")]
pub enum VerifyJobOutcome<Summary = VerifySummary> {
    /// The backup is good.
    Completed(Summary),
    /// It is not, or could not be verified.
    Failed(VerifyFailure),
    /// The Job has failed before it downloaded anything, so another one costs little.
    NotBegun(VerifyFailure),
}

/// A backup that was found good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VerifySummary {
    pub id: String,
    /// Files that were checked.
    pub files: u64,
    /// Bytes of these files.
    pub bytes: u64,
    /// WAL was replayed up to here. Empty if the backup was only read.
    pub replayed_lsn: String,
    /// What pg_amcheck said.
    pub amcheck: String,
    /// How many statements held.
    pub statements: u64,
    /// Milliseconds that it took.
    pub took_ms: u64,
    /// The first segment that the archive lacks after the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later_gap: Option<String>,
}

impl VerifySummary {
    /// No PostgreSQL has started on it.
    #[must_use]
    pub fn was_only_read(&self) -> bool {
        self.replayed_lsn.is_empty()
    }
}

/// A dump that is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpSummary {
    pub id: String,
    /// How many databases it has.
    pub databases: u64,
    /// Bytes of all its files.
    pub bytes: u64,
    /// How many older dumps were deleted.
    pub deleted: u64,
    /// Why older dumps could not be deleted. The next run tries again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_error: Option<String>,
    /// The databases that it lacks, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<FailedDatabases>,
}

/// The databases that could not be dumped, while others could.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedDatabases {
    pub count: usize,
    /// The names of the first ones.
    pub databases: Vec<String>,
    /// Why the first one has failed.
    pub error: String,
}

impl FailedDatabases {
    /// The names and the error each take at most this many bytes of the termination message.
    const BYTES: usize = 800;

    /// Keeps as much of both as fits into the termination message.
    #[must_use]
    pub fn new(names: &[String], error: &str) -> Self {
        let letters = take_fitting(error.chars(), |letter| measure_json(letter.encode_utf8(&mut [0; 4])));
        let databases = take_fitting(names.iter().cloned(), |name| measure_json(name) + r#""","#.len());
        Self { count: names.len(), databases, error: letters }
    }
}

fn take_fitting<T, All: FromIterator<T>>(items: impl Iterator<Item = T>, measure: impl Fn(&T) -> usize) -> All {
    let mut bytes = 0;
    let fits = |item: &T| {
        bytes += measure(item);
        bytes <= FailedDatabases::BYTES
    };
    items.take_while(fits).collect()
}

/// The bytes of a text in JSON, without its quotes.
fn measure_json(text: &str) -> usize {
    serde_json::Value::from(text).to_string().len() - 2
}

/// Why a backup was not found good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VerifyFailure {
    /// One word for machines.
    pub reason: String,
    /// The error and its causes, for people: it names the first object, file, segment or statement that is not good.
    pub error: String,
    /// The backup or its WAL is to blame, not what it was verified with.
    pub blames_backup: bool,
    /// It does not come back as a database at all.
    pub unusable: bool,
}

/// The termination message; always shorter than Kubernetes' limit.
#[must_use]
pub fn render_outcome<Summary: Clone + Serialize>(outcome: &VerifyJobOutcome<Summary>) -> String {
    let mut outcome = outcome.clone();
    if let VerifyJobOutcome::Failed(failure) | VerifyJobOutcome::NotBegun(failure) = &mut outcome {
        failure.error = failure.error.chars().take(ERROR_CHARS).collect();
    }
    render_message(&outcome)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job_api::termination::{MESSAGE_LIMIT, parse_message};

    #[test]
    fn the_summary_of_a_dump_fits_however_many_databases_have_failed() {
        let failed = FailedDatabases::new(&vec!["\u{1}".repeat(63); 500], &"\u{1}".repeat(4000));
        assert_eq!((failed.count, failed.databases.len()), (500, 2));
        let (id, retention_error) = ("n".repeat(270), Some("ü".repeat(ERROR_CHARS)));
        let summary = DumpSummary { id, databases: 1, bytes: 1, deleted: 0, retention_error, failed: Some(failed) };
        let outcome = VerifyJobOutcome::Completed(summary);
        assert_eq!(parse_message(&render_outcome(&outcome)), Some(outcome));
    }

    #[test]
    fn a_long_error_in_any_script_fits_and_is_read_back() {
        let failure = VerifyFailure {
            reason: "StatementFailed".to_owned(),
            error: "\"ü\u{1}\n".repeat(4000),
            blames_backup: true,
            unusable: false,
        };
        let text = render_outcome::<VerifySummary>(&VerifyJobOutcome::Failed(failure));
        assert!(!text.is_empty() && text.len() <= MESSAGE_LIMIT, "{}", text.len());
        assert!(
            matches!(parse_message::<VerifyJobOutcome>(&text), Some(VerifyJobOutcome::Failed(failure)) if failure.blames_backup)
        );
    }
}
