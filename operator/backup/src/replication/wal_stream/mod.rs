//! The WAL of a base backup, taken from the server while the data is still being copied. The server then keeps only the WAL that has not
//! been taken yet, however long the copy lasts.
//!
//! | file | what it does |
//! |---|---|
//! | `slot` | keeps the WAL on the server, lets go of what was taken, and watches the server's position and timeline |
//! | `receive` | reads WAL over a second connection |
//! | `queue` | holds what was read until the backup has a place for it |
//!
//! A segment is read only when it is complete, so whoever begins to write one never waits for the server's clients.

mod queue;
mod receive;
mod slot;

use std::{collections::HashSet, time::Duration};

use backon::{ConstantBuilder, Retryable};
use bytes::Bytes;
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};
use tokio::{sync::watch, time::sleep};

use super::{ConnectOptions, ReplicationError};
use crate::wal::{segment_name, segment_names};
use queue::{Piece, QueueReader, QueueWriter};
use receive::Receiver;
pub use receive::{LiveWal, has_wal};
pub use slot::WalSlot;

/// The pause after the server has refused a connection for WAL, for example because all its WAL senders are busy.
const RECONNECT_PAUSE: Duration = Duration::from_secs(2);
/// The connection for the last WAL is tried again this often, because the whole copy depends on it.
const LAST_RECONNECTS: usize = 30;
/// More history files are not asked for.
const MAX_HISTORIES: u32 = 10_000;
/// What fills the last segment of a standby, whose WAL ends within it.
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// Why the WAL of a backup could not be taken.
#[derive(Debug)]
pub(crate) enum WalStreamError {
    /// The connection that holds the slot has ended.
    SlotLost(ReplicationError),
    /// The server has left the timeline on which the backup began.
    TimelineChanged {
        start: TimelineId,
        now: TimelineId,
    },
    Receive(ReplicationError),
}

impl From<ReplicationError> for WalStreamError {
    fn from(error: ReplicationError) -> Self {
        Self::Receive(error)
    }
}

/// Where the WAL of a backup begins.
#[derive(Clone, Debug)]
pub(crate) struct WalStart {
    pub(crate) system_id: String,
    pub(crate) timeline: TimelineId,
    pub(crate) lsn: Lsn,
    pub(crate) segment_bytes: u64,
}

impl WalStart {
    /// The beginning of the segment in which `lsn` lies.
    fn floor(&self, lsn: Lsn) -> Lsn {
        Lsn(lsn.0 - lsn.0 % self.segment_bytes)
    }

    fn validate_timeline(&self, now: TimelineId) -> Result<(), WalStreamError> {
        if now == self.timeline { Ok(()) } else { Err(WalStreamError::TimelineChanged { start: self.timeline, now }) }
    }
}

/// What the two sides tell each other besides the WAL itself.
#[derive(Clone, Copy, Debug)]
struct Positions {
    /// The server has WAL up to here.
    flushed: Lsn,
    /// The segments before this position are being read.
    promised: Lsn,
    /// The segments before this position have been read, so the server need not keep them.
    taken: Lsn,
    /// The end of the backup, once it is known.
    stop: Option<Lsn>,
}

/// A segment or a history file.
#[derive(Clone, Debug)]
pub(crate) struct WalFile {
    name: String,
    pub(crate) size: u64,
    /// Where a segment begins.
    position: Option<Lsn>,
}

impl WalFile {
    /// Its path below the data directory, and that of the empty file which keeps a restored server from archiving it again.
    pub(crate) fn paths(&self) -> [String; 2] {
        render_paths(&self.name)
    }
}

fn render_paths(name: &str) -> [String; 2] {
    [format!("pg_wal/{name}"), format!("pg_wal/archive_status/{name}.done")]
}

