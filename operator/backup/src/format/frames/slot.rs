//! The buffers in which a frame is made. There is a fixed number of them, and each is used again when its frame is dropped.

use std::{io, sync::Arc};

use tokio::sync::{Mutex, mpsc};
use zstd::bulk::Compressor;

use super::{FRAME_BYTES, FrameError, context::context_bytes};

/// Buffers and a context for one frame at a time.
struct Slot {
    /// As long as a frame can be, so that it is never zeroed again.
    input: Vec<u8>,
    output: Vec<u8>,
    compressor: Compressor<'static>,
}

/// The slots of one backup. Its clones share them.
#[derive(Clone, Debug)]
pub struct FramePool {
    free: Arc<Mutex<mpsc::Receiver<Slot>>>,
    home: mpsc::Sender<Slot>,
}

/// A frame that is being filled. Dropping it frees its buffers for the next one.
#[derive(Debug)]
pub struct OpenFrame {
    slot: Option<Slot>,
    filled: usize,
    home: mpsc::Sender<Slot>,
}

/// A compressed frame. Dropping it frees its buffers for the next one.
#[derive(Debug)]
pub struct Frame(OpenFrame);

impl std::fmt::Debug for Slot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Slot").finish_non_exhaustive()
    }
}

impl FramePool {
    /// Makes enough slots for `workers` threads that compress at the same time.
    ///
    /// # Errors
    /// [`FrameError::Zstd`] for a level that zstd does not know.
    pub fn new(level: i32, workers: usize) -> Result<Self, FrameError> {
        Self::with_slots(level, count_slots(workers))
    }

    /// Makes a pool for one frame at a time.
    pub(crate) fn single(level: i32) -> Result<Self, FrameError> {
        Self::with_slots(level, 1)
    }

    fn with_slots(level: i32, slots: usize) -> Result<Self, FrameError> {
        let (home, free) = mpsc::channel(slots);
        while let Ok(room) = home.try_reserve() {
            room.send(build_slot(level).map_err(FrameError::Zstd)?);
        }
        Ok(Self { free: Arc::new(Mutex::new(free)), home })
    }

    /// How many frames can exist at the same time.
    #[must_use]
    pub fn slots(&self) -> usize {
        self.home.max_capacity()
    }

    /// Waits for a free slot, and returns an empty frame. Safe to cancel.
    pub async fn take(&self) -> OpenFrame {
        // The pool has a sender itself, so there is always a slot in the end.
        let slot = self.free.lock().await.recv().await;
        OpenFrame { slot, filled: 0, home: self.home.clone() }
    }
}

impl OpenFrame {
    /// Makes the frame `bytes` longer, or less if it is full before. The caller must overwrite all of the part that is returned.
    pub fn extend(&mut self, bytes: usize) -> &mut [u8] {
        let from = self.filled;
        self.filled = FRAME_BYTES.min(from.saturating_add(bytes));
        self.slot.as_mut().and_then(|slot| slot.input.get_mut(from..self.filled)).unwrap_or_default()
    }

    /// Whether it holds [`FRAME_BYTES`].
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.filled == FRAME_BYTES
    }

    /// Compresses the frame on the calling thread. Blocks.
    ///
    /// # Errors
    /// [`FrameError::Zstd`].
    pub fn compress(mut self) -> Result<Frame, FrameError> {
        let Slot { input, output, compressor } = self.slot.as_mut().ok_or(FrameError::Closed)?;
        output.clear();
        let input = input.get(..self.filled).unwrap_or_default();
        compressor.compress_to_buffer(input, output).map_err(FrameError::Zstd)?;
        Ok(Frame(self))
    }
}

impl Frame {
    /// The compressed frame.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        self.0.slot.as_ref().map(|slot| slot.output.as_slice()).unwrap_or_default()
    }

    /// What it holds when decoded.
    #[must_use]
    pub fn input(&self) -> &[u8] {
        self.0.slot.as_ref().and_then(|slot| slot.input.get(..self.0.filled)).unwrap_or_default()
    }
}

impl Drop for OpenFrame {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            // The channel has room for every slot; it is only closed when no frame is wanted any more.
            let _ = self.home.try_send(slot);
        }
    }
}

/// Upper bound in bytes of what a [`FramePool`] holds: buffers and contexts of this level.
#[must_use]
pub fn bounded_bytes(workers: usize, level: i32) -> u64 {
    let buffers = FRAME_BYTES + zstd::zstd_safe::compress_bound(FRAME_BYTES);
    (count_slots(workers) * (buffers + context_bytes(level))) as u64
}

/// One that is filled, one for each worker, and one that is taken while a worker is behind with the frame before it.
fn count_slots(workers: usize) -> usize {
    workers.max(1) + 2
}

fn build_slot(level: i32) -> io::Result<Slot> {
    let mut compressor = Compressor::new(level)?;
    compressor.include_checksum(true)?;
    compressor.include_contentsize(true)?;
    Ok(Slot {
        input: vec![0; FRAME_BYTES],
        output: Vec::with_capacity(zstd::zstd_safe::compress_bound(FRAME_BYTES)),
        compressor,
    })
}
