//! `spec.backup.restoreOnCreate`: whether a new cluster starts empty, or *resumes* the database that the object store holds under its name.
//! The new cluster is the *newcomer*. It writes a *liveness probe* into the store, and takes over the archive unless the cluster that owns
//! it refuses. docs/developers/decisions.md, no. 7, explains the protocol.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    agent_api::ResumeConfig,
    cluster::{standby::following::ArchiveOutline, used_restores::UsedRestores},
};

/// `current.json`: which of the databases under a cluster's name is the one to restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CurrentDatabase {
    /// Its system identifier.
    pub system_id: String,
    /// The UID of the PostgresCluster that runs it.
    pub uid: String,
    /// The other databases that this cluster has seen under its name. A database that is not listed may be newer.
    #[serde(default)]
    pub other_systems: BTreeSet<String>,
    /// The cluster hibernates or is demoted.
    #[serde(rename = "resting", default)]
    pub clean_shutdown: bool,
    /// A reverted manifest must not run these restores again, also after all volumes were lost.
    #[serde(default, skip_serializing_if = "UsedRestores::is_empty")]
    pub used_restores: UsedRestores,
}

impl CurrentDatabase {
    /// Whether the record is about this cluster. A major upgrade changes only the system identifier, and a cluster that is created again
    /// on its volumes changes only the UID. A cluster that has started empty by accident differs in both.
    #[must_use]
    pub fn names(&self, uid: &str, system_id: Option<&str>) -> bool {
        self.uid == uid || system_id == Some(&self.system_id)
    }
}

/// What a newcomer has found under its name, with requests that all succeeded.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The system identifiers that have a folder.
    pub systems: BTreeSet<String>,
    /// `current.json`.
    pub current: Option<CurrentDatabase>,
    /// A cluster has refused a liveness probe of this newcomer, however long ago.
    pub is_refused: bool,
    /// An earlier attempt of this newcomer has taken over the archive.
    pub is_owner: bool,
}

/// How a newcomer begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// The cluster begins with initdb.
    Empty,
    /// The cluster restores this database.
    Restore(CurrentDatabase),
}

/// Why a newcomer does not begin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ResumeBlocker {
    /// The store has failed with this error.
    #[error("it is not known whether the object store holds a database: {0}")]
    StoreFails(String),
    /// The field is `Always`.
    #[error(
        "the object store holds no database of this name: correct spec.backup.objectStore, or set spec.backup.restoreOnCreate to IfFound to start empty"
    )]
    NothingFound,
    /// Databases exist, and none has opted in.
    #[error(
        "the object store holds data of this name, but no current.json says which database to restore: restore it by spec.bootstrap.recovery instead, or set another spec.backup.objectStore.prefix to start empty"
    )]
    NoRecord,
    /// The owner has refused the liveness probe.
    #[error(
        "another cluster of this name was running and uses this archive: set another spec.backup.objectStore.prefix to start empty. If that cluster has been lost since, delete this PostgresCluster and create it again"
    )]
    InUse,
    /// The restored database would not be in step with the migration's source.
    #[error(
        "the object store holds a database of this name, which is not restored while spec.migration is set: remove that field"
    )]
    Migration,
    /// The database can't be restored, for this reason.
    #[error(
        "the database in the object store can't be restored: {0}. To start empty instead, set another spec.backup.objectStore.prefix"
    )]
    Unrestorable(String),
    /// Only the user can decide.
    #[error(transparent)]
    Doubt(Doubt),
}

/// Why a restore may be the wrong thing to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Doubt {
    /// See [`CurrentDatabase::clean_shutdown`].
    #[error(
        "the cluster that owns this archive was hibernated or demoted, so it may still exist, or its standby may have been promoted"
    )]
    #[serde(rename = "Resting")]
    CleanShutdown,
    /// See [`CurrentDatabase::other_systems`].
    #[error("the object store also holds the database {0}, which may be newer than the one that current.json names")]
    OtherDatabase(String),
    /// The owner has noted its departure.
    #[error(
        "the cluster that owns this archive has moved to another spec.backup.objectStore, which may hold newer data"
    )]
    Moved,
    /// This WAL file is missing, and later ones exist.
    #[error("the archive lacks the WAL file {0}, so the commits from there on can't be restored")]
    Gap(String),
    /// No replay gets to the end of the archive. The text says where and why.
    #[error("{0}. The commits from there on can't be restored")]
    Break(String),
}

impl Doubt {
    /// The restore goes on only if the user has said so.
    pub fn settle(self, config: &ResumeConfig) -> Result<(), ResumeBlocker> {
        if config.restores_anyway { Ok(()) } else { Err(ResumeBlocker::Doubt(self)) }
    }
}

