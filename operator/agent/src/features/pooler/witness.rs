//! Tells the operator whether another pooler can be reached from this one. The operator's own failure to reach a pod does not prove that
//! clients fail too.

use std::{io, net::IpAddr, time::Duration};

use futures::future::join_all;
use pgherd_core::agent_api::{POSTGRES_PORT, Reach};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

use super::Shared;

/// The kernel repeats an unanswered request for a connection after one second.
const TIMEOUT: Duration = Duration::from_millis(1_200);
/// A new pooler is tried this often, until it has answered once.
const MEET_EVERY: Duration = Duration::from_secs(2);

/// Connects once to each other pooler, to know that nothing blocks the way. It never ends.
pub(super) async fn meet_peers(shared: Shared) {
    loop {
        let peers = shared.listing.borrow().peers.clone();
        shared.met.send_modify(|met| met.retain(|pod| peers.address_of(pod).is_some()));
        let unmet = peers.pods().filter(|pod| *pod != shared.pod && !shared.met.borrow().contains(*pod));
        let attempts = unmet.map(async |pod| connect(peers.address_of(pod)?).await.ok().map(|()| pod.to_owned()));
        let answered = join_all(Vec::from_iter(attempts)).await;
        shared.met.send_modify(|met| met.extend(answered.into_iter().flatten()));
        sleep(MEET_EVERY).await;
    }
}

/// The other pod's kernel answers however busy its PgBouncer is.
pub(super) async fn reach(shared: &Shared, pod: &str) -> Reach {
    let address = shared.listing.borrow().peers.address_of(pod).filter(|_| shared.met.borrow().contains(pod));
    let Some(address) = address else { return Reach::Unknown };
    match connect(address).await.map_err(|error| error.kind()) {
        Ok(()) | Err(io::ErrorKind::ConnectionRefused) => Reach::Answers,
        Err(io::ErrorKind::TimedOut | io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable) => {
            Reach::Silent
        }
        // The fault may be in this pod.
        Err(_) => Reach::Unknown,
    }
}

async fn connect(address: IpAddr) -> io::Result<()> {
    timeout(TIMEOUT, TcpStream::connect((address, POSTGRES_PORT))).await?.map(drop)
}
