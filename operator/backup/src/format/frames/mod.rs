//! A byte stream as a row of independent zstd frames, compressed in parallel and handed on in order.
//!
//! Every frame holds at most [`FRAME_BYTES`] of input, its content size and a checksum. Concatenated
//! frames are one legal zstd stream, so `zstd -dc` reads them; alone, each can be fetched and decoded by itself.
//!
//! Memory: `workers + 2` slots, each with one input buffer of 1 MiB, one output buffer of at most
//! `zstd_compress_bound(1 MiB)` (touched only as far as the frame is long) and a compression context. A slot is free again
//! when its frame is dropped; until then the writer waits. Nothing else is queued.

mod context;
mod decoder;
mod pipeline;
mod slot;

use std::io;

pub use decoder::FrameDecoder;
pub use pipeline::{FrameItem, FrameReader, FrameWriter, pipeline};
pub use slot::{Frame, FramePool, OpenFrame, bounded_bytes};

/// Input bytes of a full frame.
pub const FRAME_BYTES: usize = 1 << 20;
/// A frame that says it holds more is refused, stored or decoded: each comes into memory whole. Another version may make larger
/// ones than this does.
pub const MAX_FRAME_BYTES: u32 = 32 << 20;

/// Why frames could not be made or read.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// zstd refused.
    #[error("zstd")]
    Zstd(#[source] io::Error),
    /// A compression task died.
    #[error("a compression task died")]
    Task(#[source] tokio::task::JoinError),
    /// The other side of the queue is gone; its own error says why.
    #[error("the frames are not taken any more")]
    Closed,
    /// A decoded frame has another size than the index says.
    #[error("a frame holds {found} bytes, the index says {expected}")]
    Size {
        /// The length that the index records.
        expected: usize,
        /// Decoded.
        found: usize,
    },
}

#[cfg(test)]
mod tests;
