//! Tells the operator whether another pooler can be reached from this one. The operator's own failure to reach a pod does not prove that
//! clients fail too.

use std::time::Duration;

use futures::future::join_all;
use pgherd_core::agent_api::Reach;
use tokio::time::sleep;

use super::Shared;
use crate::network::reach::{reach_postgres, try_postgres_port};

/// A new pooler is tried this often, until it has answered once.
const MEET_EVERY: Duration = Duration::from_secs(2);

/// Connects once to each other pooler, to know that nothing blocks the way. It never ends.
pub(super) async fn meet_peers(shared: Shared) {
    loop {
        let peers = shared.listing.borrow().peers.clone();
        shared.met.send_modify(|met| met.retain(|pod| peers.address_of(pod).is_some()));
        let unmet = peers.pods().filter(|pod| *pod != shared.pod && !shared.met.borrow().contains(*pod));
        let attempts =
            unmet.map(async |pod| try_postgres_port(peers.address_of(pod)?).await.ok().map(|()| pod.to_owned()));
        let answered = join_all(Vec::from_iter(attempts)).await;
        shared.met.send_modify(|met| met.extend(answered.into_iter().flatten()));
        sleep(MEET_EVERY).await;
    }
}

pub(super) async fn reach(shared: &Shared, pod: &str) -> Reach {
    let address = shared.listing.borrow().peers.address_of(pod).filter(|_| shared.met.borrow().contains(pod));
    let Some(address) = address else { return Reach::Unknown };
    reach_postgres(address).await
}
