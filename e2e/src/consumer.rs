//! A logical consumer of the ledger that confirms late, as tools for change data capture do: it reads every change at once, and stays
//! in touch with the server, but it confirms only every ten seconds.

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use pgherd_backup::replication::{
    ConnectOptions, ReplicationClient,
    tls::{PostgresTls, ServerCheck},
};
use pgherd_e2e::{
    Result,
    ledger::ConsumerReport,
    writer::feed::{ROLE, SLOT},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    time::{sleep, timeout},
};

use crate::insert::Writer;

const CONFIRM_EVERY: Duration = Duration::from_secs(10);
/// The consumer asks for a sign of life this often, and connects again after this pause.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// A connection that is silent for this long is given up.
const SILENCE: Duration = Duration::from_secs(10);

/// What the consumer has seen.
#[derive(Default)]
pub(crate) struct Consumed(Mutex<State>);

#[derive(Default)]
struct State {
    /// The first row that was written after the consumer had started; none before its start.
    first: Option<i64>,
    rows: BTreeSet<i64>,
    last_error: String,
}

impl Consumed {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Compares with the rows that were acknowledged and are in the table. None if no consumer was started.
    pub(crate) fn check(&self, acknowledged: &BTreeSet<i64>, present: &BTreeSet<i64>) -> Option<ConsumerReport> {
        let state = self.state();
        let due = acknowledged.range(state.first?..).filter(|id| present.contains(id));
        let (seen, missed): (Vec<i64>, Vec<i64>) = due.partition(|id| state.rows.contains(id));
        Some(ConsumerReport {
            seen: seen.len() as u64,
            missed: missed.len() as u64,
            first_missed: missed.first().copied(),
            last_error: state.last_error.clone(),
        })
    }
}

/// The consumer's role has the application's password.
pub(crate) fn build_options(host: &str, credentials: &Path, ca: &Path) -> Result<ConnectOptions> {
    Ok(ConnectOptions {
        host: host.to_owned(),
        port: 5432,
        server_name: host.to_owned(),
        user: ROLE.to_owned(),
        database: Some(std::fs::read_to_string(credentials.join("dbname"))?),
        tls: Some(PostgresTls { ca_file: ca.to_owned(), cert_file: None, key_file: None, check: ServerCheck::Name }),
        password_file: Some(credentials.join("password")),
        application_name: "pgherd-e2e-consumer".to_owned(),
        connect_timeout: SILENCE,
        silence_timeout: None,
    })
}

/// Consumes for ever. Every error is kept for the report, and followed by a new connection.
pub(crate) fn start(writer: Arc<Writer>, options: ConnectOptions) {
    let next = writer.next_id();
    writer.consumed.state().first = Some(next);
    tokio::spawn(async move {
        loop {
            if let Err(error) = consume(&writer.consumed, &options).await {
                writer.consumed.state().last_error = error.to_string();
            }
            sleep(REPORT_EVERY).await;
        }
    });
}

async fn consume(consumed: &Consumed, options: &ConnectOptions) -> Result<()> {
    let mut client = ReplicationClient::connect(options).await?;
    // pgherd's client turns the timeout off, and a consumer has PostgreSQL's default.
    client.sql("SET wal_sender_timeout = '60s'", SILENCE).await?;
    let (mut from_server, mut to_server) = tokio::io::split(client.into_stream());
    let start = format!("START_REPLICATION SLOT {SLOT} LOGICAL 0/0 (proto_version '1', publication_names '{SLOT}')\0");
    send(&mut to_server, b'Q', start.as_bytes()).await?;
    let received = AtomicU64::new(0);
    tokio::select! {
        ended = keep_reading(&mut from_server, consumed, &received) => ended,
        ended = keep_reporting(&mut to_server, &received) => ended,
    }
}

async fn keep_reading(stream: &mut (impl AsyncRead + Unpin), consumed: &Consumed, received: &AtomicU64) -> Result<()> {
    loop {
        let (kind, body) = timeout(SILENCE, receive(stream)).await??;
        match (kind, body.split_first()) {
            (b'd', Some((b'w', data))) => consumed.state().rows.extend(parse_inserted_id(data)),
            (b'd', Some((b'k', keepalive))) => {
                let position = keepalive.first_chunk().ok_or("a keepalive has no position")?;
                received.store(u64::from_be_bytes(*position), Ordering::Relaxed);
            }
            // The stream begins, or the server sends a notice.
            (b'W' | b'N', _) => {}
            _ => {
                return Err(
                    format!("the stream has ended: {}", String::from_utf8_lossy(&body).replace('\0', " ")).into()
                );
            }
        }
    }
}

async fn keep_reporting(stream: &mut (impl AsyncWrite + Unpin), received: &AtomicU64) -> Result<()> {
    let (mut confirmed, mut confirmed_at) = (0_u64, Instant::now());
    loop {
        sleep(REPORT_EVERY).await;
        if confirmed_at.elapsed() >= CONFIRM_EVERY {
            (confirmed, confirmed_at) = (received.load(Ordering::Relaxed), Instant::now());
        }
        // The positions that are written, flushed and applied, the client's time, and a request for an answer.
        let position = confirmed.to_be_bytes();
        let report = [&b"r"[..], &position, &position, &position, &[0; 8], &[1]].concat();
        send(stream, b'd', &report).await?;
    }
}

/// After two positions and a time, pgoutput's message for an inserted row has the table, the number of columns, and each column as text.
fn parse_inserted_id(data: &[u8]) -> Option<i64> {
    let [b'I', _, _, _, _, b'N', _, _, b't', column @ ..] = data.get(24..)? else { return None };
    let (length, text) = column.split_first_chunk()?;
    std::str::from_utf8(text.get(..u32::from_be_bytes(*length) as usize)?).ok()?.parse().ok()
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), kind: u8, body: &[u8]) -> Result<()> {
    let length = u32::try_from(body.len() + 4)?.to_be_bytes();
    stream.write_all(&[&[kind][..], &length, body].concat()).await?;
    Ok(stream.flush().await?)
}

async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> Result<(u8, Vec<u8>)> {
    let kind = stream.read_u8().await?;
    let mut body = vec![0; stream.read_u32().await?.saturating_sub(4) as usize];
    stream.read_exact(&mut body).await?;
    Ok((kind, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_missed_if_it_was_acknowledged_after_the_start_and_is_in_the_table() {
        let consumed = Consumed(Mutex::new(State { first: Some(2), rows: [2].into(), last_error: String::new() }));
        let report = consumed.check(&[1, 2, 3, 4].into(), &[1, 2, 4, 5].into()).unwrap();
        assert_eq!((report.seen, report.missed, report.first_missed), (1, 1, Some(4)));
    }
}
