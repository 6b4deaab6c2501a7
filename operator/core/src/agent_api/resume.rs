//! What the operator and the agents tell each other about `spec.backup.restoreOnCreate`. See [`crate::backup::resume`].

use serde::{Deserialize, Serialize};

use super::EmptyStartRefusal;
use crate::backup::resume::ResumeBlocker;

/// A living cluster looks for liveness probes this often, in milliseconds. Newcomers of later versions rely on it, so it must never grow.
pub const LIVENESS_PROBE_INTERVAL_MS: u64 = 30_000;

/// The settings of a cluster that has the field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ResumeConfig {
    /// The field is `IfFound`, and not `Always`.
    pub may_start_empty: bool,
    /// The user has answered every [`crate::backup::resume::Doubt`] for this object.
    pub restores_anyway: bool,
    /// The spec has a migration.
    pub is_migrating: bool,
    /// What `current.json` has to say.
    pub presence: Presence,
    /// [`LIVENESS_PROBE_INTERVAL_MS`], except in tests. All waits of a takeover are derived from it.
    pub interval_ms: u64,
}

impl Default for ResumeConfig {
    fn default() -> Self {
        Self {
            may_start_empty: true,
            restores_anyway: false,
            is_migrating: false,
            presence: Presence::Serving,
            interval_ms: LIVENESS_PROBE_INTERVAL_MS,
        }
    }
}

/// What a cluster tells newcomers about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// It answers every liveness probe, so silence means that it is lost.
    Serving,
    /// It hibernates or is demoted, so silence means nothing.
    #[serde(rename = "Resting")]
    CleanShutdown,
    /// It has no record, so nobody takes over. One of its agents is too old to answer a liveness probe.
    Withheld,
}

/// What an agent reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ResumeStatus {
    /// Its configuration has the field.
    pub is_configured: bool,
    /// On the first holder: why it neither restores nor starts empty.
    #[serde(rename = "obstacle", skip_serializing_if = "Option::is_none")]
    pub blocker: Option<ResumeBlocker>,
    /// On the first holder of a cluster without the field: why it does not start empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<EmptyStartRefusal>,
    /// On the holder: what it found when it last brought `current.json` up to date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standing: Option<Standing>,
}

/// Whether the object store names this cluster's database as the one to restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// It does.
    Serving,
    /// It does, and has the clean-shutdown marker.
    #[serde(rename = "Resting")]
    CleanShutdown,
    /// It names the database with this system identifier.
    OtherDatabase(String),
    /// Another cluster owns the archive.
    Displaced,
    /// The store has failed with this error.
    Unknown(String),
}
