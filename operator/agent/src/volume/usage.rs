//! Says what takes the room on the volumes.

use std::{cmp::Reverse, collections::BTreeMap, os::unix::fs::MetadataExt, path::PathBuf};

use walkdir::WalkDir;

use crate::base::layout::Layout;

/// The unit of a file's `blocks`.
const BLOCK_BYTES: u64 = 512;

/// The three largest folders or files, for people. What can't be read is left out.
pub(crate) fn describe_usage(layout: &Layout) -> String {
    let mut sizes = BTreeMap::<PathBuf, u64>::new();
    for volume in [Some(&layout.volume), layout.wal_volume.as_ref()].into_iter().flatten() {
        for entry in WalkDir::new(volume).min_depth(1).into_iter().flatten() {
            let depth = if entry.path().starts_with(&layout.pgdata) { 2 } else { 1 };
            let name = entry.path().iter().skip(volume.iter().count()).take(depth).collect();
            *sizes.entry(name).or_default() += entry.metadata().map_or(0, |found| found.blocks() * BLOCK_BYTES);
        }
    }
    let mut largest = Vec::from_iter(sizes);
    largest.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let describe = |(name, bytes): &(PathBuf, u64)| {
        let content = if name.ends_with("pgdata/base") { " (tables and indexes)" } else { "" };
        format!("{} MiB in {}{content}", bytes >> 20, name.display())
    };
    largest.iter().take(3).map(describe).collect::<Vec<_>>().join(", ")
}
