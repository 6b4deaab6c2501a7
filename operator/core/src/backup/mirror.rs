//! What the primary knows about its archive and a mirror's Job can't find out.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::postgres::{lsn::Lsn, timeline::TimelineId};

/// A time that the primary has read in its archived WAL, with the position of the last record there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownTime {
    /// The time in the WAL.
    pub time: Timestamp,
    /// The timeline of that record.
    pub timeline: TimelineId,
    /// The position of that record.
    pub lsn: Lsn,
}
