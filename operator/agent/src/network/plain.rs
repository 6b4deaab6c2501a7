//! Plain HTTP on a port that every pod can reach. Idle connections must neither use up the process's files nor keep the kubelet out.

use std::{
    collections::VecDeque,
    io,
    net::{Ipv4Addr, Ipv6Addr},
    time::Duration,
};

use axum::{Router, serve::Listener};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use tokio::{
    net::{TcpListener, TcpStream},
    task::yield_now,
    time::timeout,
};
use tokio_util::task::AbortOnDropHandle;

/// One more closes the oldest.
const MAX_CONNECTIONS: usize = 128;
/// From the connection to the end of its one answer.
const LONGEST: Duration = Duration::from_secs(10);

/// Listens on every address; on IPv4 alone where the kernel has no IPv6.
///
/// # Errors
/// When the port is taken, for example.
pub async fn bind_any(port: u16) -> io::Result<TcpListener> {
    match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
        Ok(listener) => Ok(listener),
        Err(_) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
    }
}

/// Serves until it is dropped.
pub async fn serve_plain(mut listener: TcpListener, router: Router) {
    let mut connections: VecDeque<AbortOnDropHandle<()>> = VecDeque::new();
    loop {
        // axum's accept waits and tries again after an error.
        let (stream, _) = Listener::accept(&mut listener).await;
        connections.retain(|connection| !connection.is_finished());
        connections.push_front(AbortOnDropHandle::new(tokio::spawn(answer(stream, router.clone()))));
        connections.truncate(MAX_CONNECTIONS);
        // A burst must not close a connection before its request was read.
        yield_now().await;
    }
}

async fn answer(stream: TcpStream, router: Router) {
    let service = TowerToHyperService::new(router);
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    if let Ok(Err(error)) = timeout(LONGEST, connection).await {
        tracing::debug!(error = %error, "a connection ended early");
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    async fn ask(stream: &mut TcpStream) -> String {
        stream.write_all(b"GET / HTTP/1.1\r\nHost: test\r\n\r\n").await.unwrap();
        read_all(stream).await
    }

    async fn read_all(stream: &mut TcpStream) -> String {
        let mut text = String::new();
        timeout(3 * LONGEST, stream.read_to_string(&mut text)).await.expect("it stays open").unwrap();
        text
    }

    #[tokio::test]
    async fn idle_connections_make_room_for_a_probe_and_end_in_time() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve_plain(listener, Router::new().route("/", get(async || "ok"))));
        let mut idle = Vec::new();
        for _ in 0..MAX_CONNECTIONS {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        assert!(ask(&mut TcpStream::connect(address).await.unwrap()).await.ends_with("ok"));
        assert_eq!(read_all(&mut idle[0]).await, "");
        assert!(ask(&mut idle[1]).await.ends_with("ok"), "only the oldest was closed");
        tokio::time::pause();
        tokio::time::advance(LONGEST).await;
        tokio::time::resume();
        assert_eq!(read_all(&mut idle[2]).await, "");
    }
}
