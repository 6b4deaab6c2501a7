//! Whether an instance's data can be brought to another major version.

use serde::{Deserialize, Serialize};

/// `POST /v2/upgrade-check`: can it be brought there? Asked again and again until the answer is there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeQuestion {
    /// The major version of PostgreSQL.
    pub version: u32,
    /// The [`UpgradeLosses::name`] that the user has accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted_losses: Option<String>,
}

/// The answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UpgradeAnswer {
    /// It is being looked at.
    Checking,
    /// pg_upgrade found nothing in its way, and the upgrade loses nothing that the user has not accepted.
    Possible,
    /// What is, and what would help.
    Refused(String),
    /// Only the user's consent is missing.
    Loses(UpgradeLosses),
}

/// The data that an upgrade would lose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeLosses {
    /// The word by which a consent names exactly these losses, such as `subscriptions-5d41a0`.
    pub name: String,
    /// A sentence for the user.
    pub description: String,
}

/// What an instance says of a data directory that pg_upgrade made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeReport {
    /// The system identifier of the data that it was made from.
    pub former_system_id: String,
    /// Its major version of PostgreSQL.
    pub version: u32,
    /// Why the new version failed when it first ran on this data. A pod with its image tries again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// What failed after pg_upgrade and is left to the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
