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

/// Reads a key of [`ClusterLocation::wal_key`] below `folder`, which is the archive's `wal/`. None for anything but a whole segment.
///
/// A long archive has millions of keys, so this allocates nothing.
pub(crate) fn parse_key(folder: &str, key: &str) -> Option<Position> {
    let path = key.strip_suffix(AGE_SUFFIX).unwrap_or(key).strip_prefix(folder)?.strip_suffix(".zst")?;
    let (timeline, rest) = path.split_at_checked(8)?;
    let (log, rest) = rest.strip_prefix('/')?.split_at_checked(8)?;
    let name =
        rest.strip_prefix('/').filter(|name| name.strip_prefix(timeline).is_some_and(|it| it.starts_with(log)))?;
    parse_position(name)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{layout::ObjectKind, store::fake::FakeStore};

    #[tokio::test]
    async fn only_the_proper_key_of_a_whole_segment_has_a_position() {
        let (location, name) = (FakeStore::start().location(), "0000000200000001000000FE");
        let (folder, key) = (ObjectKind::Wal.folder(&location), location.wal_key(name));
        for proper in [&key, &location.sealed_wal_key(name).unwrap()] {
            assert_eq!(parse_key(&folder, proper), Some(0x2_0000_0001_0000_00FE), "{proper}");
        }
        for other in [
            key.replace("/00000002/", "/00000003/"),
            key.replace("/00000001/", "/00000002/"),
            key.replace("/00000001/", "/00000001/more/"),
            key.replace(".zst", ""),
            key.replace("/wal/", "/wal/ü"),
            location.wal_key(&format!("{name}.partial")),
            location.wal_key("00000002.history"),
        ] {
            assert_eq!(parse_key(&folder, &other), None, "{other}");
        }
    }
}
