//! How changes that need a restart reach the instances.

use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::v1alpha1::postgres_cluster::{RolloutPhase, UpgradePhase};

/// When instances restart for a change of the spec, such as another image or more `max_connections`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Updates {
    /// Who restarts them. Default: `Automatic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<UpdateStrategy>,
    /// Maintenance windows. Restarts begin only inside one, and are then finished even if it closes. Failovers, drains
    /// and `pgherd.dev/restart: now` don't wait for a window. Default: at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub windows: Option<Vec<UpdateWindow>>,
    /// Lets `version` be raised to another major version. Default: that is refused, so that no tool that raises versions can stop the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub major_version: Option<MajorVersion>,
    /// How the primary of a cluster with replicas gets a change. Default: `KeepData`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary_method: Option<PrimaryMethod>,
}

impl Updates {
    /// Whether a rollout switches over even if that loses unlogged rows or logical slots.
    #[must_use]
    pub fn always_switches_over(&self) -> bool {
        self.primary_method == Some(PrimaryMethod::Switchover)
    }
}

/// `KeepData`: pgherd switches over if that loses nothing. A primary with rows in unlogged tables, or with a logical slot of which no
/// replica has a usable copy, restarts in place instead, which pauses writes for longer. `Switchover`: pgherd always switches over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PrimaryMethod {
    /// A switchover, unless that would lose data.
    KeepData,
    /// A switchover in any case.
    Switchover,
}

/// Allows raising `version` to another major version. `InPlace`: pg_upgrade checks the data while the cluster serves.
/// Then the primary stops, upgrades its data and serves again, and the replicas follow. Default: a new major version is
/// refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MajorVersion {
    /// By pg_upgrade.
    InPlace,
}

/// The last major upgrade that was asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStatus {
    /// The new major version.
    pub version: u32,
    /// The old major version.
    #[serde(default)]
    pub from: u32,
    /// `Pending`, `Checking` or `Refused` (the cluster serves with the version that it has), `Stopping`, `Upgrading`, `Starting`, `Completed`, `Failed` (the
    /// cluster serves with the version that it had; the annotation `pgherd.dev/upgrade: retry` tries again), or `Cancelled` (the spec no longer asks for it).
    pub phase: UpgradePhase,
    /// The image of that version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// What the upgrade is waiting for, what blocks it, or what you still have to do after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The generation of the spec that asked for it.
    #[serde(default)]
    pub generation: i64,
    /// The generation of the spec since which `version` asks for an upgrade or a rollback that has not happened yet. The annotation
    /// `pgherd.dev/accept-loss` holds only for this request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_generation: Option<i64>,
    /// When the primary was asked to stop, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub started_at: Option<String>,
    /// When it served again, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub completed_at: Option<String>,
    /// The pod that keeps the old version's data until you set the annotation `pgherd.dev/upgrade: accept`. Until then,
    /// you can roll the upgrade back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
    /// The first Backup of the upgraded data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

/// `Automatic`: pgherd restarts the replicas one by one, and then the primary, as `primaryMethod` says. `Supervised`: it restarts the replicas, and the
/// primary waits for the annotation `pgherd.dev/switchover: any` (a single instance for `pgherd.dev/restart: now`). `OnDelete`: an instance restarts when somebody
/// deletes its pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UpdateStrategy {
    /// Replicas, then the primary.
    #[default]
    Automatic,
    /// Replicas; somebody decides about the primary.
    Supervised,
    /// Nobody, before somebody deletes pods.
    OnDelete,
}

/// A time that comes again and again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateWindow {
    /// When the window opens, as a cron expression with five fields: minute, hour, day of month, month, day of week.
    #[schemars(length(min = 6, max = 200))]
    pub schedule: String,
    /// How long the window stays open, such as 90m or 4h.
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,3}[mh]$')").message("duration must be a whole number with m or h, such as 90m or 4h"))]
    #[schemars(length(max = 5))]
    pub duration: String,
    /// IANA time zone, such as Europe/Berlin. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
}

/// The last change of the spec that needed instances to restart, or to take over parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolloutStatus {
    /// `Running`, `Pending` (it waits for a maintenance window, or for you), `Stopped` (it made no progress, and was
    /// undone) or `Completed`.
    pub phase: RolloutPhase,
    /// The generation of the spec that it brings.
    pub generation: i64,
    /// What is next, what is waited for, or why it stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// When the first instance restarted for it, RFC 3339; absent before and afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub started_at: Option<String>,
    /// The last restart that was asked for by the annotation `pgherd.dev/restart`, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub restarted_at: Option<String>,
    /// The fields of the spec that need a restart, as all instances ran with them after the last rollout that was completed.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "any_object")]
    pub worked: Map<String, Value>,
    /// The PostgreSQL image of that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worked_image: Option<String>,
    /// The same fields as they were when a rollout stopped: they are not tried again before one of them changes.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "any_object")]
    pub refused: Map<String, Value>,
}

fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}
