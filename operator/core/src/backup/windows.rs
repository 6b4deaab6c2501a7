//! How much is on its way to or from the object store at the same time. Pure.
//!
//! A hosted store answers late and gives each connection little, so speed comes from many requests at once. Each of them holds its
//! bytes in memory. A window is therefore as wide as its share of the container's memory allows. However little that is, a window
//! keeps a floor, which small pods are sized for.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

const MIB: u64 = 1 << 20;

/// What `spec.backup.parallelism` may be.
pub const PARALLELISM: RangeInclusive<u32> = 1..=128;

/// The size of an uploaded part, which is the smallest that S3 takes. Many small requests move more than a few large ones do in the
/// same memory.
pub const PART_BYTES: u64 = 5 * MIB;
/// The memory of one request of a restore, however long its range is: one frame, and the buffers of its connection.
const RANGE_MEMORY_BYTES: u64 = 4 * MIB;

/// What a process needs besides its windows: code, TLS, HTTP and compression.
const PROCESS_BYTES: u64 = 64 * MIB;
/// No process takes more than 512 MiB for a transfer, whatever its container has.
const MOST_BYTES: u64 = 512 * MIB - PROCESS_BYTES;

const PARTS: Width = Width { floor: 3, usual: 48 };
const RANGES: Width = Width { floor: 4, usual: 64 };
const WAL_FILES: u32 = 32;
const WAL_FLOOR_BYTES: u64 = 64 * MIB;
/// With this window, the archiver's process took 468 MB in the benchmark. A wider one would probably take it beyond 512 MiB.
const ARCHIVER_MOST_BYTES: u64 = 256 * MIB;
/// The least room for the WAL that waits for its place in a backup.
pub const HELD_WAL_FLOOR_BYTES: u64 = MIB;

/// Numbers of requests.
struct Width {
    /// Memory never narrows the window below this.
    floor: u64,
    /// The window where memory is ample and the user says nothing.
    usual: u32,
}

/// Who else needs the container's memory during a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beside {
    /// PostgreSQL does not run here: a backup's Job, or a restore's download.
    Nobody,
    /// PostgreSQL replays a restore's WAL, and has no clients yet.
    Replay,
    /// PostgreSQL serves clients, as a primary or as a replica.
    Server,
}

/// What a process may spend on the object store. The default knows of no memory, and so gives every window its floor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TransferBudget {
    /// The container's memory in bytes, if it is known.
    pub memory: Option<u64>,
    /// `spec.backup.parallelism`. It takes the place of the usual number of requests, and memory bounds it in the same way.
    pub parallelism: Option<u32>,
}

/// The WAL files that are archived or fetched ahead of the one that PostgreSQL asks for. Both bounds hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalWindow {
    /// The most files.
    pub files: usize,
    /// The most bytes that they hold in memory together. A single file may be larger.
    pub bytes: u64,
}

impl WalWindow {
    /// How many files fit if each holds `file_bytes` of memory; at least one.
    #[must_use]
    pub fn count(&self, file_bytes: u64) -> usize {
        to_count(self.bytes / file_bytes.max(1)).min(self.files).max(1)
    }
}

impl TransferBudget {
    /// What is left if the work needs `bytes` for something else, such as the list of a backup's files.
    #[must_use]
    pub fn less(self, bytes: u64) -> Self {
        Self { memory: self.memory.map(|memory| memory.saturating_sub(bytes)), ..self }
    }

    /// How many parts of `part_bytes` a backup uploads at the same time. It fills one more meanwhile.
    #[must_use]
    pub fn upload_parts(self, beside: Beside, part_bytes: u64) -> usize {
        self.fit(&PARTS, (self.share(beside) / part_bytes.max(1)).saturating_sub(1))
    }

    /// The room for the WAL that waits for its place in a backup whose parts take `upload_bytes`.
    #[must_use]
    pub fn held_wal_bytes(self, beside: Beside, upload_bytes: u64) -> u64 {
        self.share(beside).saturating_sub(upload_bytes).max(HELD_WAL_FLOOR_BYTES)
    }

    /// How many ranges a restore fetches at the same time.
    #[must_use]
    pub fn download_ranges(self) -> usize {
        self.fit(&RANGES, self.share(Beside::Nobody) / RANGE_MEMORY_BYTES)
    }

