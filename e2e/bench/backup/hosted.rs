//! A proxy that makes MinIO behave like a hosted store: it answers late, and gives each connection little.
//!
//! A real S3 answers after about 50 ms, and gives a connection about 80 MB/s. This one is twenty times slower in both, so that the
//! processors are not the limit. It passes bytes on as they are, and TLS stays between the ends.

use std::{io, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    time::{Instant, sleep_until},
};

/// As in `run.sh`.
const PORT: u16 = 9100;
const MINIO: &str = "127.0.0.1:9000";
const LATENCY: Duration = Duration::from_secs(1);
/// Of one connection, in each direction.
const BYTES_PER_SECOND: f64 = 4e6;
const PIECE_BYTES: usize = 64 << 10;
/// So many pieces of a request may be on their way. They must cover the latency.
const REQUEST_PIECES: usize = 1024;
/// An answer waits in MinIO while the client does not read it.
const ANSWER_PIECES: usize = 8;

/// Serves until the process ends.
pub(crate) async fn start() -> io::Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            // A client that loses its connection reports that itself.
            tokio::spawn(serve(client));
        }
    });
    Ok(())
}

async fn serve(client: TcpStream) -> io::Result<()> {
    let store = TcpStream::connect(MINIO).await?;
    client.set_nodelay(true)?;
    store.set_nodelay(true)?;
    let ((from_client, to_client), (from_store, to_store)) = (client.into_split(), store.into_split());
    let requests = carry(from_client, to_store, LATENCY, REQUEST_PIECES);
    tokio::try_join!(requests, carry(from_store, to_client, Duration::ZERO, ANSWER_PIECES)).map(drop)
}

/// Carries one direction. The first piece is not delayed: it begins the TLS handshake, which a hosted store answers at once.
async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration, pieces: usize) -> io::Result<()> {
    let (sender, mut queue) = mpsc::channel(pieces);
    let read = async move {
        let (mut buffer, mut last) = (vec![0; PIECE_BYTES], None);
        loop {
            let length = from.read(&mut buffer).await?;
            let due = decide_due(last, Instant::now(), delay, length);
            last = Some(due);
            if length == 0 || sender.send((due, buffer[..length].to_vec())).await.is_err() {
                return Ok(());
            }
        }
    };
    let write = async move {
        while let Some((due, piece)) = queue.recv().await {
            sleep_until(due).await;
            to.write_all(&piece).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}

/// When a piece of `length` bytes has arrived, if the one before it arrives at `last`.
fn decide_due(last: Option<Instant>, now: Instant, delay: Duration, length: usize) -> Instant {
    last.map_or(now, |last| last.max(now + delay)) + Duration::from_secs_f64(length as f64 / BYTES_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_pays_the_latency_once_and_then_its_bytes() {
        let now = Instant::now();
        let handshake = decide_due(None, now, LATENCY, 0);
        let request = (0..4).fold(handshake, |last, _| decide_due(Some(last), now, LATENCY, 2_000_000));
        assert_eq!((handshake, request), (now, now + Duration::from_secs(3)));
    }
}
