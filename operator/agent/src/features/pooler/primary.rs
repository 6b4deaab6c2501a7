//! Asks an instance that the register names whether it takes clients.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use axum::body::{Body, to_bytes};
use http::{Request, Response, StatusCode, header::HOST};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use pgherd_core::agent_api::{POSTGRES_PORT, PROBE_PORT};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout},
};

use crate::base::clock::poll_pause;

/// An answer takes no longer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// A replica has as long as for the kubelet's probe: leaving one that is only busy would move its load to the others.
const REPLICA_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// A primary that serves is asked this often.
const WATCH_EVERY: Duration = Duration::from_millis(200);

#[derive(Clone, Copy)]
pub(super) struct Instance {
    probes: SocketAddr,
    postgres: SocketAddr,
}

impl Instance {
    pub(super) fn at(address: IpAddr) -> Self {
        Self { probes: (address, PROBE_PORT).into(), postgres: (address, POSTGRES_PORT).into() }
    }

    pub(super) async fn await_admission(self) {
        let began = Instant::now();
        while !self.admits_clients().await {
            sleep(poll_pause(began.elapsed(), super::ASK_EVERY)).await;
        }
    }

    pub(super) async fn await_crash(self) {
        while !self.is_down().await {
            sleep(WATCH_EVERY).await;
        }
    }

    /// A primary that is only slow must keep its clients. The agent is asked first, because PostgreSQL forks for each connection.
    async fn is_down(self) -> bool {
        !self.admits_clients().await
            && matches!(timeout(ANSWER_TIMEOUT, TcpStream::connect(self.postgres)).await, Ok(Err(_)))
    }

    pub(super) async fn admits_clients(self) -> bool {
        self.is_ready("/readyz?role=primary", ANSWER_TIMEOUT).await
    }

    pub(super) async fn serves_readers(self) -> bool {
        self.is_ready("/readyz?readers=true", REPLICA_ANSWER_TIMEOUT).await
    }

    /// Returns when this primary is about to stop. It then waits a moment until the returned answer is dropped, which closes its connection.
    pub(super) async fn await_stop(self) -> Option<Response<Incoming>> {
        loop {
            let answer = self.ask("/stopz").await?;
            match answer.status() {
                StatusCode::OK => return Some(answer),
                StatusCode::NO_CONTENT => {}
                _ => return None,
            }
        }
    }

    /// How long ago a prepared statement has last failed there because its result had changed. None if none has, or if the agent does not
    /// answer.
    pub(super) async fn age_of_stale_plan(self) -> Option<Duration> {
        let read = async {
            let answer = self.ask("/plansz").await.filter(|answer| answer.status() == StatusCode::OK)?;
            let body = to_bytes(Body::new(answer.into_body()), 64).await.ok()?;
            str::from_utf8(&body).ok()?.parse().ok().map(Duration::from_millis)
        };
        timeout(ANSWER_TIMEOUT, read).await.ok()?
    }

    async fn is_ready(self, path: &str, time_limit: Duration) -> bool {
        matches!(timeout(time_limit, self.ask(path)).await, Ok(Some(answer)) if answer.status() == StatusCode::OK)
    }

    async fn ask(self, path: &str) -> Option<Response<Incoming>> {
        let stream = TcpStream::connect(self.probes).await.ok()?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
        tokio::spawn(connection);
        sender.send_request(Request::get(path).header(HOST, "pooler").body(Body::empty()).ok()?).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpSocket},
    };

    use super::*;

    #[tokio::test]
    async fn a_primary_is_down_when_its_port_is_closed_and_not_when_its_agent_is_slow() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let postgres = TcpSocket::new_v4().unwrap();
        postgres.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let primary = Instance { probes: silent.local_addr().unwrap(), postgres: postgres.local_addr().unwrap() };
        assert!(primary.is_down().await);
        let _listening = postgres.listen(1).unwrap();
        assert!(!primary.is_down().await);
    }

    /// Gives this answer to the first request. Returns the instance, and the agent's end of the connection.
    async fn answer_with(answer: &'static str) -> (Instance, impl Future<Output = TcpStream>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = async move {
            let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream
        };
        (Instance { probes: address, postgres: address }, serving)
    }

    #[tokio::test]
    async fn the_connection_of_a_stop_notice_is_open_until_the_notice_is_dropped() {
        let (instance, serving) = answer_with("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await;
        let (notice, mut agent) = tokio::join!(instance.await_stop(), serving);
        assert!(notice.is_some() && timeout(WATCH_EVERY, agent.read(&mut [0])).await.is_err());
        drop(notice);
        assert_eq!(timeout(Duration::from_secs(60), agent.read(&mut [0])).await.unwrap().unwrap(), 0);
    }

    #[tokio::test]
    async fn a_question_that_gets_no_answer_leaves_no_connection_behind() {
        let (instance, serving) = answer_with("").await;
        let mut agent = tokio::select! {
            _ = instance.await_stop() => panic!("there was no answer"),
            agent = serving => agent,
        };
        assert_eq!(timeout(Duration::from_secs(60), agent.read(&mut [0])).await.unwrap().unwrap(), 0);
    }
}
