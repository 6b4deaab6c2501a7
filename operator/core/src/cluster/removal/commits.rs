//! Whether the commits in a folder exist elsewhere (I22). A data directory is rewound or deleted only with a [`SafeToDelete`], and only
//! [`prove_safe_to_delete`] makes one.

use serde::{Deserialize, Serialize};

use super::RemovalError;
use crate::{agent_api::DivergentTail, backup::lost::BranchVerdict};

/// A place that has all WAL of a divergent tail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TailStorage {
    /// The object store.
    Store,
    /// A folder on the instance's data volume.
    Copy {
        /// The folder's name.
        folder: String,
    },
    /// Only the data directory that wrote it, which therefore stays.
    DataDirectory,
}

/// Where the commits of a data directory are, apart from that directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whereabouts {
    /// The primary that serves has all of them.
    Served,
    /// The primary lacks some WAL, but no client relies on it, or a user has asked for its loss.
    Unneeded,
    /// A user has given the missing commits up by name.
    GivenUp,
    /// The object store has all WAL that the primary lacks.
    Store,
    /// A folder on the same volume has a complete copy of that WAL.
    CopyOnVolume,
    /// Its WAL beyond the primary's history is destroyed, and its last checkpoint is older. So it has nothing that a recovery could reach.
    Destroyed,
    /// No other copy is known. A save that failed, a missing segment and WAL that can't be read all end here.
    Nowhere,
}

/// The proof that no commit is lost with a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SafeToDelete(Whereabouts);

/// Allows a data directory to be rewound or deleted, as far as its commits are concerned.
///
/// # Errors
/// [`RemovalError::Unsaved`] if it may have the last copy of a commit.
pub fn prove_safe_to_delete(whereabouts: Whereabouts) -> Result<SafeToDelete, RemovalError> {
    match whereabouts {
        Whereabouts::Nowhere => Err(RemovalError::Unsaved),
        Whereabouts::Served
        | Whereabouts::Unneeded
        | Whereabouts::GivenUp
        | Whereabouts::Destroyed
        | Whereabouts::Store
        | Whereabouts::CopyOnVolume => Ok(SafeToDelete(whereabouts)),
    }
}

impl SafeToDelete {
    /// The proof does not rest on a copy on the volume, so that copy and the whole volume may go too.
    #[must_use]
    pub fn holds_without_volume(self) -> bool {
        self.0 != Whereabouts::CopyOnVolume
    }
}

impl DivergentTail {
    /// Where its commits are, apart from the data directory that wrote them.
    #[must_use]
    pub fn locate_commits(&self) -> Whereabouts {
        match (self.lost.as_ref().map(|lost| lost.classification), &self.stored_in) {
            (None | Some(BranchVerdict::Requested | BranchVerdict::Harmless), _) => Whereabouts::Unneeded,
            (Some(BranchVerdict::Dismissed), _) => Whereabouts::GivenUp,
            (Some(BranchVerdict::Lost), Some(TailStorage::Store)) => Whereabouts::Store,
            (Some(BranchVerdict::Lost), Some(TailStorage::Copy { .. })) => Whereabouts::CopyOnVolume,
            (Some(BranchVerdict::Lost), None) if self.from_lsn == self.to_lsn => Whereabouts::Destroyed,
            (Some(BranchVerdict::Lost), Some(TailStorage::DataDirectory) | None) => Whereabouts::Nowhere,
        }
    }

    /// The report of this copy on the volume has ended. Without a backup nothing can replay its WAL, so the copy need not stay longer.
    #[must_use]
    pub fn has_expired(&self, now: jiff::Timestamp) -> bool {
        self.locate_commits() == Whereabouts::CopyOnVolume && self.lost.as_ref().is_some_and(|lost| !lost.is_kept(now))
    }

    /// The instance's volume has the only copy of commits on which clients may rely. A record without `stored_in` names no copy.
    #[must_use]
    pub fn is_only_on_volume(&self) -> bool {
        let is_safe = prove_safe_to_delete(self.locate_commits()).is_ok_and(SafeToDelete::holds_without_volume);
        self.stored_in.is_some() && !is_safe
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn tail(classification: Option<&str>, stored_in: Value) -> DivergentTail {
        let range = json!({"timeline": 1, "fromLsn": "0/1", "toLsn": "0/2"});
        let mut tail = range.clone();
        if let Some(classification) = classification {
            tail["lost"] = range;
            (tail["lost"]["fate"], tail["lost"]["foundAt"]) = (json!(classification), json!("2026-12-01T10:00:00Z"));
        }
        // An earlier upload may have been incomplete, so these two fields prove nothing.
        (tail["keptAt"], tail["isArchived"], tail["custody"]) = (json!("divergent/"), json!(true), stored_in);
        serde_json::from_value(tail).unwrap()
    }

    #[test]
    fn commits_that_were_saved_nowhere_keep_their_data_directory_until_they_are_given_up() {
        let copy = json!({"copy": {"folder": "divergent-wal"}});
        for (classification, stored_in, directory_may_go, volume_may_go) in [
            (Some("lost"), json!("dataDirectory"), false, false),
            (Some("lost"), copy.clone(), true, false),
            (Some("lost"), json!("store"), true, true),
            (Some("dismissed"), json!("dataDirectory"), true, true),
            (Some("dismissed"), copy.clone(), true, true),
            (None, copy, true, true),
            (None, Value::Null, true, true),
        ] {
            let tail = tail(classification, stored_in);
            assert_eq!(prove_safe_to_delete(tail.locate_commits()).is_ok(), directory_may_go, "{tail:?}");
            assert_eq!(!tail.is_only_on_volume(), volume_may_go, "{tail:?}");
        }
    }

    #[test]
    fn a_report_that_names_no_storage_is_no_proof() {
        assert_eq!(prove_safe_to_delete(tail(Some("lost"), Value::Null).locate_commits()), Err(RemovalError::Unsaved));
    }

    #[test]
    fn a_copy_expires_with_its_report_and_a_data_directory_never_does() {
        let has_expired = |stored_in: Value, now: &str| {
            let mut tail = json!({"timeline": 1, "fromLsn": "0/100", "toLsn": "0/200"});
            tail["lost"] = tail.clone();
            (tail["lost"]["fate"], tail["lost"]["foundAt"]) = ("lost".into(), "2026-12-01T10:00:00Z".into());
            tail["custody"] = stored_in;
            serde_json::from_value::<DivergentTail>(tail).unwrap().has_expired(now.parse().unwrap())
        };
        let copy = || json!({"copy": {"folder": "divergent-wal"}});
        assert!(!has_expired(copy(), "2026-12-15T09:59:59Z") && has_expired(copy(), "2026-12-15T10:00:00Z"));
        assert!(!has_expired("dataDirectory".into(), "2030-01-01T00:00:00Z"));
    }
}
