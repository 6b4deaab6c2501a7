//! What an instance reports of its divergent WAL.

use serde::{Deserialize, Serialize};

use super::InstanceStatus;
use crate::{
    backup::lost::LostBranch,
    cluster::removal::commits::TailStorage,
    postgres::{lsn::Lsn, timeline::TimelineId},
};

/// WAL of an earlier primary that never became part of the cluster's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DivergentTail {
    /// The timeline that was left.
    pub timeline: TimelineId,
    /// Where the history parted.
    pub from_lsn: Lsn,
    /// Where the old primary's WAL ended.
    pub to_lsn: Lsn,
    /// The object store's prefix under which its segments are kept; none if there is no store or the upload failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_at: Option<String>,
    /// Why it could not be kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Set if it has commits on which clients may rely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostBranch>,
    /// The WAL archive has got these commits too, so a recovery along `timeline` reaches them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_archived: bool,
    /// The safest place that has all of this WAL. None if nobody needs it and it was not saved.
    #[serde(rename = "custody", default, skip_serializing_if = "Option::is_none")]
    pub stored_in: Option<TailStorage>,
}

impl InstanceStatus {
    /// All divergent tails that the instance reports, newest first.
    pub fn divergent_tails(&self) -> impl Iterator<Item = &DivergentTail> {
        self.divergent.iter().chain(self.earlier_divergent.iter().rev())
    }
}
