//! Asks an instance that the register names whether it takes clients.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use pgherd_core::agent_api::{POSTGRES_PORT, PROBE_PORT};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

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
        while !self.admits_clients().await {
            sleep(super::ASK_EVERY).await;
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

    async fn is_ready(self, path: &str, time_limit: Duration) -> bool {
        let ask = async {
            let mut stream = TcpStream::connect(self.probes).await?;
            stream
                .write_all(format!("GET {path} HTTP/1.1\r\nHost: pooler\r\nConnection: close\r\n\r\n").as_bytes())
                .await?;
            let mut answer = [0; 12];
            stream.read_exact(&mut answer).await?;
            Ok::<bool, io::Error>(answer.ends_with(b" 200"))
        };
        matches!(timeout(time_limit, ask).await, Ok(Ok(true)))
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
