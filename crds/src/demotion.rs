//! The value of the annotation `pgherd.dev/handover`. The plugin writes it on a demoted PostgresCluster, and the operator keeps it on
//! the volume claims, which outlive that object.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// That a cluster was demoted, and what has become of its token. As text it is JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DemotionNote {
    /// The token of `status.handover`.
    pub token: String,
    /// The standby to which the plugin has given the token, as `NAMESPACE/NAME (UID)`. Its promotion may never have begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_to: Option<String>,
    /// The standby that was promoted with the token, as `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_by: Option<String>,
}

impl fmt::Display for DemotionNote {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        serde_json::json!(self).fmt(formatter)
    }
}

impl FromStr for DemotionNote {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_str(text)
    }
}
