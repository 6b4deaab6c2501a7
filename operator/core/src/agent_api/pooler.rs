//! What the poolers of a cluster are told.

use std::{collections::BTreeMap, net::IpAddr};

use serde::{Deserialize, Serialize};

use crate::pooling::keepalives::Keepalives;

/// Role and certificate common name by which a pooler looks up what clients' passwords are checked against.
pub const POOLER_ROLE: &str = "pgherd_pooler";
/// PgBouncer's setting that resets a session after each transaction.
pub const RESET_ALWAYS: &str = "server_reset_query_always";

/// Where a pooler leads its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PoolerTarget {
    /// To the primary, by what the register says.
    #[default]
    Primary,
    /// To the Service of the replicas.
    Replicas,
}

impl PoolerTarget {
    /// A cluster can have one pooler for each of these targets.
    pub const ALL: [Self; 2] = [Self::Primary, Self::Replicas];
}

/// Whether a client of this PgBouncer can run SQL as another role in mode `transaction` (CVE-2026-145683). `version` is such as `1.26.1`.
#[must_use]
pub fn lets_clients_change_roles(version: &str) -> bool {
    let numbers: Vec<u32> =
        version.split(|letter: char| !letter.is_ascii_digit()).map_while(|part| part.parse().ok()).collect();
    numbers.as_slice() < [1, 26, 2].as_slice()
}

/// PgBouncer beside a cluster, and whom it lets in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PoolerConfig {
    /// The cluster's name; also the Lease's.
    pub cluster: String,
    /// Its namespace.
    pub namespace: String,
    /// Where it leads its clients.
    #[serde(default)]
    pub target: PoolerTarget,
    /// PgBouncer's `pool_mode`.
    pub pool_mode: String,
    /// The user's settings of PgBouncer, already validated.
    #[serde(default)]
    pub parameters: BTreeMap<String, String>,
    /// In mode `transaction`, a session is not reset before the next client gets it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_reset: bool,
    /// The major version of PostgreSQL that a primary last served with. It can be out of date during an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub major_version: Option<u32>,
    /// Clients are let in without TLS as well.
    #[serde(default)]
    pub plain_clients: bool,
    /// `spec.monitoring` is set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub serves_metrics: bool,
    /// How many pods share PostgreSQL's connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances: Option<u32>,
    /// How many instances of PostgreSQL the cluster has.
    #[serde(default)]
    pub servers: u32,
    /// Those of PostgreSQL, so that a pooler notices a dead client as soon as PostgreSQL would.
    #[serde(default)]
    pub keepalives: Keepalives,
}

impl PoolerConfig {
    /// Its key in the poolers' ConfigMap.
    pub const KEY: &str = "pooler.json";
}

/// The poolers of a cluster, by pod. PgBouncer writes its peer ID into each client's cancel key, and the others forward cancel requests by it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolerPeers(BTreeMap<String, Peer>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Peer {
    id: u32,
    address: IpAddr,
}

impl PoolerPeers {
    /// Their key in the poolers' ConfigMap.
    pub const KEY: &str = "peers.json";
    /// The highest `peer_id` that PgBouncer documents.
    const LAST_ID: u32 = 16_383;

    /// The list of exactly these pods. A listed pod keeps its ID, because its clients hold keys with it.
    #[must_use]
    pub fn with_pods(mut self, pods: &BTreeMap<String, IpAddr>) -> Self {
        self.0.retain(|pod, _| pods.contains_key(pod));
        for (pod, &address) in pods {
            self.0.insert(pod.clone(), Peer { id: self.id_of(pod), address });
        }
        self
    }

    /// The ID that a pod has or will get. It follows from the name, so a pod can start while the operator is away.
    #[must_use]
    pub fn id_of(&self, pod: &str) -> u32 {
        if let Some(peer) = self.0.get(pod) {
            return peer.id;
        }
        let first = pod.bytes().fold(0, |hash, byte| (hash * 131 + u32::from(byte)) % Self::LAST_ID) + 1;
        (first..=Self::LAST_ID).chain(1..first).find(|id| self.0.values().all(|peer| peer.id != *id)).unwrap_or(first)
    }

    /// The poolers' pods, in the order of their names.
    pub fn pods(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// None if the pod is not listed.
    #[must_use]
    pub fn address_of(&self, pod: &str) -> Option<IpAddr> {
        self.0.get(pod).map(|peer| peer.address)
    }

    /// The address of each ID.
    pub fn addresses(&self) -> impl Iterator<Item = (u32, IpAddr)> {
        self.0.values().map(|peer| (peer.id, peer.address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_before_the_fix_have_the_flaw() {
        assert!(["1.9.0", "1.19.1", "1.26", "1.26.1", "1.26.1dev"].into_iter().all(lets_clients_change_roles));
        assert!(!["1.26.2", "1.26.10", "1.27.0", "2.0"].into_iter().any(lets_clients_change_roles));
    }

    #[test]
    fn a_pooler_keeps_an_id_of_its_own_while_others_come_and_go() {
        let pods = |names: &[&str]| names.iter().map(|name| ((*name).into(), IpAddr::from([10, 0, 0, 1]))).collect();
        let (none, old) = (PoolerPeers::default(), "shop-pooler-x");
        let id = none.id_of(old);
        let mut names = (0..1_000_000).map(|number| format!("shop-pooler-{number}"));
        let rival = names.find(|name| none.id_of(name) == id).unwrap();

        let one = none.with_pods(&pods(&[old]));
        assert_eq!((one.id_of(old), one.id_of(&rival)), (id, id + 1));
        let both = one.with_pods(&pods(&[old, &rival]));
        assert_eq!((both.id_of(old), both.id_of(&rival)), (id, id + 1));
        let left = both.with_pods(&pods(&[&rival]));
        assert_eq!(left.addresses().map(|(id, _)| id).collect::<Vec<_>>(), [id + 1]);
    }
}
