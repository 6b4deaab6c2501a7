//! What an agent does with the Lease, through the real agent's client: watch, read, renew, release. It fences nobody.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use pgherd_agent::lease::{kubernetes::KubernetesRegister, store::RegisterStore};
use pgherd_core::{
    agent_api::Timings,
    cluster::register::{LeaseView, Position},
};
use pgherd_protocol::lease::RegisterError;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Agent, RETRY, database::Instance};

/// Released agents read the register at least this often.
const POLL_EVERY: Duration = Duration::from_secs(2);

pub(super) async fn keep(agent: Arc<Agent>, timings: Timings) {
    let (fleet, cluster) = (&agent.fleet, &agent.cluster);
    loop {
        let store = Arc::new(KubernetesRegister::new(fleet.client.clone(), &cluster.namespace, &cluster.name));
        let mut keeper = Keeper { agent: &agent, store: &store, timings: &timings, renewed_at: None };
        tokio::select! {
            biased;
            () = agent.wait_for(Instance::is_silent) => {}
            () = store.watch() => {}
            () = keeper.run() => {}
        }
        agent.wait_for(|instance| !instance.is_silent()).await;
    }
}

struct Keeper<'a> {
    agent: &'a Agent,
    store: &'a Arc<KubernetesRegister>,
    timings: &'a Timings,
    /// When the last good renewal was sent; none while it is not the holder.
    renewed_at: Option<Instant>,
}

impl Keeper<'_> {
    async fn run(&mut self) {
        loop {
            match self.read_and_hold().await {
                // After a conflict the next read shows what the operator wrote.
                Ok(()) | Err(RegisterError::Conflict) => {}
                Err(error) => {
                    self.agent.fleet.complain(&self.agent.cluster.name, &error);
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// Returns when the register must be read again.
    async fn read_and_hold(&mut self) -> Result<(), RegisterError> {
        let (agent, store) = (self.agent, self.store);
        let mut view = store.read().await?;
        let (mut changed, poll_at) = (store.changed(), Instant::now() + POLL_EVERY);
        loop {
            if let Some(delay) = agent.fleet.api_delay() {
                sleep(delay).await;
            }
            if agent.look(|instance| instance.register != view.register) {
                agent.change(|instance| instance.register = view.register.clone());
            }
            let holds = agent.look(Instance::holds);
            self.renewed_at = self.renewed_at.filter(|_| holds);
            let due = self.renewed_at.map_or_else(Instant::now, |at| at + Duration::from_millis(self.timings.renew_ms));
            tokio::select! {
                biased;
                () = agent.wait_for(Instance::is_down), if holds => {}
                () = sleep_until(due), if holds => {}
                () = &mut changed => return Ok(()),
                () = agent.wake.notified() => return Ok(()),
                () = sleep_until(poll_at), if agent.fleet.args.released_agents => return Ok(()),
            }
            view = self.write(view).await?;
        }
    }

    /// Renews, or releases if its PostgreSQL is down.
    async fn write(&mut self, view: LeaseView) -> Result<LeaseView, RegisterError> {
        let (agent, mut register, sent_at) = (self.agent, view.register, Instant::now());
        register.released = agent.look(Instance::is_down);
        if let Some(holder) = &mut register.holder {
            holder.boot_nonce = agent.look(|instance| instance.status.boot_nonce.clone());
            holder.address = Some(agent.address);
        }
        let position = Position::end(agent.look(|instance| instance.status.received_lsn));
        let view = self.store.replace(view.version, register, Some(position)).await?;
        let before = self.renewed_at.replace(sent_at);
        if before.is_some_and(|at| at.elapsed() > Duration::from_millis(self.timings.fence_ms)) {
            agent.fleet.late_renewals.fetch_add(1, Relaxed);
        }
        Ok(view)
    }
}
