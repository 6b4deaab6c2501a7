//! The token of a planned move: the last WAL record of a demoted cluster, which no archive gets.
//!
//! A server that archives ends its segment before a clean stop, so its shutdown checkpoint is the only record of the next segment. The token
//! holds that segment's header and that record. The record names the position of the record before it, so PostgreSQL replays it only after
//! all earlier WAL. The token holds no data of the user, and is not a secret.

use std::{fmt, str::FromStr};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{lsn::Lsn, timeline::TimelineId};

/// Names the format. What follows is the URL-safe Base64 of the WAL's bytes and of their CRC-32C.
const PREFIX: &str = "pgherd1-";

/// `SizeOfXLogLongPHD`: the first record of a segment begins here.
const HEADER_BYTES: usize = 40;

/// `xl_info` and `xl_rmid` of a shutdown checkpoint, and their offset in the segment.
const SHUTDOWN: ([u8; 2], usize) = ([0, 0], HEADER_BYTES + 16);

/// No shutdown checkpoint ends later than this in its segment.
pub const MAX_TOKEN_BYTES: usize = 256;

/// The proof that a demoted source has stopped.
#[derive(Clone, PartialEq, Eq)]
pub struct DemotionToken {
    wal: Vec<u8>,
    timeline: TimelineId,
    segment_start: Lsn,
    system_id: u64,
}

/// Why a text is no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not a complete token: copy all of status.handover of the demoted cluster, which begins with {PREFIX}")]
pub struct ParseTokenError;

impl DemotionToken {
    /// Takes the first bytes of a segment. None unless its first record is a shutdown checkpoint.
    #[must_use]
    pub fn of_segment(head: &[u8]) -> Option<Self> {
        let u32_at = |at: usize| Some(u32::from_le_bytes(*head.get(at..)?.first_chunk()?));
        let u64_at = |at: usize| Some(u64::from_le_bytes(*head.get(at..)?.first_chunk()?));
        let length = HEADER_BYTES.checked_add(usize::try_from(u32_at(HEADER_BYTES)?).ok()?)?;
        let wal = head.get(..length).filter(|wal| wal.len() <= MAX_TOKEN_BYTES)?;
        (*wal.get(SHUTDOWN.1..)?.first_chunk()? == SHUTDOWN.0).then_some(())?;
        Some(Self {
            wal: wal.to_vec(),
            timeline: TimelineId(u32_at(4)?),
            segment_start: Lsn(u64_at(8)?),
            system_id: u64_at(24)?,
        })
    }

    /// The timeline on which the demoted cluster has stopped.
    #[must_use]
    pub fn timeline(&self) -> TimelineId {
        self.timeline
    }

    /// The database system identifier of the demoted cluster.
    #[must_use]
    pub fn system_id(&self) -> String {
        self.system_id.to_string()
    }

    /// A short name, such as `1-9000028`, that no other token of the cluster has. Object keys contain it, so it must not change.
    #[must_use]
    pub fn id(&self) -> String {
        format!("{}-{:X}", self.timeline.0, self.begin().0)
    }

    /// Where the record begins.
    #[must_use]
    pub fn begin(&self) -> Lsn {
        Lsn(self.segment_start.0.saturating_add(HEADER_BYTES as u64))
    }

    /// The position of a server that has replayed the record.
    #[must_use]
    pub fn end(&self) -> Lsn {
        Lsn(self.segment_start.0.saturating_add(self.wal.len().next_multiple_of(8) as u64))
    }

    /// The segment as the demoted primary has it.
    #[must_use]
    pub fn build_segment(&self, segment_bytes: usize) -> Vec<u8> {
        let mut segment = self.wal.clone();
        segment.resize(segment_bytes, 0);
        segment
    }
}

impl fmt::Display for DemotionToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let checked = [self.wal.as_slice(), &crc32c::crc32c(&self.wal).to_le_bytes()].concat();
        write!(f, "{PREFIX}{}", URL_SAFE_NO_PAD.encode(checked))
    }
}

impl fmt::Debug for DemotionToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DemotionToken(timeline {}, {})", self.timeline.0, self.begin())
    }
}

impl FromStr for DemotionToken {
    type Err = ParseTokenError;

    /// Ignores white space, because editors and terminals break long lines.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text: String = text.split_whitespace().collect();
        let read = || {
            let bytes = URL_SAFE_NO_PAD.decode(text.strip_prefix(PREFIX)?).ok()?;
            let (wal, checksum) = bytes.split_last_chunk()?;
            Self::of_segment(wal).filter(|token| token.wal == wal && crc32c::crc32c(wal).to_le_bytes() == *checksum)
        };
        read().ok_or(ParseTokenError)
    }
}

impl Serialize for DemotionToken {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for DemotionToken {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The first bytes of a segment of the database system 7 with a record of 114 bytes.
    fn head(timeline: u32, start: u64) -> Vec<u8> {
        let mut head = vec![0; MAX_TOKEN_BYTES];
        head[4..8].copy_from_slice(&timeline.to_le_bytes());
        head[8..16].copy_from_slice(&start.to_le_bytes());
        (head[24], head[HEADER_BYTES], head[150]) = (7, 114, 9);
        head
    }

    pub(crate) fn token(timeline: u32, start: u64) -> DemotionToken {
        DemotionToken::of_segment(&head(timeline, start)).unwrap()
    }

    #[test]
    fn a_token_gives_its_segment_back_even_after_its_line_was_broken() {
        let mut text = token(3, 0xC0_0000).to_string();
        text.insert_str(80, "\r\n  ");
        let read: DemotionToken = text.parse().unwrap();
        assert_eq!((read.timeline(), read.begin(), read.end()), (TimelineId(3), Lsn(0xC0_0028), Lsn(0xC0_00A0)));
        assert_eq!((read.system_id().as_str(), read.build_segment(MAX_TOKEN_BYTES)), ("7", head(3, 0xC0_0000)));
    }

    #[test]
    fn a_token_that_is_cut_or_has_a_wrong_character_is_refused() {
        let text = token(3, 0xC0_0000).to_string();
        for at in 0..text.len() {
            let other = if &text[at..=at] == "B" { "C" } else { "B" };
            assert!(text[..at].parse::<DemotionToken>().is_err(), "cut at {at}");
            assert!(
                [&text[..at], other, &text[at + 1..]].concat().parse::<DemotionToken>().is_err(),
                "changed at {at}"
            );
        }
    }

    #[test]
    fn only_a_shutdown_checkpoint_makes_a_token() {
        let mut online = head(1, 0);
        online[SHUTDOWN.1] = 0x10;
        assert_eq!(DemotionToken::of_segment(&online), None);
        assert_eq!(DemotionToken::of_segment(&[0; MAX_TOKEN_BYTES]), None);
    }
}
