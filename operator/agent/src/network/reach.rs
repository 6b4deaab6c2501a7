//! Finds out whether another pod's node still answers. Its kernel does so, however busy the pod is.

use std::{
    io::{self, ErrorKind},
    net::IpAddr,
    time::Duration,
};

use pgherd_core::agent_api::{POSTGRES_PORT, Reach};
use tokio::{net::TcpStream, time::timeout};

/// The kernel repeats an unanswered request for a connection after one second.
const TIMEOUT: Duration = Duration::from_millis(1_200);

/// Opens a connection to the port of PostgreSQL or PgBouncer, and closes it again.
pub(crate) async fn try_postgres_port(address: IpAddr) -> io::Result<()> {
    timeout(TIMEOUT, TcpStream::connect((address, POSTGRES_PORT))).await?.map(drop)
}

pub(crate) async fn reach_postgres(address: IpAddr) -> Reach {
    match try_postgres_port(address).await.map_err(|error| error.kind()) {
        Ok(()) | Err(ErrorKind::ConnectionRefused) => Reach::Answers,
        Err(ErrorKind::TimedOut | ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable) => Reach::Silent,
        // The fault may be in this pod.
        Err(_) => Reach::Unknown,
    }
}
