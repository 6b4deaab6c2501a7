//! The failsafe acknowledgement, which keeps a primary in its role, and the seal, which ends its term.

use serde::{Deserialize, Serialize};

use super::ArchiveFinding;
use crate::{
    cluster::register::{MemberId, Term},
    postgres::{content::Content, lsn::Lsn, timeline::TimelineHistory},
};

/// `POST /v1/vouch`, from a holder that cannot reach the API server to each other instance: acknowledge it, and don't seal against
/// `term` for `for_ms`. Refused (409) by who has sealed a later term or knows of another holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailsafeRequest {
    /// The term that the asker leads.
    pub term: Term,
    /// The asker's pod.
    pub pod: String,
    /// Its UID.
    pub pod_uid: String,
    /// How long the acknowledgement is to last, in milliseconds from when it is given; never longer than a minute.
    pub for_ms: u64,
    /// The asker has been stalled for longer than is tolerated. A healthy replica that reaches the API server then refuses, so that it can
    /// take over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stalled: bool,
}

/// The sender takes no part in a failover against the holder of `term`. It is the answer to a [`FailsafeRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailsafeAck {
    /// The term whose holder is confirmed.
    pub term: Term,
    /// Who acknowledges; none while it has no data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberId>,
    /// How long it still lasts, in milliseconds.
    pub remaining_ms: u64,
}

/// `POST /v1/seal`: promise not to follow any term below `term`, then report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SealRequest {
    /// The register's `sealTerm`.
    pub term: Term,
    /// The member must replay the archive before it reports, even if a quorum could decide without that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replays_archive: bool,
}

impl From<Term> for SealRequest {
    fn from(term: Term) -> Self {
        Self { term, replays_archive: false }
    }
}

/// The answer to a seal, given only once the promise is on disk, the WAL receiver is gone and what was received is
/// replayed. It is what elections are decided on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SealReport {
    /// Who promised.
    pub member: MemberId,
    /// Its pod.
    pub pod: String,
    /// The promised term.
    pub sealed_term: Term,
    /// The highest term that it has followed or led. Raised once its WAL is known to lie on that term's history, and on
    /// disk before any WAL of that term is: of two members whose branches part, an election believes the one that has
    /// followed the higher term. 0 for a fresh copy that has followed nobody yet.
    pub term: Term,
    /// Its timeline and ancestors.
    pub history: TimelineHistory,
    /// Received and flushed.
    pub received_lsn: Lsn,
    /// Replayed.
    pub replayed_lsn: Lsn,
    /// What the archive has beyond that.
    #[serde(default)]
    pub archive: ArchiveFinding,
    /// The origin that its timeline's history names. None for a database that began with initdb.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Pages of its data directory have failed their checksum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_damaged: bool,
}

impl SealReport {
    /// What it holds. The beginning of a record that was received only in part does not count.
    #[must_use]
    pub fn content(&self) -> Content {
        Content { history: self.history.clone(), lsn: self.replayed_lsn }
    }

    /// How far its WAL reaches. A restarted replica forgets what it received before, but not what it replayed.
    #[must_use]
    pub fn reach(&self) -> Lsn {
        self.received_lsn.max(self.replayed_lsn)
    }
}
