//! Which replicas the pooler of the replicas leads to.
//!
//! PgBouncer sends a cancel request over a new connection, which the Service may give to another replica than the query's. So each pooler
//! keeps to one replica if there are enough poolers for all of them. With fewer poolers, only the Service gives every replica work.
//!
//! A replica keeps its connections when it falls behind or is promoted. So the pooler replaces its connections when a replica stops serving.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::Path,
    time::Duration,
};

use futures::future::join_all;
use pgherd_core::{
    agent_api::{PROBE_PORT, PoolerConfig, PoolerPeers},
    cluster::{failsafe::build_others, register::Register},
};
use tokio::{
    net::lookup_host,
    time::{Instant, sleep, timeout},
};

use super::{console::run_on_console, primary::Instance, settings::render_pod_host};
use crate::base::causes::describe_chain;

/// After this time, no node routes the Service of the replicas to an instance that has stopped serving readers.
const ROUTES_CHANGE_WITHIN: Duration = Duration::from_secs(8);
/// The replicas are asked this often whether they serve.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// The name of a replica that does not serve is looked up this often, because a new pod has another address.
const LOOK_UP_EVERY: Duration = Duration::from_secs(5);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// What one pooler knows of the replicas.
#[derive(Default)]
pub(super) struct Replicas {
    addresses: BTreeMap<String, IpAddr>,
    looked_up_at: Option<Instant>,
    /// The pods whose agents say that clients may read from them.
    serving: BTreeSet<String>,
    primary: Option<String>,
    /// When a replica last stopped serving. None once the connections are known to lead elsewhere.
    left_at: Option<Instant>,
}

impl Replicas {
    /// The pod that the pooler `own_pod` keeps to. None if it has to use the Service.
    pub(super) fn choose(&self, register: &Register, peers: &PoolerPeers, own_pod: &str) -> Option<&str> {
        let primary = register.holder.as_ref().map(|holder| &holder.pod);
        let serving: Vec<&String> = self.serving.iter().filter(|pod| Some(*pod) != primary).collect();
        let rank = peers.pods().position(|pod| pod == own_pod)?;
        if peers.pods().count() < serving.len() {
            return None;
        }
        Some(serving[rank.checked_rem(serving.len())?])
    }

    /// Returns when other replicas serve than before. It may be cancelled.
    pub(super) async fn await_change(&mut self, register: &Register, config: &PoolerConfig) {
        let primary = register.holder.as_ref().map_or("", |holder| &holder.pod);
        let replicas = build_others(register, &config.cluster, config.servers, &[], primary);
        loop {
            self.look_up(&replicas, config).await;
            let known = self.addresses.iter().filter(|(pod, _)| replicas.contains(pod.as_str()));
            let answers = known.map(|(pod, address)| async move {
                Instance::at(*address).serves_readers().await.then(|| pod.clone())
            });
            let serving: BTreeSet<String> = join_all(answers).await.into_iter().flatten().collect();
            if !self.serving.is_subset(&serving) {
                self.left_at = Some(Instant::now());
            }
            if std::mem::replace(&mut self.serving, serving) != self.serving {
                return;
            }
            sleep(ASK_EVERY).await;
        }
    }

    async fn look_up(&mut self, replicas: &BTreeSet<String>, config: &PoolerConfig) {
        if self.looked_up_at.is_some_and(|at| at.elapsed() < LOOK_UP_EVERY) {
            return;
        }
        for pod in replicas.iter().filter(|pod| !self.serving.contains(*pod)) {
            let found = timeout(LOOKUP_TIMEOUT, lookup_host((render_pod_host(config, pod), PROBE_PORT))).await;
            // A pod that does not exist has no name, and its last address may be another pod's by now.
            match found.ok().and_then(|found| found.ok()?.next()) {
                Some(address) => self.addresses.insert(pod.clone(), address.ip()),
                None => self.addresses.remove(pod),
            };
        }
        self.looked_up_at = Some(Instant::now());
    }

    /// Has PgBouncer replace each server connection as soon as no client uses it. That is repeated until the routes have changed.
    pub(super) async fn leave_former(&mut self, register: &Register, folder: &Path) {
        if let Some(holder) = register.holder.as_ref().filter(|holder| self.primary.as_ref() != Some(&holder.pod))
            && self.primary.replace(holder.pod.clone()).is_some()
        {
            self.left_at = Some(Instant::now());
        }
        let Some(left_at) = self.left_at else { return };
        match run_on_console(folder, "RECONNECT").await {
            Ok(()) => self.left_at = Some(left_at).filter(|at| at.elapsed() < ROUTES_CHANGE_WITHIN),
            Err(error) => {
                tracing::warn!(error = %describe_chain(&error), "failed to leave a replica that no longer serves readers")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::register::Holder;

    use super::*;

    /// What each of these poolers leads to, while shop-0 is the primary and no replica votes.
    fn choices(poolers: &[&str], serving: &[&str]) -> Vec<String> {
        let holder = Some(Holder { pod: "shop-0".into(), ..Holder::default() });
        let register = Register { holder, ..Register::default() };
        let pods = poolers.iter().map(|pod| ((*pod).to_owned(), IpAddr::from([127, 0, 0, 1]))).collect();
        let peers = PoolerPeers::default().with_pods(&pods);
        let replicas =
            Replicas { serving: serving.iter().map(|pod| (*pod).to_owned()).collect(), ..Replicas::default() };
        poolers.iter().map(|pod| replicas.choose(&register, &peers, pod).unwrap_or("Service").to_owned()).collect()
    }

    #[test]
    fn each_pooler_keeps_to_one_serving_replica_unless_that_would_leave_a_replica_without_work() {
        assert_eq!(choices(&["a", "b", "c"], &["shop-1", "shop-2"]), ["shop-1", "shop-2", "shop-1"]);
        assert_eq!(choices(&["a", "b"], &["shop-2"]), ["shop-2", "shop-2"]);
        assert_eq!(choices(&["a"], &["shop-1", "shop-2"]), ["Service"]);
        assert_eq!(choices(&["a"], &[]), ["Service"]);
        assert_eq!(choices(&["a"], &["shop-0", "shop-1"]), ["shop-1"], "shop-0 has been promoted");
    }
}
