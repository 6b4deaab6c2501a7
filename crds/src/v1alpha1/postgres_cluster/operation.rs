//! The record of a long change, in `status.operations`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{OperationKind, OperationPhase};
use crate::{Reason, consent::Offer};

/// A long change of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    /// It stays the same from the beginning of the operation to its end.
    pub id: String,
    /// `Switchover`, `Rollout`, `Rebuild`, `Restore`, `DatabaseRestore`, `Undo`, `Take`, `Upgrade`, `Migration` or `CaReplacement`.
    pub kind: OperationKind,
    /// What the operation replaces or reads: the old primary, the old data directory, the old major version, or the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// What the operation is to reach, such as a pod, a time or a major version.
    pub target: String,
    /// `Pending` or `Running`. At the end it is `Completed`, `Refused` (nothing was changed), `Failed`, or `Cancelled` (it is no
    /// longer requested).
    pub phase: OperationPhase,
    /// The present step, or the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// The instance that does the work. Its entry in `status.members` says how many bytes it has copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    /// What keeps the operation from going on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blockers: Vec<Blocker>,
    /// When it was first seen, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    pub started_at: String,
    /// When it ended, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub ended_at: Option<String>,
}

/// Something that keeps an operation from going on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Blocker {
    /// A status word.
    pub reason: String,
    /// What is in the way.
    pub message: String,
    /// The commands or SQL statements that help, one in each entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<String>,
    /// The annotation with which you can accept a loss instead, as `KEY=VALUE`. `kubectl pgherd accept` writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consent: Option<String>,
}

impl Blocker {
    /// The first line of the text is the message, and each further line is a command.
    #[must_use]
    pub fn new(reason: Reason, text: &str) -> Self {
        let mut lines = text.lines().map(str::to_owned);
        Self {
            reason: reason.to_string(),
            message: lines.next().unwrap_or_default(),
            commands: lines.collect(),
            consent: Offer::list_in(text).next().map(|offer| offer.to_string()),
        }
    }
}

impl OperationKind {
    /// The plugin starts it in a pod, whose agent reports it.
    #[must_use]
    pub fn is_run(&self) -> bool {
        matches!(self, Self::Undo | Self::Take | Self::DatabaseRestore)
    }
}

impl OperationPhase {
    /// A phase that this release does not know has not ended.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        matches!(self, Self::Completed | Self::Refused | Self::Failed | Self::Cancelled)
    }
}
