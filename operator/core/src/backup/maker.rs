//! Who made a backup, and which backups a schedule's retention may therefore delete. It deletes nothing itself.
//!
//! Retention needs proof that a backup is its own. A missing Backup object proves nothing, because history limits and GitOps tools delete
//! these objects long before the data expires.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Who made a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Maker {
    /// A BackupSchedule. One that is created again under the same name is the same schedule.
    Schedule {
        /// Its name.
        name: String,
    },
    /// The BackupSchedule that pgherd gives a cluster without one. The schedules that replace it inherit its backups.
    Automatic {
        /// Its name.
        name: String,
    },
    /// pgherd made it by itself, for example after a restore in place.
    Operator,
    /// A user created its Backup object.
    User,
    /// The record names no maker, as after a backup without Kubernetes, or it names an unknown kind.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Maker {
    /// The name of the schedule, if one made the backup.
    #[must_use]
    pub fn schedule(&self) -> Option<&str> {
        match self {
            Self::Schedule { name } | Self::Automatic { name } => Some(name),
            Self::Operator | Self::User | Self::Unknown => None,
        }
    }

    /// Whether it was made by hand, with or without Kubernetes.
    #[must_use]
    pub fn is_person(&self) -> bool {
        matches!(self, Self::User | Self::Unknown)
    }

    /// Whether there is nothing to record.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        *self == Self::Unknown
    }
}

/// Makers by the ids of their backups.
pub type Makers = BTreeMap<String, Maker>;

/// What the `backup.json` of a backup says about its origin.
#[derive(Clone, Debug)]
pub struct StoredBackup {
    /// Its id.
    pub id: String,
    /// Who made it.
    pub made_by: Maker,
    /// When it began; none if that can't be read.
    pub started_at: Option<Timestamp>,
}

/// What one run of retention knows besides the backups themselves.
#[derive(Clone, Debug)]
pub struct Evidence {
    /// The name of the schedule whose retention runs.
    pub schedule: String,
    /// This schedule also deletes the backups that no schedule made, and those of the automatic schedule.
    pub is_heir: bool,
    /// It is the automatic schedule, which also deletes the backups that pgherd has made by itself.
    pub is_automatic: bool,
    /// When the PostgresCluster object was created.
    pub cluster_created_at: Timestamp,
    /// What the labels of the Backup objects say. They count first, so that a user can hand a backup to another schedule.
    pub labelled: Makers,
    /// [`Ownership::note`] of the last run of any schedule.
    pub noted: Makers,
}

/// Which backups fall under one schedule's retention.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ownership {
    /// The ids of the backups that it may delete when they expire.
    pub deletable: BTreeSet<String>,
    /// Those of them that the schedule did not make. They don't count for `keep_last`.
    pub extra: BTreeSet<String>,
    /// How many backups each other schedule has.
    pub of_other_schedules: BTreeMap<String, usize>,
    /// How many backups no schedule deletes, because nothing proves that it may.
    pub in_doubt: usize,
    /// What labels have said, where `backup.json` says something else. It must be stored, so that it outlives the Backup objects.
    pub note: Makers,
}

/// Sorts the backups of a store, which are given oldest first.
#[must_use]
pub fn decide_ownership(backups: &[StoredBackup], evidence: &Evidence) -> Ownership {
    let Evidence { labelled, noted, .. } = evidence;
    // A later backup may have completed after the Backup objects were read.
    let last_labelled = backups.iter().rposition(|backup| labelled.contains_key(&backup.id));
    let mut ownership = Ownership::default();
    for (position, backup) in backups.iter().enumerate() {
        let id = &backup.id;
        let maker = labelled.get(id).or_else(|| noted.get(id)).unwrap_or(&backup.made_by);
        if *maker != backup.made_by {
            ownership.note.insert(id.clone(), maker.clone());
        }
        match maker {
            Maker::Schedule { name } | Maker::Automatic { name } if *name == evidence.schedule => {
                ownership.deletable.insert(id.clone());
            }
            Maker::Schedule { name } => *ownership.of_other_schedules.entry(name.clone()).or_default() += 1,
            Maker::User if labelled.contains_key(id) || Some(position) > last_labelled => {}
            Maker::User if !is_given_up(backup, evidence) => ownership.in_doubt += 1,
            Maker::User | Maker::Operator | Maker::Automatic { .. }
                if evidence.is_heir || (evidence.is_automatic && *maker == Maker::Operator) =>
            {
                ownership.deletable.insert(id.clone());
                ownership.extra.insert(id.clone());
            }
            Maker::User | Maker::Operator | Maker::Automatic { .. } => {}
            Maker::Unknown => ownership.in_doubt += 1,
        }
    }
    ownership
}

/// Users give up a backup of their own by deleting its Backup object. If the PostgresCluster is newer than the backup, the object may
/// have been lost with the namespace instead.
fn is_given_up(backup: &StoredBackup, evidence: &Evidence) -> bool {
    let was_scheduled = backup.made_by.schedule().is_some();
    !was_scheduled && backup.started_at.is_some_and(|at| at.as_second() > evidence.cluster_created_at.as_second())
}
