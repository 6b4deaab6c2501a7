//! The buffers in which parts of an upload are collected. Their number is bounded.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Buffers that have been used before.
type Idle = Arc<Mutex<Vec<Vec<u8>>>>;

/// A bounded set of equal buffers. A buffer that was sent comes back when its request is done, so uploads that are slower
/// than their source make the source wait.
#[derive(Debug)]
pub struct PartBuffers {
    room: Arc<Semaphore>,
    idle: Idle,
    part_bytes: usize,
}

impl PartBuffers {
    /// Up to `count` buffers of `part_bytes`. Another one is made only when all are in use, so a fast store needs few.
    #[must_use]
    pub fn new(count: usize, part_bytes: usize) -> Self {
        Self {
            room: Arc::new(Semaphore::new(count.clamp(1, Semaphore::MAX_PERMITS))),
            idle: Idle::default(),
            part_bytes,
        }
    }

    /// Bytes of a full buffer.
    #[must_use]
    pub fn part_bytes(&self) -> usize {
        self.part_bytes
    }

    /// Waits for a free buffer.
    pub async fn take(&mut self) -> PartBuffer {
        // The semaphore is never closed.
        let room = Arc::clone(&self.room).acquire_owned().await.ok();
        let used = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let bytes = used.unwrap_or_else(|| Vec::with_capacity(self.part_bytes));
        PartBuffer { bytes, limit: self.part_bytes, home: Arc::clone(&self.idle), _room: room }
    }
}

/// A buffer that is being filled. Dropping it, or the [`Bytes`] made of it, frees it.
#[derive(Debug)]
pub struct PartBuffer {
    bytes: Vec<u8>,
    limit: usize,
    home: Idle,
    _room: Option<OwnedSemaphorePermit>,
}

impl PartBuffer {
    /// Takes as many bytes from the front of `input` as fit.
    pub fn fill(&mut self, input: &mut &[u8]) {
        let (now, later) = input.split_at((self.limit - self.bytes.len()).min(input.len()));
        self.bytes.extend_from_slice(now);
        *input = later;
    }

    /// Nothing more fits.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= self.limit
    }

    /// Nothing is in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Its bytes, without copying them; the buffer is free again when the last clone is dropped.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for PartBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for PartBuffer {
    fn drop(&mut self) {
        let mut bytes = std::mem::take(&mut self.bytes);
        bytes.clear();
        self.home.lock().unwrap_or_else(PoisonError::into_inner).push(bytes);
    }
}
