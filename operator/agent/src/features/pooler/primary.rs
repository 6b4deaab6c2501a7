//! Asks an instance that the register names whether it takes clients.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use http::StatusCode;
use pgherd_core::agent_api::{POSTGRES_PORT, PROBE_PORT};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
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
/// Agents up to 0.8.0 don't announce their stop. They serve for longer than this after they were asked to stop.
const OLD_AGENT_SERVES: Duration = Duration::from_millis(500);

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
        self.is_ready("/readyz", REPLICA_ANSWER_TIMEOUT).await
    }

    /// Returns when this primary is about to stop. It then waits a moment until the returned connection is closed.
    pub(super) async fn await_stop(self) -> Option<TcpStream> {
        loop {
            match self.ask("/stopz").await.ok()? {
                (StatusCode::OK, connection) => return Some(connection),
                (StatusCode::NO_CONTENT, _) => {}
                _ => {
                    sleep(OLD_AGENT_SERVES).await;
                    return None;
                }
            }
        }
    }

    /// How long ago a prepared statement has last failed there because its result had changed. None if none has, or if the agent does not
    /// say that, as up to 0.10.0.
    pub(super) async fn age_of_stale_plan(self) -> Option<Duration> {
        let read = async {
            let (_, mut stream) = self.ask("/plansz").await.ok().filter(|(status, _)| *status == StatusCode::OK)?;
            let mut rest = String::new();
            stream.read_to_string(&mut rest).await.ok()?;
            rest.split_once("\r\n\r\n")?.1.parse().ok().map(Duration::from_millis)
        };
        timeout(ANSWER_TIMEOUT, read).await.ok()?
    }

    async fn is_ready(self, path: &str, time_limit: Duration) -> bool {
        matches!(timeout(time_limit, self.ask(path)).await, Ok(Ok((StatusCode::OK, _))))
    }

    async fn ask(self, path: &str) -> io::Result<(StatusCode, TcpStream)> {
        let mut stream = TcpStream::connect(self.probes).await?;
        stream
            .write_all(format!("GET {path} HTTP/1.1\r\nHost: pooler\r\nConnection: close\r\n\r\n").as_bytes())
            .await?;
        let mut answer = [0; "HTTP/1.1 200".len()];
        stream.read_exact(&mut answer).await?;
        Ok((StatusCode::from_bytes(&answer["HTTP/1.1 ".len()..]).map_err(io::Error::other)?, stream))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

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
}
