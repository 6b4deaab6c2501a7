//! How much memory a backup takes, whatever the size of the database and the speed of the store:
//!
//! ```text
//!   (workers + 2) x (1 MiB + compressed frame, at most 1 MiB + 4 KiB)           frames, see crate::format::frames
//! + (concurrency + 1) x part_bytes                                              parts, see crate::store::PartBuffers
//! + held_wal_bytes                                                              see crate::replication::wal_stream
//! + (workers + 2) x context of zstd at its level                                see crate::format::frames::context
//! + about 40 bytes per file, and 8 per frame (index and manifest)               see crate::format::spool
//! + about 20 MiB (code, TLS, HTTP, read-ahead)
//! + 64 KiB where the backup is encrypted
//! ```
//! For an incremental backup, before data flows, the parent's manifest (about 140 bytes per file).
//!
//! A backup from local files has one more frame. With the narrowest windows (2 workers, 3 parts of 5 MiB in flight) frames and parts take
//! at most 8 + 20 MiB; [`BackupOptions::fit`] widens them. Memory is touched only when it is used, so a store that keeps up needs few
//! parts. A slow store becomes TCP backpressure, and the server waits.

use pgherd_core::backup::windows::{Beside, TransferBudget};
use procfs_core::{FromRead, process::Status};

use super::BackupOptions;
use crate::format::frames::{self, FrameError, FramePool};

/// Smallest part that S3 takes.
pub(crate) const MIN_PART_BYTES: usize = 5 << 20;

impl BackupOptions {
    /// Widens the windows as far as the budget permits. The level, the workers and the size of a part must be set before.
    pub fn fit(&mut self, transfer_budget: TransferBudget, beside: Beside) {
        let transfer_budget = transfer_budget.less(frames::bounded_bytes(self.threads(), self.level));
        self.concurrency = transfer_budget.upload_parts(beside, self.part_size() as u64);
        self.held_wal_bytes = transfer_budget.held_wal_bytes(beside, self.parts_bytes());
    }

    fn parts_bytes(&self) -> u64 {
        (self.parts_under_way() as u64 + 1).saturating_mul(self.part_size() as u64)
    }

    /// Size of a part.
    pub(super) fn part_size(&self) -> usize {
        self.part_bytes.max(MIN_PART_BYTES)
    }

    /// Parts that are uploaded at the same time.
    pub(super) fn parts_under_way(&self) -> usize {
        self.concurrency.max(1)
    }

    /// Threads that compress. A reader of local files compresses what it has read, so it counts as a worker.
    fn threads(&self) -> usize {
        self.workers.max(self.local.as_ref().map_or(0, |files| files.readers))
    }

    /// Allocates the frames of this backup.
    pub(crate) fn build_frame_pool(&self) -> Result<FramePool, FrameError> {
        FramePool::new(self.level, self.threads())
    }

    /// Bytes that frames and parts hold at most.
    pub(super) fn bounded_bytes(&self) -> u64 {
        frames::bounded_bytes(self.threads(), self.level).saturating_add(self.parts_bytes())
    }
}

/// Peak resident memory of this process in bytes.
#[must_use]
pub fn observe_peak_rss() -> Option<u64> {
    Some(Status::from_file("/proc/self/status").ok()?.vmhwm? * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn the_kernel_tells_the_peak_of_memory() {
        assert!(observe_peak_rss().is_some_and(|bytes| bytes > 1 << 20));
    }
}
