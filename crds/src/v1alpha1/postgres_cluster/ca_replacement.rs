//! The replacement of the cluster's certificate authority.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::CaPhase;

/// How far the last replacement of the cluster's CA has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CaReplacementStatus {
    /// The name that the annotation `pgherd.dev/replace-ca` has given to it.
    pub name: String,
    /// `Publishing` (both CAs become trusted), `AwaitingConfirmation` (give both to your clients), `Reissuing` (the certificates
    /// change), `Withdrawing` (the old CA and its sessions end) or `Completed`.
    pub phase: CaPhase,
    /// What it is waiting for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
