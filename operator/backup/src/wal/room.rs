//! The memory that all uploads of WAL in one process share.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::pace::Pace;

/// The room is counted in equal shares, so that its size in bytes can change while uploads run.
const SHARES: u32 = 4096;
/// So many files are compressed at the same time. Each needs a core, and its own size in memory beside the room.
const COMPRESSIONS: usize = 2;

/// An upload takes room for its whole file, and gives back what compression saves. Clones are the same room.
#[derive(Clone, Debug)]
pub struct UploadRoom {
    shares: Arc<Semaphore>,
    compressions: Arc<Semaphore>,
    pub(super) pace: Pace,
}

impl Default for UploadRoom {
    fn default() -> Self {
        let [shares, compressions] = [SHARES as usize, COMPRESSIONS].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { shares, compressions, pace: Pace::default() }
    }
}

/// Room that is given back when this is dropped. Nobody closes the semaphores, so a permit is never missing.
pub(super) struct Taken {
    shares: Option<OwnedSemaphorePermit>,
    compression: Option<OwnedSemaphorePermit>,
    room_bytes: u64,
}

impl UploadRoom {
    /// Waits until a file of `bytes` may be read and compressed. A file that is larger than the room takes all of it.
    pub(super) async fn take(&self, bytes: u64, room_bytes: u64) -> Taken {
        let shares = Arc::clone(&self.shares).acquire_many_owned(count_shares(bytes, room_bytes)).await.ok();
        let compression = Arc::clone(&self.compressions).acquire_owned().await.ok();
        Taken { shares, compression, room_bytes }
    }
}

impl Taken {
    /// The compression has ended, and only `bytes` stay in memory.
    pub(super) fn shrink_to(&mut self, bytes: u64) {
        drop(self.compression.take());
        if let Some(shares) = &mut self.shares {
            let saved = shares.num_permits().saturating_sub(count_shares(bytes, self.room_bytes) as usize);
            drop(shares.split(saved));
        }
    }
}

fn count_shares(bytes: u64, room_bytes: u64) -> u32 {
    let shares = bytes.saturating_mul(SHARES.into()).div_ceil(room_bytes.max(1));
    u32::try_from(shares).unwrap_or(SHARES).min(SHARES)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// How many files of 16 bytes a room of 64 bytes admits, if each keeps `compressed` bytes.
    fn admit(compressed: Option<u64>) -> usize {
        let (room, mut held) = (UploadRoom::default(), Vec::new());
        while let Some(mut taken) = room.take(16, 64).now_or_never() {
            compressed.into_iter().for_each(|bytes| taken.shrink_to(bytes));
            held.push(taken);
        }
        held.len()
    }

    #[test]
    fn the_room_holds_more_files_the_better_they_compress() {
        assert_eq!([None, Some(17), Some(4)].map(admit), [COMPRESSIONS, 4, 13]);
    }

    #[test]
    fn a_file_that_is_larger_than_the_room_goes_alone() {
        let room = UploadRoom::default();
        let large = room.take(1 << 30, 64).now_or_never().unwrap();
        assert!(room.take(1, 64).now_or_never().is_none());
        drop(large);
        assert!(room.take(1, 64).now_or_never().is_some());
    }
}
