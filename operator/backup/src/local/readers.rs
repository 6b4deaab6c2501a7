//! Turns chunks into compressed frames, several at the same time.

use std::sync::Arc;

use tokio::{
    sync::Semaphore,
    task::{JoinHandle, spawn_blocking},
};

use super::{
    LocalError,
    chunk::Chunk,
    read::{PageRules, Sum, read_chunk},
};
use crate::format::frames::{Frame, FramePool};

/// A chunk that was read, checked and compressed.
#[derive(Debug)]
pub(super) struct ReadChunk {
    pub(super) frame: Frame,
    pub(super) sums: Vec<Sum>,
}

/// Starts a thread for each chunk.
#[derive(Debug)]
pub(super) struct Readers {
    frames: FramePool,
    /// Limits the threads that wait for the disk. The others compress.
    turns: Arc<Semaphore>,
    rules: PageRules,
}

impl Readers {
    /// At most `readers` chunks are read at the same time.
    pub(super) fn new(frames: FramePool, readers: usize, rules: PageRules) -> Self {
        let turns = Arc::new(Semaphore::new(readers.clamp(1, frames.slots())));
        Self { frames, turns, rules }
    }

    /// How many chunks can be under way at the same time.
    pub(super) fn capacity(&self) -> usize {
        self.frames.slots()
    }

    /// Waits for a free frame and for a turn at the disk, and then starts the chunk's thread. Chunks must be started in their order,
    /// or later ones could hold all frames while the upload waits for an earlier one.
    pub(super) async fn start(&self, chunk: Chunk) -> JoinHandle<Result<ReadChunk, LocalError>> {
        let mut frame = self.frames.take().await;
        let turn = Arc::clone(&self.turns).acquire_owned().await;
        let rules = self.rules;
        spawn_blocking(move || {
            let buffer = frame.extend(chunk.bytes);
            let sums = read_chunk(chunk, buffer, rules)?;
            drop(turn);
            Ok(ReadChunk { frame: frame.compress()?, sums })
        })
    }
}