    /// The window for WAL.
    #[must_use]
    pub fn wal(self, beside: Beside) -> WalWindow {
        let files = to_count(self.parallelism.unwrap_or(WAL_FILES).into());
        let most = if beside == Beside::Server { ARCHIVER_MOST_BYTES } else { MOST_BYTES };
        WalWindow { files, bytes: self.share(beside).clamp(WAL_FLOOR_BYTES, most) }
    }

    /// The bytes for one window.
    fn share(self, beside: Beside) -> u64 {
        let memory = self.memory.unwrap_or(0);
        let share = match beside {
            // The other half is for what grows with the number of files, and for pages that wait for the disk.
            Beside::Nobody => memory.saturating_sub(PROCESS_BYTES) / 2,
            Beside::Replay => memory / 8,
            // PostgreSQL's fitted settings hand out 9/16 of the memory, and the rest is mostly page cache.
            Beside::Server => memory / 16,
        };
        share.min(MOST_BYTES)
    }

    fn fit(self, width: &Width, fitting: u64) -> usize {
        to_count(fitting.max(width.floor).min(self.parallelism.unwrap_or(width.usual).into()))
    }
}

fn to_count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SEGMENT: u64 = 16 * MIB;

    /// Parts in a Job, ranges, segments during a replay, and segments beside a server.
    fn windows(mebibytes: Option<u64>, parallelism: Option<u32>) -> [usize; 4] {
        let transfer_budget = TransferBudget { memory: mebibytes.map(|mebibytes| mebibytes * MIB), parallelism };
        [
            transfer_budget.upload_parts(Beside::Nobody, PART_BYTES),
            transfer_budget.download_ranges(),
            transfer_budget.wal(Beside::Replay).count(SEGMENT),
            transfer_budget.wal(Beside::Server).count(SEGMENT),
        ]
    }

    #[test]
    fn windows_grow_from_their_floor_with_the_memory() {
        assert_eq!(windows(None, None), [3, 4, 4, 4]);
        assert_eq!(windows(Some(64), None), [3, 4, 4, 4]);
        assert_eq!(windows(Some(256), None), [18, 24, 4, 4]);
        assert_eq!(windows(Some(1 << 10), None), [48, 64, 8, 4]);
        assert_eq!(windows(Some(4 << 10), None), [48, 64, 28, 16]);
        assert_eq!(windows(Some(1 << 20), None), [48, 64, 28, 16]);
    }

    #[test]
    fn parallelism_narrows_any_window_and_widens_one_as_far_as_memory_allows() {
        assert_eq!(windows(Some(4 << 10), Some(2)), [2, 2, 2, 2]);
        assert_eq!(windows(Some(4 << 10), Some(128)), [88, 112, 28, 16]);
        assert_eq!(windows(Some(64), Some(128)), [3, 4, 4, 4]);
    }

    #[test]
    fn the_wal_of_a_backup_waits_in_what_its_parts_leave() {
        let held = |memory| TransferBudget { memory, parallelism: None }.held_wal_bytes(Beside::Nobody, 245 * MIB);
        assert_eq!([None, Some(1 << 30)].map(held), [MIB, 203 * MIB]);
    }

    #[test]
    fn a_wal_file_that_is_larger_than_the_window_goes_alone() {
        assert_eq!(TransferBudget::default().wal(Beside::Server).count(1 << 30), 1);
    }

    proptest! {
        #[test]
        fn a_window_above_its_floor_stays_within_half_of_the_memory_and_within_the_most(
            mebibytes in 0u64..20_000,
            parallelism in proptest::option::of(PARALLELISM),
        ) {
            let [parts, ranges, replayed, served] = windows(Some(mebibytes), parallelism).map(|count| count as u64);
            let within = |bytes: u64, part: u64| bytes <= (mebibytes * MIB / part).min(MOST_BYTES);
            prop_assert!(parts <= 3 || within((parts + 1) * PART_BYTES, 2));
            prop_assert!(ranges <= 4 || within(ranges * RANGE_MEMORY_BYTES, 2));
            prop_assert!(replayed <= 4 || within(replayed * SEGMENT, 8));
            prop_assert!(served <= 4 || within(served * SEGMENT, 16));
        }
    }
}
