//! What a Job of the mirror is told, and how it says that it has ended.

use std::collections::BTreeSet;

use jiff::Timestamp;
use pgherd_core::backup::{
    mirror::KnownTime,
    record::{ClusterLocation, StoreConfig},
};
use serde::{Deserialize, Serialize};

use super::prune::config::PolicyConfig;

/// What one run is told. It names no secret, only the folders in which secrets are mounted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MirrorJobConfig {
    /// The cluster's folder in the first store.
    pub location: ClusterLocation,
    /// The cluster's `status.origin`. The run stops if another cluster has taken over the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    pub mirror: StoreConfig,
    /// Without a retention, the mirror keeps everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<PolicyConfig>,
    /// The ids of the backups that were found unusable.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub damaged: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_time: Option<KnownTime>,
    /// The controller's hash of the settings, which it reads back when the Job has ended.
    #[serde(default)]
    pub ran_for: String,
}

impl MirrorJobConfig {
    /// The cluster's folder in the mirror.
    #[must_use]
    pub fn target(&self) -> ClusterLocation {
        ClusterLocation { store: self.mirror.clone(), ..self.location.clone() }
    }
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "camelCase")]
pub enum MirrorJobOutcome {
    Completed(MirrorSummary),
    /// The next run goes on with what was copied.
    Failed {
        error: String,
    },
}

/// What the mirror holds after a run. Times are in RFC 3339.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MirrorSummary {
    pub earliest_time: Option<String>,
    pub latest_time: Option<String>,
    pub backups: u32,
    pub gaps: u32,
    pub credentials_expire_at: Option<Timestamp>,
}
