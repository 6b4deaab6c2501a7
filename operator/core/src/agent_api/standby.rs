//! What the operator and the agents of a standby cluster tell each other. A *follower* is an instance of a standby: it replays the WAL of
//! the source, and is no member until the standby is promoted.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::postgres::{demotion_token::DemotionToken, lsn::Lsn, shutdown::Shutdown, timeline::TimelineId};

/// The recovery of [`super::Bootstrap::Recovery`] does not end by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StandbyConfig {
    /// It ends once a follower meets this promotion target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promote: Option<PromotionTarget>,
    /// The source is a running server instead of an archive. The bootstrap is `Initdb` then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<SourceServerConfig>,
    /// The standby of an archive also streams from the source. This is the folder with `uri` and `ca.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream_secret_dir: Option<String>,
}

/// What a follower needs to know about a running source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SourceServerConfig {
    /// The folder with `uri` and `ca.crt`.
    pub secret_dir: String,
    /// The system identifier of the database for which the user accepts another sort order.
    pub accepted_sort_order: Option<String>,
    /// The roles that get a generated password at the promotion.
    pub generated_passwords: Vec<String>,
}

/// What a follower must have before it may be promoted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PromotionTarget {
    /// A commit of this time, or a later one.
    Reached(Timestamp),
    /// The last record of the demoted source.
    #[serde(rename = "handover")]
    DemotionToken(DemotionToken),
    /// The last record of a source server that the user has stopped.
    Shutdown(Shutdown),
}

impl fmt::Display for PromotionTarget {
    /// Timeline histories store this text, so it must not change.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reached(time) => write!(f, "reached {time}"),
            Self::DemotionToken(token) => write!(f, "handover {token}"),
            Self::Shutdown(stop) => write!(f, "shutdown at {} on timeline {}", stop.checkpoint, stop.timeline.0),
        }
    }
}

/// What a follower says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FollowerStatus {
    /// What its volume holds.
    pub stage: FollowerStage,
    /// How far it is, even while its PostgreSQL is down. None without data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached: Option<Reached>,
    /// Why it does not follow the source at present.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Trouble>,
    /// The promotion target that it has read, and whether it meets that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<(PromotionTarget, PromotionVerdict)>,
    /// The end of the WAL on a source server, while that server answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_lsn: Option<Lsn>,
    /// What it has found in its copy of a source server. None until it has looked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readiness: Option<Readiness>,
    /// Only where the standby names both an archive and a server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<StreamReport>,
    /// Says which folders on its volume have commits that the source has discarded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_commits: Option<String>,
}

/// How a follower with both ways gets its WAL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamReport {
    /// Why it follows the archive. None while it streams.
    #[serde(rename = "obstacle", default, skip_serializing_if = "Option::is_none")]
    pub blocker: Option<String>,
    /// A promotion would lose the commits of at most so many whole seconds.
    pub seconds_at_risk: u32,
}

/// What a promotion would change. Each entry of the lists is a sentence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Readiness {
    /// These block a planned promotion.
    #[serde(rename = "obstacles")]
    pub blockers: Vec<String>,
    /// These don't.
    pub differences: Vec<String>,
    /// None while that is not known.
    #[serde(rename = "wayBack", skip_serializing_if = "Option::is_none")]
    pub failback: Option<super::FailbackNeeds>,
}

/// What the volume of a follower holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FollowerStage {
    /// Nothing that can follow yet.
    #[default]
    Empty,
    /// Data that replays the source's WAL.
    Following,
    /// Data whose promotion has begun. It may be on a timeline of its own, so it never follows again.
    Promoting,
    /// A member of the cluster that was promoted for this very target before.
    Promoted,
}

/// How far a follower has replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Reached {
    /// The timeline of the last record.
    pub timeline: TimelineId,
    /// The end of that record.
    pub lsn: Lsn,
    /// It has every commit that the source had acknowledged by this time of the source's clock.
    pub time: Timestamp,
}

/// Why a follower does not follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Trouble {
    /// The cause, for programs.
    pub kind: TroubleKind,
    /// The cause, as a message.
    pub message: String,
}

/// The causes, the most pressing one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TroubleKind {
    /// The volume holds a standby that was promoted, and nothing shows that the source has its commits.
    PromotedData,
    /// The source server refuses the follower, or must not be followed.
    ServerUnusable,
    /// The data can't follow the source server, which is copied again only on request.
    CopyNeeded,
    /// No host of the source server answers as a primary.
    ServerUnreachable,
    /// Requests to the source's object store fail, or it holds nothing of this database.
    ArchiveUnreadable,
    /// The follower needs a new copy, and can't make one.
    CopyFailing,
    /// The archive lacks WAL, and has no backup from after the gap.
    WalMissing,
    /// The source's name now belongs to another database system, as after a major upgrade.
    SourceReplaced,
    /// The source has noted in its archive that it archives elsewhere now.
    SourceMoved,
    /// The archive has the WAL, but PostgreSQL does not replay it.
    ReplayStalled,
    /// A new copy is being made. The old data serves reads meanwhile.
    CopyingAnew,
}

/// Whether a follower meets a promotion target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PromotionVerdict {
    /// It may be promoted.
    Met,
    /// Not yet, for this reason.
    Pending(String),
    /// It never will, for this reason.
    Refused(String),
}

/// What the archive of a demoted cluster says about its token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TokenState {
    /// The standby with this namespace and name was promoted with it.
    UsedBy(String),
    /// No standby has noted a use, and none can from now on. A standby that may only read the archive could still have used it.
    Withdrawn,
    /// The archive could not be asked, for this reason.
    Unknown(String),
}
