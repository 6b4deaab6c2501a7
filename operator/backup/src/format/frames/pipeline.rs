//! From bytes to frames: several are compressed at the same time, and come out in order.

use tokio::{sync::mpsc, task::JoinHandle};

use super::{Frame, FrameError, FramePool, OpenFrame};

enum Pending {
    Ready(FrameItem),
    Compressing(JoinHandle<Result<Frame, FrameError>>),
}

/// What comes out, in order.
#[derive(Debug)]
pub enum FrameItem {
    /// Frames of the archive of this name follow.
    BeginArchive(String),
    /// The next frame of the archive.
    Frame(Frame),
    /// The archive is complete.
    EndArchive,
}

/// The side that bytes are written into.
pub struct FrameWriter {
    current: Option<OpenFrame>,
    pool: FramePool,
    queue: mpsc::Sender<Pending>,
}

/// The side that frames come out of.
pub struct FrameReader {
    queue: mpsc::Receiver<Pending>,
}

impl std::fmt::Debug for FrameWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FrameWriter").finish_non_exhaustive()
    }
}

impl std::fmt::Debug for FrameReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FrameReader").finish_non_exhaustive()
    }
}

/// A pair of a writer and a reader, whose frames come from `pool`.
#[must_use]
pub fn pipeline(pool: FramePool) -> (FrameWriter, FrameReader) {
    let (queue, frames) = mpsc::channel(pool.slots() + 1);
    (FrameWriter { current: None, pool, queue }, FrameReader { queue: frames })
}

impl FrameWriter {
    /// Begins an archive.
    ///
    /// # Errors
    /// [`FrameError::Closed`] when the reader is gone.
    pub async fn begin_archive(&mut self, name: &str) -> Result<(), FrameError> {
        self.send(Pending::Ready(FrameItem::BeginArchive(name.to_owned()))).await
    }

    /// Appends bytes; waits while all slots are in use.
    ///
    /// # Errors
    /// [`FrameError::Closed`] when the reader is gone.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), FrameError> {
        while !bytes.is_empty() {
            let frame = match self.current.take() {
                Some(frame) => frame,
                None => self.wait_for_slot().await?,
            };
            let frame = self.current.insert(frame);
            let room = frame.extend(bytes.len());
            let (now, later) = bytes.split_at(room.len());
            room.copy_from_slice(now);
            bytes = later;
            if frame.is_full() {
                self.compress_current().await?;
            }
        }
        Ok(())
    }

    /// Appends a frame that the caller has compressed.
    ///
    /// # Errors
    /// [`FrameError::Closed`] when the reader is gone.
    pub async fn write_frame(&mut self, frame: Frame) -> Result<(), FrameError> {
        self.compress_current().await?;
        self.send(Pending::Ready(FrameItem::Frame(frame))).await
    }

    /// Ends the archive: what is left becomes its last, shorter frame.
    ///
    /// # Errors
    /// [`FrameError::Closed`] when the reader is gone.
    pub async fn end_archive(&mut self) -> Result<(), FrameError> {
        self.compress_current().await?;
        self.send(Pending::Ready(FrameItem::EndArchive)).await
    }

    async fn wait_for_slot(&mut self) -> Result<OpenFrame, FrameError> {
        tokio::select! {
            biased;
            frame = self.pool.take() => Ok(frame),
            () = self.queue.closed() => Err(FrameError::Closed),
        }
    }

    async fn compress_current(&mut self) -> Result<(), FrameError> {
        let Some(frame) = self.current.take() else { return Ok(()) };
        self.send(Pending::Compressing(tokio::task::spawn_blocking(|| frame.compress()))).await
    }

    async fn send(&mut self, pending: Pending) -> Result<(), FrameError> {
        self.queue.send(pending).await.map_err(|_| FrameError::Closed)
    }
}

impl FrameReader {
    /// The next frame in the order of the input; `None` when the writer was dropped. Only [`FrameItem::EndArchive`] says
    /// that an archive is complete.
    pub async fn next(&mut self) -> Result<Option<FrameItem>, FrameError> {
        match self.queue.recv().await {
            None => Ok(None),
            Some(Pending::Ready(item)) => Ok(Some(item)),
            Some(Pending::Compressing(task)) => {
                task.await.map_err(FrameError::Task)?.map(|frame| Some(FrameItem::Frame(frame)))
            }
        }
    }
}
