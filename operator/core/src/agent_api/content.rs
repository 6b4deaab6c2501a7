//! What an agent has found on its data volume (I18). Only an agent that has looked can call a volume empty.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::InstanceStatus;

/// What a data volume holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum VolumeContent {
    /// The agent has not looked yet, or could not read the volume.
    Unknown,
    /// The volume has no data directory.
    Empty,
    /// The volume has only pgherd's own unfinished copy, to which no client has written.
    Unfinished,
    /// The volume has a complete data directory.
    Data,
    /// The volume has data that can't start. It may be the only copy of a database.
    Unusable(Defect),
}

/// Why data can't start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Defect {
    /// Its WAL is on a separate volume, and the pod has no such volume.
    WalNotMounted,
    /// The pod has a volume for WAL, but the data's WAL is not on it.
    WalLost,
    /// The pod's image has another major version of PostgreSQL.
    OtherVersion,
    /// pgherd did not make it, or can't read its own marker.
    Unrecognized,
    /// pg_rewind was interrupted.
    HalfRewound,
    /// It was moved aside, and its replacement is not complete.
    MovedAside,
    /// A restore in place has set it aside. The agent puts it back unless that restore goes on.
    AwaitsRestore,
}

impl VolumeContent {
    /// A new database on this volume would neither replace nor hide any data.
    #[must_use]
    pub fn is_vacant(self) -> bool {
        matches!(self, Self::Empty | Self::Unfinished)
    }
}

impl Defect {
    /// The data was given up while another instance served, so no election needs it.
    #[must_use]
    pub fn is_superseded(self) -> bool {
        matches!(self, Self::HalfRewound | Self::MovedAside)
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::WalNotMounted => "its WAL is on a separate volume, which the pod does not have",
            Self::WalLost => "its WAL is missing from the WAL volume",
            Self::OtherVersion => "it is of another major version than the pod's image",
            Self::Unrecognized => "pgherd does not recognize it as its own",
            Self::HalfRewound => "pg_rewind was interrupted",
            Self::MovedAside => "it was moved aside, and no new copy is complete",
            Self::AwaitsRestore => "a restore in place has set it aside",
        })
    }
}

impl InstanceStatus {
    /// What the volume holds. It is unknown if the agent does not say.
    #[must_use]
    pub fn volume_content(&self) -> VolumeContent {
        self.content.unwrap_or(VolumeContent::Unknown)
    }
}
