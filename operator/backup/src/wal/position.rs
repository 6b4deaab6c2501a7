//! A segment's name as a number, so that sets of segments can be kept as [ranges](Runs).

use pgherd_core::{
    backup::record::{AGE_SUFFIX, ClusterLocation},
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use super::{WalName, segment_name};

/// The 24 hexadecimal digits of a segment's name as a number. Keys sort in the same order.
pub(crate) type Position = u128;

/// A set of segments. Those of an archive are mostly consecutive, so a long archive takes little memory.
pub(crate) type Runs = rangemap::RangeSet<Position>;

/// None for a name that is not that of a whole segment.
pub(crate) fn parse_position(name: &str) -> Option<Position> {
    let is_segment = matches!(WalName::parse(name), Ok(WalName::Segment { partial: false, .. }));
    Position::from_str_radix(name, 16).ok().filter(|_| is_segment)
}

/// None for anything but the proper key of a whole segment.
pub(crate) fn parse_key(location: &ClusterLocation, key: &str) -> Option<Position> {
    let key = key.strip_suffix(AGE_SUFFIX).unwrap_or(key);
    let name = key.rsplit('/').next()?.strip_suffix(".zst")?;
    parse_position(name).filter(|_| location.wal_key(name) == key)
}

/// The segment that holds `lsn`.
pub(crate) fn find_position(timeline: TimelineId, lsn: Lsn, segment_bytes: u64) -> Position {
    parse_position(&segment_name(timeline, lsn, segment_bytes)).unwrap_or(0)
}

/// The segment's timeline and its number on it. None if no segment of this size has such a name.
pub(crate) fn find_number(position: Position, segment_bytes: u64) -> Option<(TimelineId, u64)> {
    let per_log = (1 << 32) / segment_bytes.max(1);
    let [timeline, log, segment] = [64, 32, 0].map(|shift| (position >> shift) as u32);
    (u64::from(segment) < per_log).then(|| (TimelineId(timeline), u64::from(log) * per_log + u64::from(segment)))
}

pub(crate) fn render_name(position: Position) -> String {
    format!("{position:024X}")
}

/// The text after which a listing begins with this segment. None for the position 0, which stands for the whole archive.
pub(crate) fn render_start(location: &ClusterLocation, from: Position) -> Option<String> {
    // Without its suffix, the key sorts right before the segment's own.
    location.wal_key(&render_name(from)).strip_suffix(".zst").filter(|_| from != 0).map(str::to_owned)
}