/// Prepares both sides. Up to `held_bytes` of compressed WAL may wait between them.
pub(crate) fn open(slot: WalSlot, connect: ConnectOptions, start: WalStart, held_bytes: u64) -> (WalTaker, WalFiles) {
    let first = start.floor(start.lsn);
    let positions = watch::Sender::new(Positions { flushed: first, promised: first, taken: first, stop: None });
    let (writer, reader) = queue::open(held_bytes);
    let files = WalFiles { queue: reader, start: start.clone(), positions: positions.clone(), handed: first, left: 0 };
    (WalTaker { slot, reading: Reading { connect, start, positions, queue: writer } }, files)
}

/// The side that talks to the server.
#[derive(Debug)]
pub(crate) struct WalTaker {
    slot: WalSlot,
    reading: Reading,
}

impl WalTaker {
    /// Runs until the server is needed no more. Whoever waits for [`WalFiles`] must run this at the same time, and end when it fails.
    pub(crate) async fn run(self) -> Result<(), WalStreamError> {
        let Self { mut slot, reading } = self;
        // A server that shuts down ends the slot's session first, and then waits for the reader of its WAL. So the reader goes with the slot.
        tokio::select! {
            biased;
            lost = slot.keep(&reading.start, &reading.positions) => return Err(lost),
            read = reading.run() => read?,
        }
        let Positions { taken, stop, .. } = *reading.positions.borrow();
        slot.close(stop.map_or(taken, |stop| reading.start.floor(stop))).await?;
        reading.queue.push(Piece::End);
        Ok(())
    }
}

#[derive(Debug)]
struct Reading {
    connect: ConnectOptions,
    start: WalStart,
    positions: watch::Sender<Positions>,
    queue: QueueWriter,
}

