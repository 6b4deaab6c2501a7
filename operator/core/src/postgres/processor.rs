//! Which kind of processor has built a cluster's trigram indexes. Before PostgreSQL 18, their content depends on whether C's `char` is
//! signed. It is on amd64 but not on arm64, so a search on the other kind silently misses rows with letters outside ASCII.

use serde::{Deserialize, Serialize};

use crate::agent_api::REPLICATION_ROLE;

/// The record is this setting of pgherd's own role. So it is in every replica and backup, outlasts an upgrade, and is in no dump of a
/// user's database.
pub const SETTING: &str = "pgherd.processor";
/// From this version on, PostgreSQL gives the same results on each kind.
const FIRST_PORTABLE: u32 = 18;

/// An instance runs on another kind of processor than the one that has built its trigram indexes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OtherProcessor {
    /// The kind that has built them, as Kubernetes names it.
    pub made_on: String,
    /// The instance's kind.
    pub now: String,
    /// The databases that have such indexes.
    pub databases: Vec<String>,
}

/// What follows from a look at the catalogs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProcessorVerdict {
    /// The record is right.
    Fits,
    /// The primary records its own kind.
    Record,
    /// The primary deletes the record, because nothing depends on it any more.
    Forget,
    /// Queries may miss rows.
    Differs(OtherProcessor),
}

/// `databases` are all that have trigram indexes. A cluster without any gets neither a record nor a warning.
#[must_use]
pub fn decide_processor(recorded: Option<&str>, own: &str, major: u32, databases: Vec<String>) -> ProcessorVerdict {
    let needs_record = !databases.is_empty() && major < FIRST_PORTABLE;
    match recorded {
        // pg_upgrade assumes that its own kind has built the indexes, so an upgrade repairs nothing.
        Some(made_on) if made_on != own && !databases.is_empty() => {
            ProcessorVerdict::Differs(OtherProcessor { made_on: made_on.to_owned(), now: own.to_owned(), databases })
        }
        Some(_) if !needs_record => ProcessorVerdict::Forget,
        None if needs_record => ProcessorVerdict::Record,
        _ => ProcessorVerdict::Fits,
    }
}

/// The statement that deletes the record.
#[must_use]
pub fn render_forget() -> String {
    format!("ALTER ROLE {REPLICATION_ROLE} RESET {SETTING}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_18_needs_no_record_but_keeps_the_warning_from_before_its_upgrade() {
        let decide = |recorded| decide_processor(recorded, "arm64", 18, vec!["app".to_owned()]);
        assert_eq!(decide(None), ProcessorVerdict::Fits);
        assert_eq!(decide(Some("arm64")), ProcessorVerdict::Forget);
        assert!(matches!(decide(Some("amd64")), ProcessorVerdict::Differs(_)));
    }
}
