//! A connection over which WAL is read. A backup closes it whenever no complete segment is left, and so no WAL sender waits on it in
//! between. A standby keeps it open.

use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use fallible_iterator::FallibleIterator;
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};
use postgres_protocol::message::{backend::Message, frontend};
use tokio::time::timeout;

use super::{WalStart, WalStreamError, limit, slot::render_report};
use crate::replication::{
    ConnectOptions, ReplicationClient, ReplicationError, SILENCE_TIMEOUT, query::converse, wire::parse_server_error,
};

const WHAT: &str = "the stream of WAL";
/// Before the WAL in a message come a tag, its position, the server's position and a time.
const HEAD_BYTES: usize = 25;
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Receiver {
    client: ReplicationClient,
    flushed: Lsn,
    /// The position that the next message must have.
    expected: Lsn,
    /// What is left of the last message.
    rest: Bytes,
}

impl Receiver {
    /// Connects, and checks that this server writes the WAL that the backup needs.
    pub(super) async fn connect(options: &ConnectOptions, start: &WalStart) -> Result<Self, WalStreamError> {
        let mut client = ReplicationClient::connect(options).await?;
        let system = client.identify_system().await?;
        if system.system_id != start.system_id {
            return Err(violation("another database system has answered").into());
        }
        start.validate_timeline(system.timeline)?;
        Ok(Self { client, flushed: system.lsn, expected: Lsn(0), rest: Bytes::new() })
    }

    /// How far the server's WAL was at the time of the connection.
    pub(super) fn flushed(&self) -> Lsn {
        self.flushed
    }

    /// The bytes of a history file, which need not be UTF-8. None if the server lacks it, as a standby that was set up by hand may.
    pub(super) async fn read_history(&mut self, timeline: TimelineId) -> Result<Option<Bytes>, ReplicationError> {
        let (command, mut content) = (format!("TIMELINE_HISTORY {}", timeline.0), None);
        let hear = |message| {
            if let Message::DataRow(row) = message {
                let range = row.ranges().nth(1)?.flatten();
                content = range.and_then(|range| row.buffer().get(range)).map(Bytes::copy_from_slice);
            }
            Ok(())
        };
        let ask = |buffer: &mut BytesMut| frontend::query(&command, buffer);
        match converse(self.client.wire(), ask, hear, SILENCE_TIMEOUT).await {
            Err(error) if error.is_wal_gone() => Ok(None),
            answered => answered.map(|()| content),
        }
    }

    /// Has the server send its WAL.
    pub(super) async fn start(&mut self, timeline: TimelineId, from: Lsn) -> Result<(), ReplicationError> {
        self.expected = from;
        let command = format!("START_REPLICATION PHYSICAL {from} TIMELINE {}", timeline.0);
        self.client.wire().send(|buffer| frontend::query(&command, buffer)).await
    }

    /// The next WAL: at least one byte, and at most `most`.
    pub(super) async fn read(&mut self, most: u64) -> Result<Bytes, ReplicationError> {
        let silent = |_| ReplicationError::Timeout { what: "WAL", after: SILENCE_TIMEOUT };
        timeout(SILENCE_TIMEOUT, self.fill()).await.map_err(silent)??;
        Ok(self.rest.split_to(limit(self.rest.len(), most)))
    }

    async fn fill(&mut self) -> Result<(), ReplicationError> {
        while self.rest.is_empty() {
            self.hear(None).await?;
        }
        Ok(())
    }

    /// Takes in one message. Only a standby has `replayed` something.
    async fn hear(&mut self, replayed: Option<Lsn>) -> Result<(), ReplicationError> {
        match self.client.wire().read(WHAT).await? {
            // Only a session with a `wal_sender_timeout` is asked for an answer.
            Message::CopyData(body) if matches!(body.data(), [b'k', .., 1]) => self.answer(replayed).await,
            Message::CopyData(body) => self.accept(body.into_bytes()),
            Message::CopyOutResponse(_) | Message::NoticeResponse(_) | Message::ParameterStatus(_) => Ok(()),
            Message::ErrorResponse(body) => Err(parse_server_error(body.fields())?.into()),
            _ => Err(ReplicationError::UnexpectedEnd(WHAT)),
        }
    }

    /// The answer names no flushed WAL, so it can't acknowledge a commit. A server that stops waits until a standby has received all WAL.
    async fn answer(&mut self, replayed: Option<Lsn>) -> Result<(), ReplicationError> {
        let (received, replayed) = replayed.map_or((Lsn::ZERO, Lsn::ZERO), |replayed| (self.expected, replayed));
        let report = |buffer: &mut BytesMut| {
            frontend::CopyData::new(render_report(received, Lsn::ZERO, replayed)).map(|message| message.write(buffer))
        };
        self.client.wire().send(report).await
    }

    fn accept(&mut self, mut body: Bytes) -> Result<(), ReplicationError> {
        match body.first() {
            // A sign of life that needs no answer.
            Some(b'k') => Ok(()),
            Some(b'w') if body.len() >= HEAD_BYTES => {
                let wal = body.split_off(HEAD_BYTES);
                body.advance(1);
                if body.get_u64() != self.expected.0 {
                    return Err(violation("a piece is out of order"));
                }
                self.expected = Lsn(self.expected.0.saturating_add(wal.len() as u64));
                self.rest = wal;
                Ok(())
            }
            _ => Err(violation("a piece of unknown kind")),
        }
    }

    /// Says goodbye, and reads what is still on its way, so that the server logs no broken connection.
    pub(super) async fn close(mut self) {
        let wire = self.client.wire();
        let goodbye = async {
            let sent = wire.send(|buffer| {
                frontend::terminate(buffer);
                Ok(())
            });
            if sent.await.is_ok() {
                while wire.read(WHAT).await.is_ok() {}
            }
        };
        // All that was wanted has been read.
        let _ = timeout(GOODBYE_TIMEOUT, goodbye).await;
    }
}

/// A server's WAL as it is written. It holds no slot there.
#[derive(Debug)]
pub struct LiveWal(Receiver);

impl LiveWal {
    /// The session needs a `silence_timeout`, so that the server sends signs of life.
    pub async fn start(client: ReplicationClient, timeline: TimelineId, from: Lsn) -> Result<Self, ReplicationError> {
        let mut receiver = Receiver { client, flushed: from, expected: from, rest: Bytes::new() };
        receiver.start(timeline, from).await.map(|()| Self(receiver))
    }

    /// The WAL in the server's next message, which may be none. The server is told `replayed` if it asks.
    pub async fn next(&mut self, replayed: Lsn) -> Result<Bytes, ReplicationError> {
        self.0.hear(Some(replayed)).await.map(|()| std::mem::take(&mut self.0.rest))
    }
}

/// Whether the server still has the WAL at `from`. That position must lie before the end of its WAL.
pub async fn has_wal(options: &ConnectOptions, timeline: TimelineId, from: Lsn) -> Result<bool, ReplicationError> {
    let mut receiver = Receiver {
        client: ReplicationClient::connect(options).await?,
        flushed: from,
        expected: from,
        rest: Bytes::new(),
    };
    receiver.start(timeline, from).await?;
    let read = receiver.read(1).await;
    receiver.close().await;
    match read {
        Err(error) if error.is_wal_gone() => Ok(false),
        read => read.map(|_| true),
    }
}

fn violation(what: &str) -> ReplicationError {
    ReplicationError::Protocol(format!("in {WHAT}: {what}"))
}
