//! A planned change of the primary: the holder is asked by the register to stop, waited for, and followed by the usual
//! failover in the same reconcile, so that clients miss as little as possible. A holder that does not stop goes on.
//!
//! The label of the holder stays until its successor gets one, since the holder is down in between and stays so. Where its
//! acknowledgement is needed it comes back as a standby at once: then its label goes when it is about to stop (docs/developers/decisions.md, no. 6).

use std::time::Duration;

use kube::runtime::events::EventType;
use pgherd_core::{agent_api::Phase, cluster::register::Register};
use pgherd_crds::v1alpha1::postgres_cluster::SwitchoverStatus;
use pgherd_protocol::lease::StoredRegister;
use tokio::time::{Instant, sleep, timeout};

use super::{AT_ONCE_MS, ExecuteError, Execution};
use crate::{
    postgres_cluster::decide::{
        Memory,
        changes::{Request, SwitchoverStep, WarmingWait},
        routing::decide_unrouted,
    },
    telemetry::error_chain,
};

/// How often the register is read while the holder stops, and whenever a watch shows a change.
const POLL: Duration = Duration::from_millis(50);
/// An answer that takes longer is asked for anew.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// How long one reconcile waits: failure detection must not go blind meanwhile.
const SLICE: Duration = Duration::from_secs(2);

impl Execution<'_> {
    /// Carries out one step, and what follows from it.
    pub(super) async fn hand_over(&mut self, step: &SwitchoverStep, memory: &mut Memory) -> Result<(), ExecuteError> {
        self.done.requeue_after_ms = AT_ONCE_MS;
        let Some(seen) = self.observed.register() else { return Ok(()) };
        match step {
            SwitchoverStep::Warm { pod } => {
                self.ask_to_warm(pod, memory).await;
                Ok(())
            }
            SwitchoverStep::Begin { register, request, status } => {
                if let Some(request) = request
                    && !self.request_stands(request).await
                {
                    return Ok(());
                }
                // Once the primary has stopped, a route that can't move is an outage.
                if let Err(error) = self.dry_run_route().await {
                    return self.hold_back(request.as_ref(), error).await;
                }
                if self.replace_if_same(seen, register).await?.is_none() {
                    return Ok(());
                }
                memory.changes.switchover_since_ms = Some(self.context.clock.now().monotonic_ms);
                memory.changes.served_until_ms = None;
                memory.changes.warming = None;
                self.tell_begun(status);
                self.done.switchover = Some(status.clone());
                self.wake_all();
                // The register holds the request now. It must be gone before the role has moved, else it would begin anew.
                if let Some(request) = request
                    && self.drop_request(request).await.is_none()
                {
                    return Ok(());
                }
                self.await_release(SLICE, memory).await
            }
            SwitchoverStep::Await { left_ms } => {
                self.wake_all();
                self.await_release(Duration::from_millis(*left_ms).min(SLICE), memory).await
            }
            SwitchoverStep::Withdraw { register, status } => {
                if self.replace_if_same(seen, register).await?.is_some() {
                    self.wake_all();
                    memory.changes.switchover_since_ms = None;
                    let message = status.message.clone().unwrap_or_default();
                    self.tell(EventType::Warning, "SwitchoverWithdrawn", format!("{}: {message}", status.reason));
                    self.done.switchover = Some(status.clone());
                }
                Ok(())
            }
        }
    }

    async fn ask_to_warm(&self, pod: &str, memory: &mut Memory) {
        let Some(address) = self.observed.pod(pod).and_then(|pod| pod.address(self.cluster)) else { return };
        if let Err(error) = self.agents.warm(&address).await {
            tracing::warn!(cluster = self.cluster.name, %error, "the switchover goes on without warming the cache");
            memory.changes.warming = Some(WarmingWait::GivenUp);
        }
    }

    /// A user's request is refused if the answer is final. Otherwise the next reconcile tries again.
    async fn hold_back(&mut self, request: Option<&Request>, error: ExecuteError) -> Result<(), ExecuteError> {
        let is_final = matches!(&error, ExecuteError::Route { source, .. } if source.is_refusal());
        let Some(request) = request.filter(|_| is_final) else { return Err(error) };
        if self.drop_request(request).await == Some(true) {
            self.refuse(request, &format!("clients would not reach the new primary: {}", error_chain(&error)));
        }
        Ok(())
    }

    fn tell_begun(&mut self, status: &SwitchoverStatus) {
        let target = status.target.as_deref().unwrap_or("the best replica");
        let note = format!("the primary role moves to {target}: {}", status.reason);
        self.tell(EventType::Normal, "SwitchoverStarted", note);
    }

    /// Waits until the register says released, then goes on with sealing. What can't be read is asked for again.
    async fn await_release(&mut self, within: Duration, memory: &mut Memory) -> Result<(), ExecuteError> {
        let deadline = Instant::now() + within;
        let registers = self.registers();
        let mut shown =
            self.context.stores.changes.subscribe(self.cluster.namespace.clone(), self.cluster.name.clone());
        let (mut is_prepared, mut known) = (false, None);
        while Instant::now() < deadline {
            let read = timeout(self.context.api_timeout(READ_TIMEOUT), registers.read(&self.cluster.name));
            if let Ok(Ok(Some(stored))) = read.await {
                let register = &stored.view.register;
                if register.state().is_term_over() {
                    return self.replace_released(stored, memory).await;
                }
                if register.handover.is_none() {
                    return Ok(());
                }
                known = Some(stored.view.register);
            }
            // The release must not wait for the holder's answer.
            let phase = tokio::select! {
                biased;
                Ok(()) = shown.changed() => continue,
                phase = self.observe_serving_phase() => phase,
            };
            if let (Some(_), Some(register)) = (phase, &known) {
                memory.changes.served_until_ms = Some((register.term, self.context.clock.now().monotonic_ms));
            }
            if let Some(register) = known.as_ref().filter(|_| !is_prepared && phase == Some(Phase::HandingOver)) {
                self.unroute_needed_holder(register).await?;
                is_prepared = true;
            }
            tokio::select! {
                biased;
                Ok(()) = shown.changed() => {}
                () = sleep(POLL) => {}
            }
        }
        Ok(())
    }

    /// The holder's phase while it still serves clients. None if it does not answer.
    async fn observe_serving_phase(&self) -> Option<Phase> {
        let address = self.observed.holder_pod()?.address(self.cluster)?;
        let status = timeout(READ_TIMEOUT, self.agents.status(&address)).await.ok()?.ok()?;
        (matches!(status.phase, Phase::Primary | Phase::HandingOver) && status.postgres_up).then_some(status.phase)
    }

    /// Leads clients away from a holder that must return at once as a standby. Any other holder keeps its route until the successor
    /// serves, because each change of a Service holds up the next one: for a second on most nodes, and for ten on GKE.
    async fn unroute_needed_holder(&mut self, register: &Register) -> Result<(), ExecuteError> {
        if register.can_spare_holder(self.cluster.may_write_alone()) {
            return Ok(());
        }
        let holder = self.observed.holder_pod().map(|pod| pod.name.as_str());
        self.change_roles(&decide_unrouted(self.observed, holder)).await
    }

    /// The holder has stopped, and the failover follows.
    async fn replace_released(&mut self, stored: StoredRegister, memory: &mut Memory) -> Result<(), ExecuteError> {
        let lease = stored.view.clone();
        self.unroute_needed_holder(&lease.register).await?;
        self.done.register = Some(stored);
        let step = self.next_step(Some(&lease), None, memory);
        self.fail_over(step, Some(lease), memory).await
    }
}