impl Reading {
    async fn run(&self) -> Result<(), WalStreamError> {
        let mut positions = self.positions.subscribe();
        loop {
            let now = *positions.borrow_and_update();
            if let Some(stop) = now.stop {
                return self.read_rest(stop).await;
            }
            if self.start.floor(now.flushed) <= now.taken {
                // It can't fail: `self` holds a sender.
                let _ = positions.changed().await;
                continue;
            }
            match Receiver::connect(&self.connect, &self.start).await {
                Ok(receiver) => self.read_complete(receiver).await?,
                Err(WalStreamError::Receive(error)) => {
                    tracing::warn!(error = %error, "failed to connect for the backup's WAL, which the server keeps meanwhile");
                    sleep(RECONNECT_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads segments for as long as the server has complete ones.
    async fn read_complete(&self, mut receiver: Receiver) -> Result<(), ReplicationError> {
        let from = self.positions.borrow().taken;
        receiver.start(self.start.timeline, from).await?;
        loop {
            let Positions { flushed, taken, stop, .. } = *self.positions.borrow();
            let complete = self.start.floor(flushed);
            if complete <= taken || stop.is_some() {
                receiver.close().await;
                return Ok(());
            }
            self.positions.send_modify(|positions| positions.promised = complete);
            self.read_segment(&mut receiver, taken, complete).await?;
        }
    }

    /// Reads the history files, and the segments up to the backup's end.
    async fn read_rest(&self, stop: Lsn) -> Result<(), WalStreamError> {
        let pauses = ConstantBuilder::default().with_delay(RECONNECT_PAUSE).with_max_times(LAST_RECONNECTS);
        let connect = || Receiver::connect(&self.connect, &self.start);
        let mut receiver = connect.retry(pauses).when(|error| matches!(error, WalStreamError::Receive(_))).await?;
        let newest = self.start.timeline.0;
        for timeline in (newest.saturating_sub(MAX_HISTORIES).max(2)..=newest).map(TimelineId) {
            if let Some(content) = receiver.read_history(timeline).await? {
                let file = WalFile { name: format!("{timeline}.history"), size: content.len() as u64, position: None };
                self.queue.push(Piece::File(file));
                self.queue.push_bytes(content).await.map_err(ReplicationError::from)?;
            }
        }
        let mut next = self.positions.borrow().taken;
        // A recovery reads one more record before it stops at the backup's end, so the last segment gets all that the server has.
        let end = stop.max(receiver.flushed());
        if next < stop {
            receiver.start(self.start.timeline, next).await?;
        }
        while next < stop {
            self.read_segment(&mut receiver, next, end).await?;
            next = Lsn(next.0.saturating_add(self.start.segment_bytes));
        }
        receiver.close().await;
        Ok(())
    }

    /// Passes on the segment that begins at `from`. Where the WAL's `end` lies within it, zeros follow.
    async fn read_segment(&self, receiver: &mut Receiver, from: Lsn, end: Lsn) -> Result<(), ReplicationError> {
        let size = self.start.segment_bytes;
        let name = segment_name(self.start.timeline, from, size);
        self.queue.push(Piece::File(WalFile { name, size, position: Some(from) }));
        let (written, mut passed) = (end.bytes_since(from).min(size), 0);
        while passed < size {
            let bytes = if passed < written {
                receiver.read(written - passed).await?
            } else {
                Bytes::from_static(&ZEROS).slice(..limit(ZEROS.len(), size - passed))
            };
            passed += bytes.len() as u64;
            self.queue.push_bytes(bytes).await?;
        }
        if written == size {
            self.positions.send_modify(|positions| positions.taken = Lsn(from.0 + size));
        }
        Ok(())
    }
}

fn limit(length: usize, most: u64) -> usize {
    usize::try_from(most).map_or(length, |most| most.min(length))
}

/// The side that hands out the files. After each file come its bytes.
#[derive(Debug)]
pub(crate) struct WalFiles {
    queue: QueueReader,
    start: WalStart,
    positions: watch::Sender<Positions>,
    /// The segments before this position have been handed out.
    handed: Lsn,
    /// Bytes of the present file that have not.
    left: u64,
}

impl WalFiles {
    /// Where the segments end that are complete on the server now.
    pub(crate) fn complete(&self) -> Lsn {
        self.start.floor(self.positions.borrow().flushed)
    }

    /// Whether [`Self::next_file`] has a segment before `end` that is on its way already.
    pub(crate) fn has_before(&self, end: Lsn) -> bool {
        self.handed < end.min(self.positions.borrow().promised)
    }

    /// What to call with the end of the backup. Until then the files have no end.
    pub(crate) fn stopper(&self) -> impl FnOnce(Lsn) + Send + use<> {
        let positions = self.positions.clone();
        move |stop| positions.send_modify(|positions| positions.stop = Some(stop))
    }

    /// The next file, or None when the backup has all that it needs.
    pub(crate) async fn next_file(&mut self) -> Result<Option<WalFile>, ReplicationError> {
        loop {
            match self.queue.next().await? {
                Piece::End => return Ok(None),
                // They belong to a file that was left out.
                Piece::Bytes(_) => {}
                Piece::File(file) => {
                    let stop = self.positions.borrow().stop;
                    match file.position {
                        Some(position) if stop.is_some_and(|stop| position >= stop) => continue,
                        Some(position) => self.handed = Lsn(position.0.saturating_add(file.size)),
                        None => {}
                    }
                    self.left = file.size;
                    return Ok(Some(file));
                }
            }
        }
    }

    /// The next bytes of the present file, or None at its end.
    pub(crate) async fn next_bytes(&mut self) -> Result<Option<Bytes>, ReplicationError> {
        if self.left == 0 {
            return Ok(None);
        }
        let Piece::Bytes(bytes) = self.queue.next().await? else {
            return Err(ReplicationError::UnexpectedEnd("a WAL file"));
        };
        self.left = self.left.saturating_sub(bytes.len() as u64);
        Ok(Some(bytes))
    }

    /// The paths of what was handed out although it lies behind `stop`. A standby's backup can end well before the WAL that the standby
    /// has received. A restore must not get that WAL, because the cluster's history may leave it.
    pub(crate) fn list_surplus(&self, stop: Lsn) -> HashSet<String> {
        let WalStart { timeline, segment_bytes, .. } = self.start;
        let behind = Lsn(stop.0.div_ceil(segment_bytes).saturating_mul(segment_bytes));
        segment_names(timeline, behind, self.handed, segment_bytes).flat_map(|name| render_paths(&name)).collect()
    }
}
