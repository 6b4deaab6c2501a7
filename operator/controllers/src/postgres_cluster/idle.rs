//! A cluster in which all is well is idle: its next reconcile comes when something changes, not a second later. Watches show changes of
//! its objects, and its agents say when they change. Silence shows as a renewal of the Lease, or an agent's heartbeat, that does not come.
//! Commits that wait for a lost replica show as a change of the primary's status.
//!
//! This module decides nothing. A change that it misses waits for the reconcile that comes twice a minute anyway, and costs no request.

mod settled;

use std::{sync::Arc, time::Duration};

use futures::future::try_join_all;
use kube::ResourceExt;
use pgherd_core::{
    agent_api::HEARTBEAT,
    cluster::{observation::Observation, register::Register},
};
use pgherd_crds::{PostgresCluster, PostgresClusterStatus};
use pgherd_protocol::lease::StoredRegister;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use self::settled::is_settled;
use super::{
    decide::{Memory, POLL_MS},
    status::{Availability, StatusInput},
};
use crate::{
    context::Context,
    kubernetes::{
        agent_client::{AgentAddress, AgentClient},
        changes::{Renewal, Shown},
    },
};

/// A cluster has reconciles for so many milliseconds after the last one that had something to do or to wait for.
const AWAKE_MS: u64 = 5_000;
/// The figures in metrics are renewed this often, in milliseconds.
const LONGEST_MS: u64 = 30_000;
const POLL: Duration = Duration::from_millis(POLL_MS);

/// What a reconcile found, and what has to stay so.
#[derive(Debug)]
pub struct Idle {
    /// None while the cluster is hibernated: nobody renews then.
    register: Option<Register>,
    renewed_within_ms: u64,
    /// With the digests of their statuses.
    agents: Vec<(AgentAddress, u64)>,
    primary_node: Option<String>,
}

impl Idle {
    /// None unless the cluster is settled and all its agents can say when they change.
    #[must_use]
    pub fn of(input: &StatusInput<'_>, status: &PostgresClusterStatus) -> Option<Self> {
        let StatusInput { cluster, observed, .. } = *input;
        let agents = observed.pods.iter().map(|pod| pod.address(cluster).zip(pod.status()?.digest));
        is_settled(input, status).then_some(Self {
            register: observed.register().filter(|_| cluster.instances > 0).cloned(),
            renewed_within_ms: cluster.timings.renew_ms * 3 / 2,
            agents: agents.collect::<Option<_>>()?,
            primary_node: observed.holder_pod().and_then(|pod| pod.node.clone()),
        })
    }

    /// For how long this renewal still shows that nothing has changed.
    fn holds_for(&self, renewal: &Renewal, now_ms: u64) -> Option<Duration> {
        let left_ms = (renewal.at_ms + self.renewed_within_ms).checked_sub(now_ms)?;
        (self.register.as_ref() == Some(&renewal.stored.view.register)).then(|| Duration::from_millis(left_ms))
    }

    /// Returns when watches show a change, or no renewal.
    async fn watch(&self, context: &Context, mut shown: watch::Receiver<Shown>, changes: u64) -> Option<()> {
        loop {
            let seen = shown.borrow_and_update().clone();
            let is_drained = self.primary_node.as_ref().is_some_and(|node| context.stores.nodes.is_draining(node));
            if seen.changes != changes || is_drained {
                return None;
            }
            let left = match self.register {
                Some(_) => self.holds_for(&*seen.renewal?, context.clock.now().monotonic_ms)?,
                None => Duration::MAX,
            };
            timeout(left, shown.changed()).await.ok()?.ok()?;
        }
    }

    /// Fails when an agent has changed or is silent. It ends with a heartbeat, since a request that is given up costs its connection.
    async fn listen(&self, context: &Context, client: &AgentClient, until_ms: u64) -> Result<(), ()> {
        loop {
            try_join_all(self.agents.iter().map(|(agent, known)| self.await_heartbeat(client, agent, *known))).await?;
            if self.agents.is_empty() {
                sleep(HEARTBEAT).await;
            }
            if context.clock.now().monotonic_ms >= until_ms {
                return Ok(());
            }
        }
    }

    async fn await_heartbeat(&self, client: &AgentClient, agent: &AgentAddress, known: u64) -> Result<(), ()> {
        let digest = client.await_change(agent, known).await.ok();
        // The reconcile asks again, and says what is wrong.
        if digest == Some(known) { Ok(()) } else { Err(()) }
    }
}

/// The count of changes, and the cluster's own version.
type Versions = (u64, Option<String>);

