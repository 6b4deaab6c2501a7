//! WAL between the server and its place in a backup, in bounded memory. A tar archive has a place only between two files, and one file
//! can take minutes. What has to wait is compressed, so that the server can let go of more.

use std::{io, sync::Arc};

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::WalFile;
use crate::replication::wire::MAX_MESSAGE_BYTES;

/// At most so much waits as it came. No piece is longer.
const PLAIN_BYTES: usize = MAX_MESSAGE_BYTES;
const LEVEL: i32 = 1;

#[derive(Debug)]
pub(super) enum Piece {
    File(WalFile),
    /// Bytes of the file that came last; never empty.
    Bytes(Bytes),
    /// The backup has all its WAL.
    End,
}

#[derive(Debug)]
struct Held {
    piece: Piece,
    /// The length of its bytes before they were compressed, if they were.
    plain_bytes: Option<usize>,
    _room: Option<OwnedSemaphorePermit>,
}

#[derive(Debug)]
pub(super) struct QueueWriter {
    pieces: mpsc::UnboundedSender<Held>,
    room: Arc<Semaphore>,
    capacity: usize,
}

#[derive(Debug)]
pub(super) struct QueueReader(mpsc::UnboundedReceiver<Held>);

/// A queue that holds about `bytes`.
pub(super) fn open(bytes: u64) -> (QueueWriter, QueueReader) {
    let capacity = super::limit(Semaphore::MAX_PERMITS, bytes).max(PLAIN_BYTES);
    let (pieces, reader) = mpsc::unbounded_channel();
    (QueueWriter { pieces, room: Arc::new(Semaphore::new(capacity)), capacity }, QueueReader(reader))
}

impl QueueWriter {
    /// Queues a piece that has no bytes.
    pub(super) fn push(&self, piece: Piece) {
        self.send(Held { piece, plain_bytes: None, _room: None });
    }

    /// Waits for room.
    pub(super) async fn push_bytes(&self, mut bytes: Bytes) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let waiting = self.capacity - self.room.available_permits();
        let plain_bytes = (waiting > PLAIN_BYTES.min(self.capacity / 2)).then_some(bytes.len());
        if plain_bytes.is_some() {
            bytes = Bytes::copy_from_slice(&zstd::bulk::compress(&bytes, LEVEL)?);
        }
        let wanted = u32::try_from(bytes.len().min(self.capacity)).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.room).acquire_many_owned(wanted).await.map_err(io::Error::other)?;
        self.send(Held { piece: Piece::Bytes(bytes), plain_bytes, _room: Some(room) });
        Ok(())
    }

    fn send(&self, held: Held) {
        // Without a reader the backup has failed, and the reader's side says why.
        let _ = self.pieces.send(held);
    }
}

impl QueueReader {
    /// The next piece. If the writer has failed, this waits for ever, so that the writer's error is the one that is reported.
    pub(super) async fn next(&mut self) -> io::Result<Piece> {
        match self.0.recv().await {
            Some(Held { piece: Piece::Bytes(packed), plain_bytes: Some(length), .. }) => {
                Ok(Piece::Bytes(zstd::bulk::decompress(&packed, length)?.into()))
            }
            Some(held) => Ok(held.piece),
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn the_queue_holds_more_than_its_size_of_wal_that_compresses_and_then_makes_its_writer_wait() {
        let piece = |number: u32| {
            let noise = (0..1024).flat_map(|_| uuid::Uuid::new_v4().into_bytes());
            Bytes::from(noise.chain(number.to_le_bytes().repeat(28 << 10)).collect::<Vec<u8>>())
        };
        let (writer, mut reader) = open(2 << 20);
        let pushed =
            |piece: &Bytes| tokio::task::unconstrained(writer.push_bytes(piece.clone())).now_or_never().is_some();
        let held: Vec<Bytes> = (0..1000).map(piece).take_while(pushed).collect();
        assert!((48..100).contains(&held.len()), "{} pieces of 128 KiB", held.len());
        for expected in held {
            assert!(matches!(reader.next().await.unwrap(), Piece::Bytes(bytes) if bytes == expected));
        }
    }
}
