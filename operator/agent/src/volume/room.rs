//! Room on the volumes: a server that finds no space for WAL dies at once, again and again. It is not started before there
//! is some, and goes on by itself when the volume was grown. Deletes nothing.

use std::path::Path;

use nix::sys::statvfs::{Statvfs, statvfs};
use pgherd_backup::os::widen;
use pgherd_core::agent_api::VolumeRoom;

use super::VolumeError;
use crate::{base::layout::Layout, volume::wal_dir::observe_segment_bytes};

/// One to finish recovery in, one to go on.
const NEEDED_SEGMENTS: u64 = 2;
const DEFAULT_SEGMENT_BYTES: u64 = 16 << 20;
/// With less than this part of the volume free it is nearly full, but never with more free than this many bytes.
const SCARCE_PART: u64 = 10;
const SCARCE_AT_MOST: u64 = 10 << 30;
/// It is no more once so many times as much is free: WAL comes and goes, and what is shown must not flicker.
const AMPLE: u64 = 2;

/// Size of the file system there and what an unprivileged process may still write, in bytes; None when it does not say.
#[must_use]
pub fn observe_room(volume: &Path) -> Option<VolumeRoom> {
    let found = statvfs(volume).ok()?;
    let bytes = |blocks| widen(blocks).saturating_mul(found.fragment_size());
    let free = bytes(found.blocks_available());
    Some(VolumeRoom { size: bytes(found.blocks()), free, reserved: bytes(found.blocks_free()).saturating_sub(free) })
}

/// Whether another data directory of this size fits beside it; also where the file system does not say.
#[must_use]
pub fn has_room_for_another(layout: &Layout) -> bool {
    let used = |found: &Statvfs| found.blocks().saturating_sub(found.blocks_free());
    statvfs(&layout.volume).map_or(true, |found| found.blocks_available() >= used(&found))
}

/// Whether one of the volumes is nearly full, given whether it was so; as before where a file system does not say.
#[must_use]
pub fn observe_scarcity(layout: &Layout, segment_bytes: u64, before: bool) -> bool {
    [layout.volume.as_path(), layout.place_of_wal()].into_iter().any(|volume| {
        observe_room(volume).map_or(before, |room| is_scarce(room.size, room.free, segment_bytes, before))
    })
}

/// Whether the volume that WAL is written to is nearly full.
#[must_use]
pub fn is_wal_volume_scarce(layout: &Layout, segment_bytes: u64) -> bool {
    observe_room(layout.place_of_wal()).is_some_and(|room| is_scarce(room.size, room.free, segment_bytes, false))
}

fn is_scarce(size: u64, free: u64, segment_bytes: u64, before: bool) -> bool {
    let least = (size / SCARCE_PART).min(SCARCE_AT_MOST).max(NEEDED_SEGMENTS * segment_bytes);
    free < if before { AMPLE * least } else { least }
}

/// The message for a full volume.
#[must_use]
pub fn describe_full(layout: &Layout) -> String {
    format!("the volume is full: {} bytes free", observe_least(layout).unwrap_or_default())
}

/// Refuses while there is no room for a start.
pub fn validate_room(layout: &Layout) -> Result<(), VolumeError> {
    decide_room(observe_least(layout), observe_segment_bytes(&layout.pgdata))
}

/// What is free on the fuller one of the volumes: a server needs room on both.
fn observe_least(layout: &Layout) -> Option<u64> {
    [layout.volume.as_path(), layout.place_of_wal()]
        .into_iter()
        .filter_map(|volume| Some(observe_room(volume)?.free))
        .min()
}

fn decide_room(free: Option<u64>, segment_bytes: Option<u64>) -> Result<(), VolumeError> {
    let needed = NEEDED_SEGMENTS * segment_bytes.unwrap_or(DEFAULT_SEGMENT_BYTES);
    match free {
        Some(free) if free < needed => Err(VolumeError::Full { free, needed }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_needs_two_segments_and_the_refusal_says_what_is_free() {
        assert!(decide_room(Some(32 << 20), None).is_ok() && decide_room(None, None).is_ok());
        assert!(decide_room(Some(2 << 20), Some(1 << 20)).is_ok());
        assert!(decide_room(Some(32 << 20), Some(64 << 20)).is_err());
        let refused = decide_room(Some(4_096), None).unwrap_err().to_string();
        assert!(refused.starts_with("the volume is full: 4096 bytes free"), "{refused}");
    }

    #[test]
    fn a_volume_is_nearly_full_before_wal_finds_no_room_and_until_there_is_ample() {
        const MB: u64 = 1 << 20;
        let is_scarce = |size: u64, free: u64, before| is_scarce(size * MB, free * MB, 16 * MB, before);
        for (size, least) in [(400, 40), (100, 32), (10 << 10, 1 << 10), (4 << 20, 10 << 10)] {
            assert!(is_scarce(size, least - 1, false) && !is_scarce(size, least, false), "{size}");
            assert!(is_scarce(size, 2 * least - 1, true) && !is_scarce(size, 2 * least, true), "{size}");
        }
    }

    #[test]
    fn the_free_space_of_a_real_file_system_is_found() {
        let root = tempfile::tempdir().unwrap();
        assert!(observe_room(root.path()).is_some_and(|room| room.free > 0 && room.free <= room.size));
    }
}