/// Remembers whether one cluster is idle.
#[derive(Debug, Default)]
pub struct IdleMemory {
    awake_until_ms: u64,
    /// What the last reconcile began with.
    began_with: Versions,
    /// The same, and the agents' digests, if that reconcile found the cluster settled.
    settled_with: Option<(Versions, Vec<u64>)>,
    wait: Option<IdleWait>,
}

#[derive(Debug)]
struct IdleWait {
    idle: Arc<Idle>,
    until_ms: u64,
    _task: AbortOnDropHandle<()>,
}

impl IdleMemory {
    /// Begins a reconcile, and tells the other memories what was seen since the last one. If only time has passed, the watched register will do.
    pub fn wake(
        &mut self,
        context: &Context,
        cluster: &PostgresCluster,
        decide: &mut Memory,
        availability: &mut Availability,
    ) -> Option<StoredRegister> {
        let Shown { changes, renewal } = subscribe(context, cluster).borrow().clone();
        let before = std::mem::replace(&mut self.began_with, (changes, cluster.resource_version()));
        let (wait, renewal, now_ms) = (self.wait.take()?, renewal?, context.clock.now().monotonic_ms);
        let version = &renewal.stored.view.version;
        if decide.observation.as_ref().is_some_and(|known| known.now_ms < renewal.at_ms) {
            decide.observation = Some(Observation::of_renewal(version, renewal.at_ms));
        }
        // A change is noticed within a second.
        let noticed_ms = now_ms.saturating_sub(POLL_MS);
        let is_renewed = wait.idle.holds_for(&renewal, now_ms).is_some_and(|left| !left.is_zero());
        availability.extend(if is_renewed { noticed_ms } else { noticed_ms.min(renewal.at_ms) });
        (is_renewed && before == self.began_with && now_ms >= wait.until_ms).then(|| renewal.stored.clone())
    }

    /// True unless this reconcile and the one before it found the cluster settled, and the same.
    pub fn note_reconcile(&mut self, idle: Option<&Idle>) -> bool {
        let found = idle.map(|idle| (self.began_with.clone(), idle.agents.iter().map(|(_, digest)| *digest).collect()));
        std::mem::replace(&mut self.settled_with, found) != self.settled_with || idle.is_none()
    }

    /// Ends a reconcile. True if the cluster is idle: `wake` is called at a change, or soon after `until_ms` at the latest.
    pub fn wait_if_idle(
        &mut self,
        context: &Arc<Context>,
        cluster: &PostgresCluster,
        idle: Option<Idle>,
        until_ms: u64,
        wake: impl FnOnce() + Send + 'static,
    ) -> bool {
        let now_ms = context.clock.now().monotonic_ms;
        let known = context.agents.known(&cluster.uid().unwrap_or_default());
        let (Some(idle), Some((_, client))) = (idle.map(Arc::new), known) else {
            self.awake_until_ms = now_ms + AWAKE_MS;
            return false;
        };
        if now_ms < self.awake_until_ms {
            return false;
        }
        let until_ms = until_ms.min(now_ms + LONGEST_MS);
        let (shown, changes) = (subscribe(context, cluster), self.began_with.0);
        let (context, kept) = (Arc::clone(context), Arc::clone(&idle));
        let task = tokio::spawn(async move {
            // What changes all the time must not cause more reconciles than a cluster has that is awake.
            let soonest = sleep(POLL);
            tokio::select! {
                biased;
                _ = idle.watch(&context, shown, changes) => {}
                _ = idle.listen(&context, &client, until_ms) => {}
            }
            soonest.await;
            wake();
        });
        self.wait = Some(IdleWait { idle: kept, until_ms, _task: AbortOnDropHandle::new(task) });
        true
    }
}

fn subscribe(context: &Context, cluster: &PostgresCluster) -> watch::Receiver<Shown> {
    context.stores.changes.subscribe(cluster.namespace().unwrap_or_default(), cluster.name_any())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn idle(digest: u64) -> Idle {
        let agents = vec![(AgentAddress::new("shop", "web", "shop-0", Ipv4Addr::LOCALHOST.into()), digest)];
        Idle { register: None, renewed_within_ms: 0, agents, primary_node: None }
    }

    #[test]
    fn only_a_reconcile_that_finds_all_as_the_last_one_left_it_casts_no_doubt_on_the_secrets() {
        let mut memory = IdleMemory::default();
        let digests = [Some(1), Some(1), Some(2), Some(2), None, None, Some(2), Some(2)];
        let doubts = digests.map(|digest| memory.note_reconcile(digest.map(idle).as_ref()));
        assert_eq!(doubts, [true, false, true, false, true, true, true, false]);
        memory.began_with.0 += 1;
        assert!(memory.note_reconcile(Some(&idle(2))), "a watch has shown a change");
    }
}
