//! A standby cluster: a recovery that keeps following its source until it is promoted.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ClientLockout, FormerServerStatus, PostgresClusterSpec, StandbyPhase, StandbyWay, WayBackStatus};

/// The recovery does not end. The instances keep replaying the source's WAL, and serve reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Standby {
    /// Ends the standby, once it has what is named here. The cluster then takes writes. This does not stop the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promote: Option<Promote>,
}

/// What a standby must have before it takes writes; exactly one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.reached), has(self.handover), has(self.controlData)].filter(x, x).size() == 1").message("give exactly one of reached, after a disaster, and handover or controlData, for a planned move"))]
pub struct Promote {
    /// After a disaster: the time that the standby must have reached, usually `status.standby.reachedTime`. Later commits are kept too
    /// if the source's archive has them. The time needs a zone.
    #[x_kube(validation = Rule::new("self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)? ?(Z|UTC|GMT|[+-][0-9]{2}(:?[0-9]{2})?)$')").message("reached must be a time with a zone, such as 2026-11-22T02:00:00Z; status.standby.reachedTime shows how far the standby is"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50))]
    pub reached: Option<String>,
    /// For a planned move: the token in `status.handover` of the demoted source. The standby is promoted only after it has proved
    /// that nothing is missing.
    #[x_kube(validation = Rule::new("self.startsWith('pgherd1-')").message("handover must be the token in status.handover of the retired source, which begins with pgherd1-"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 500))]
    pub handover: Option<String>,
    /// For a planned move from `from.connectionSecretRef`: the output of `LC_ALL=C pg_controldata` for the stopped source. The standby
    /// is promoted only after it has proved that nothing is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 10_000))]
    pub control_data: Option<String>,
}

/// How far a standby is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// `Following`, `Promoting` or `Promoted`.
    pub phase: StandbyPhase,
    /// The furthest instance has every commit that the source had acknowledged by this time, RFC 3339. It is the time of the last
    /// replayed commit, so it stands still while the source is idle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub reached_time: Option<String>,
    /// The WAL position of that instance, such as 0/3000060.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached_lsn: Option<String>,
    /// The source's timeline at that position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// The system identifier of the database that it follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// With both `from.objectStore` and `from.connectionSecretRef`: `Stream` if an instance streams from the source, and otherwise
    /// `Archive`. The condition `Standby` then says why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<StandbyWay>,
    /// With both: a promotion would now lose the commits of at most so many seconds, rounded down. While the standby follows the
    /// archive, it also grows if the source is idle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_at_risk: Option<u32>,
    /// With only `from.connectionSecretRef`: the bytes of WAL that the source has written and that instance has not replayed. It is absent
    /// while the source is unreachable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<i64>,
    /// With only `from.connectionSecretRef`: what will be different from the source after the promotion.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// With only `from.connectionSecretRef`: the source's clients that the promotion would lock out. They don't block it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lockouts: Vec<ClientLockout>,
    /// With only `from.connectionSecretRef`: whether the source could follow this cluster after the promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_back: Option<WayBackStatus>,
    /// After the promotion, while the spec has `from.connectionSecretRef` and instances run: what has become of that server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_server: Option<FormerServerStatus>,
    /// The Backup that was made right after the promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

impl PostgresClusterSpec {
    /// `bootstrap.recovery.target.standby`.
    #[must_use]
    pub fn standby(&self) -> Option<&Standby> {
        self.bootstrap.as_ref()?.recovery.as_ref()?.target.as_ref()?.standby.as_ref()
    }

    /// The name in `bootstrap.recovery.from.connectionSecretRef`, if that server is the only source.
    #[must_use]
    pub fn source_server_secret(&self) -> Option<&str> {
        let from = &self.bootstrap.as_ref()?.recovery.as_ref()?.from;
        Some(&from.connection_secret_ref.as_ref().filter(|_| from.object_store.is_none())?.name)
    }

    /// The same name, if the source's archive is named beside it.
    #[must_use]
    pub fn stream_secret(&self) -> Option<&str> {
        let from = &self.bootstrap.as_ref()?.recovery.as_ref()?.from;
        Some(&from.connection_secret_ref.as_ref().filter(|_| from.object_store.is_some())?.name)
    }
}

impl super::PostgresCluster {
    /// It is a standby that has not been promoted yet.
    #[must_use]
    pub fn is_standby(&self) -> bool {
        self.spec.standby().is_some() && self.status.as_ref().is_none_or(|status| status.system_id.is_none())
    }
}
