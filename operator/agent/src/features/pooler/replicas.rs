//! Which replicas the pooler of the replicas leads to.
//!
//! PgBouncer sends a cancel request over a new connection, which the Service may give to another replica than the query's. So each pooler
//! keeps to one replica if there are enough poolers for all of them. With fewer poolers, only the Service gives every replica work.
//!
//! A replica keeps its connections when it falls behind or is promoted. So the pooler replaces its connections when a replica stops serving.
//! The Service keeps a promoted replica for a moment longer. So the pooler avoids the Service after a promotion, and its clients wait if
//! no other replica serves.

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

/// Where a pooler leads its clients.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Choice<'a> {
    Pod(&'a str),
    Service,
    /// The clients wait.
    Nowhere,
}

/// What one pooler knows of the replicas.
#[derive(Default)]
pub(super) struct Replicas {
    addresses: BTreeMap<String, IpAddr>,
    looked_up_at: Option<Instant>,
    /// The pods whose agents say that clients may read from them.
    serving: BTreeSet<String>,
    primary: Option<String>,
    /// When another instance last became the primary.
    promoted_at: Option<Instant>,
    /// When a replica last stopped serving. None once the connections are known to lead elsewhere.
    left_at: Option<Instant>,
}

impl Replicas {
    /// Notes which instance the register names as the primary.
    pub(super) fn note_primary(&mut self, register: &Register) {
        if let Some(holder) = register.holder.as_ref().filter(|holder| self.primary.as_ref() != Some(&holder.pod))
            && self.primary.replace(holder.pod.clone()).is_some()
        {
            let now = Instant::now();
            (self.promoted_at, self.left_at) = (Some(now), Some(now));
        }
    }

    /// Whether some node may still route the Service to the replica that was promoted.
    fn is_service_outdated(&self) -> bool {
        self.promoted_at.is_some_and(|at| at.elapsed() < ROUTES_CHANGE_WITHIN)
    }

    /// Where the pooler `own_pod` leads its clients.
    pub(super) fn choose(&self, peers: &PoolerPeers, own_pod: &str) -> Choice<'_> {
        let serving: Vec<&String> = self.serving.iter().filter(|pod| Some(*pod) != self.primary.as_ref()).collect();
        let keep_to = |rank: usize| Some(Choice::Pod(serving[rank.checked_rem(serving.len())?]));
        let rank = peers.pods().position(|pod| pod == own_pod);
        if self.is_service_outdated() {
            return keep_to(rank.unwrap_or_default()).unwrap_or(Choice::Nowhere);
        }
        let has_enough_poolers = peers.pods().count() >= serving.len();
        rank.filter(|_| has_enough_poolers).and_then(keep_to).unwrap_or(Choice::Service)
    }

    /// Returns when other replicas serve than before, or when the Service can be used again. It may be cancelled.
    pub(super) async fn await_change(&mut self, register: &Register, config: &PoolerConfig) {
        let was_service_outdated = self.is_service_outdated();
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
            let have_replicas_changed = std::mem::replace(&mut self.serving, serving) != self.serving;
            if have_replicas_changed || was_service_outdated != self.is_service_outdated() {
                return;
            }
            sleep(ASK_EVERY).await;
        }
    }

    async fn look_up(&mut self, replicas: &BTreeSet<String>, config: &PoolerConfig) {
        // After a promotion, clients may be waiting for the former primary.
        if !self.is_service_outdated() && self.looked_up_at.is_some_and(|at| at.elapsed() < LOOK_UP_EVERY) {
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
    pub(super) async fn leave_former(&mut self, folder: &Path) {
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

    use super::{
        Choice::{Nowhere, Pod, Service},
        *,
    };

    /// These replicas serve, and these instances have been the primary one after the other.
    fn replicas(serving: &[&str], primaries: &[&str]) -> Replicas {
        let mut replicas =
            Replicas { serving: serving.iter().map(|pod| (*pod).to_owned()).collect(), ..Replicas::default() };
        for pod in primaries {
            let holder = Some(Holder { pod: (*pod).to_owned(), ..Holder::default() });
            replicas.note_primary(&Register { holder, ..Register::default() });
        }
        replicas
    }

    /// What each of these poolers leads to.
    fn choices<'a>(poolers: &[&str], replicas: &'a Replicas) -> Vec<Choice<'a>> {
        let pods = poolers.iter().map(|pod| ((*pod).to_owned(), IpAddr::from([127, 0, 0, 1]))).collect();
        let peers = PoolerPeers::default().with_pods(&pods);
        poolers.iter().map(|pod| replicas.choose(&peers, pod)).collect()
    }

    #[test]
    fn each_pooler_keeps_to_one_serving_replica_unless_that_would_leave_a_replica_without_work() {
        let two = replicas(&["shop-1", "shop-2"], &["shop-0"]);
        assert_eq!(choices(&["a", "b", "c"], &two), [Pod("shop-1"), Pod("shop-2"), Pod("shop-1")]);
        assert_eq!(choices(&["a"], &two), [Service]);
        assert_eq!(choices(&["a", "b"], &replicas(&["shop-2"], &["shop-0"])), [Pod("shop-2"), Pod("shop-2")]);
        assert_eq!(choices(&["a"], &replicas(&[], &["shop-0"])), [Service]);
        let with_primary = replicas(&["shop-0", "shop-1"], &["shop-0"]);
        assert_eq!(choices(&["a"], &with_primary), [Pod("shop-1")], "shop-0 has been promoted");
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_promotion_a_pooler_avoids_the_service_until_the_routes_have_changed() {
        let none_left = replicas(&["shop-1"], &["shop-0", "shop-1"]);
        let two_left = replicas(&["shop-1", "shop-2", "shop-3"], &["shop-0", "shop-1"]);
        assert_eq!(choices(&["a"], &none_left), [Nowhere]);
        assert_eq!(choices(&["a"], &two_left), [Pod("shop-2")]);
        tokio::time::advance(ROUTES_CHANGE_WITHIN).await;
        assert_eq!(choices(&["a"], &none_left), [Service], "the pooler may be unable to ask a replica that serves");
        assert_eq!(choices(&["a"], &two_left), [Service]);
    }
}
