//! What the controllers tell a Job that deletes backups from a store. Names no secret, only the folders that secrets are
//! mounted at.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::backup::{
    maker::{Evidence, Maker, Makers},
    record::ClusterLocation,
    retention::RetentionPolicy,
};
use serde::{Deserialize, Serialize};

/// What one run deletes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PruneJobConfig {
    /// Where.
    pub location: ClusterLocation,
    /// The cluster's `status.origin`. The run stops if another cluster has taken over the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The policy; none: only what is asked for by id goes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<PolicyConfig>,
    /// Ids that stay whatever the policy says.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pinned: Vec<String>,
    /// Ids that go whatever the policy says, unless they are in use or the newest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doomed: Vec<String>,
    /// Ids of backups that were found unusable: they keep nothing else from staying.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<String>,
    /// Ids of backups of which Kubernetes says that they are here, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<String>,
    /// The schedule whose retention this is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<ScheduleConfig>,
    /// What the run is for, in words of the controller; it comes back with the outcome's Job.
    pub ran_for: String,
}

/// What Kubernetes knows about which backups are a schedule's own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleConfig {
    pub name: String,
    /// When the PostgresCluster object was made, in seconds since 1970.
    pub cluster_created_at: i64,
    /// The ids of all Backup objects, grouped by their makers. The whole configuration must fit into an annotation.
    #[serde(default)]
    pub makers: Vec<(Maker, Vec<String>)>,
    /// This schedule also deletes the backups that no schedule made.
    #[serde(default)]
    pub is_heir: bool,
    /// It is the automatic schedule, which deletes no WAL from before its first backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_automatic: bool,
    /// Ids of the Backups with `walRetention: Own`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own_wal_only: Vec<String>,
    /// Ids of the Backups with `walRetention: All`. All others keep what their `backup.json` says.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all_wal: Vec<String>,
}

impl ScheduleConfig {
    /// Joins it with the makers that earlier runs have noted in the store.
    #[must_use]
    pub fn build_evidence(&self, noted: Makers) -> Evidence {
        let labelled = self.makers.iter().flat_map(|(maker, ids)| ids.iter().map(|id| (id.clone(), maker.clone())));
        Evidence {
            schedule: self.name.clone(),
            is_heir: self.is_heir,
            is_automatic: self.is_automatic,
            cluster_created_at: Timestamp::from_second(self.cluster_created_at).unwrap_or(Timestamp::MAX),
            labelled: labelled.collect(),
            noted,
        }
    }
}

/// [`RetentionPolicy`] as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyConfig {
    /// Keep this many.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_last: Option<u32>,
    /// Keep this window, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_for_seconds: Option<i64>,
}

impl From<PolicyConfig> for RetentionPolicy {
    fn from(config: PolicyConfig) -> Self {
        Self { keep_last: config.keep_last, keep_for: config.keep_for_seconds.map(SignedDuration::from_secs) }
    }
}

impl From<RetentionPolicy> for PolicyConfig {
    fn from(policy: RetentionPolicy) -> Self {
        Self { keep_last: policy.keep_last, keep_for_seconds: policy.keep_for.map(|window| window.as_secs()) }
    }
}