/// Decides which database the newcomer gets.
pub fn decide_start(config: &ResumeConfig, found: &Findings) -> Result<Start, ResumeBlocker> {
    // A refusal is final. Otherwise a second cluster that was created by mistake would take over during the first one's next outage.
    if found.is_refused && !found.is_owner {
        return Err(ResumeBlocker::InUse);
    }
    let current = match &found.current {
        None if !found.systems.is_empty() => return Err(ResumeBlocker::NoRecord),
        None if config.may_start_empty => return Ok(Start::Empty),
        None => return Err(ResumeBlocker::NothingFound),
        Some(_) if config.is_migrating => return Err(ResumeBlocker::Migration),
        Some(current) => current,
    };
    if current.clean_shutdown {
        Doubt::CleanShutdown.settle(config)?;
    }
    if let Some(other) = found.systems.difference(&current.other_systems).find(|id| **id != current.system_id) {
        Doubt::OtherDatabase(other.clone()).settle(config)?;
    }
    Ok(Start::Restore(current.clone()))
}

/// Refuses an archive whose backups all lie on an abandoned history. A recovery would silently return that history.
pub fn validate_history(archive: &ArchiveOutline) -> Result<(), ResumeBlocker> {
    if archive.history.timeline < archive.newest_timeline {
        return Err(ResumeBlocker::Unrestorable(format!(
            "no backup leads to its newest timeline, {}",
            archive.newest_timeline.0
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    };

    fn current() -> CurrentDatabase {
        CurrentDatabase {
            system_id: "7".into(),
            uid: "old".into(),
            other_systems: ["5".into()].into(),
            ..CurrentDatabase::default()
        }
    }

    fn found(systems: &[&str], current: Option<CurrentDatabase>) -> Findings {
        Findings { systems: systems.iter().map(ToString::to_string).collect(), current, ..Findings::default() }
    }

    #[test]
    fn each_finding_has_its_answer_and_the_user_can_overrule_only_a_doubt() {
        let (usual, restore) = (ResumeConfig::default(), Ok(Start::Restore(current())));
        let always = ResumeConfig { may_start_empty: false, ..usual.clone() };
        let migrating = ResumeConfig { is_migrating: true, ..usual.clone() };
        let (recorded, clean_shutdown) =
            (found(&["5", "7"], Some(current())), CurrentDatabase { clean_shutdown: true, ..current() });
        for (config, found, expected) in [
            (&usual, found(&[], None), Ok(Start::Empty)),
            (&migrating, found(&[], None), Ok(Start::Empty)),
            (&always, found(&[], None), Err(ResumeBlocker::NothingFound)),
            (&usual, found(&["7"], None), Err(ResumeBlocker::NoRecord)),
            (&usual, recorded.clone(), restore.clone()),
            (&always, recorded.clone(), restore.clone()),
            // The restore then fails. A database whose folder has vanished is no reason to start empty.
            (&usual, found(&[], Some(current())), restore.clone()),
            (&migrating, recorded.clone(), Err(ResumeBlocker::Migration)),
            (&usual, Findings { is_refused: true, ..recorded.clone() }, Err(ResumeBlocker::InUse)),
            (&usual, Findings { is_refused: true, is_owner: true, ..recorded.clone() }, restore.clone()),
            (&usual, found(&["7"], Some(clean_shutdown)), Err(ResumeBlocker::Doubt(Doubt::CleanShutdown))),
            (&usual, found(&["7", "9"], Some(current())), Err(ResumeBlocker::Doubt(Doubt::OtherDatabase("9".into())))),
        ] {
            assert_eq!(decide_start(config, &found), expected, "{found:?}");
            let overruled = match expected {
                Err(ResumeBlocker::Doubt(_)) => Ok(Start::Restore(found.current.clone().unwrap())),
                other => other,
            };
            assert_eq!(decide_start(&ResumeConfig { restores_anyway: true, ..config.clone() }, &found), overruled);
        }
    }

    #[test]
    fn the_record_follows_an_upgrade_and_kept_volumes_but_not_an_empty_start() {
        assert!(current().names("old", Some("8")) && current().names("new", Some("7")));
        assert!(!current().names("new", Some("8")) && !current().names("new", None));
    }

    #[test]
    fn an_abandoned_history_is_never_restored_instead_of_the_newest_one() {
        let archive = |newest| ArchiveOutline {
            history: TimelineHistory::root(TimelineId(2)),
            newest_timeline: TimelineId(newest),
            segment_bytes: 1,
            segments: Vec::new(),
            oldest_backup: Lsn::ZERO,
            newest_backup: Lsn::ZERO,
        };
        assert_eq!([2, 3].map(|newest| validate_history(&archive(newest)).is_ok()), [true, false]);
    }
}
