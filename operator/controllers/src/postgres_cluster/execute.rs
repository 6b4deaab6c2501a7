//! Carries out the plan: labels first, then at most one change of the register; a failover goes on here until its winner
//! serves, as far as its bounds allow. Everything can be broken off at any point: the next reconcile goes on from the
//! register.

mod changes;
pub mod claim;
mod copy_source;
mod election;
pub mod force;
mod in_place;
pub mod pin;
pub mod rebuild;
pub mod record;
pub mod register_change;
pub mod requests;
pub mod rollout;
pub mod route;
pub mod seal;
pub mod switchover;
pub mod volumes;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use kube::runtime::events::EventType;
use pgherd_core::{
    agent_api::{InstanceStatus, SealReport},
    cluster::{
        failover::Step,
        force::is_chosen_in_vain,
        register::{LeaseView, Register},
    },
};
use pgherd_crds::v1alpha1::postgres_cluster::{RequestStatus, SwitchoverStatus};
use pgherd_protocol::lease::{RegisterError, StoredRegister};
use tokio::time::timeout;

use super::{
    decide::{Action, Blocked, ChangeKind, Memory, POLL_MS, Plan, RoleChange, changes::PlannedAction},
    observe::Observed,
    validate::ValidatedCluster,
    yielding::{Work, yield_to_failover},
};
use crate::{
    context::Context,
    kubernetes::{
        agent_client::{AgentClient, AgentClientError, OperatorIdentity},
        pins::Pins,
    },
    telemetry::error_chain,
};

/// After a change of the register the next reconcile follows at once, in milliseconds.
const AT_ONCE_MS: u64 = 100;
/// A failover waits no longer than this for the Services, when it could not change the labels.
const SERVICES_BOUND: Duration = Duration::from_secs(1);

/// What was done, and what is newer than what was observed.
#[derive(Clone, Debug, Default)]
pub struct Executed {
    /// The register as it was written or read last.
    pub register: Option<StoredRegister>,
    /// Newer answers of agents, by pod.
    pub statuses: BTreeMap<String, InstanceStatus>,
    /// Labels that were changed, by pod.
    pub roles: BTreeMap<String, Option<String>>,
    /// The pods that the Services select by name now.
    pub pins: Pins,
    /// Why a label was not changed.
    pub label_failure: Option<String>,
    /// A failover that cannot be decided.
    pub blocked: Option<Blocked>,
    /// What became of a planned change of the primary.
    pub switchover: Option<SwitchoverStatus>,
    /// Answers to requests by annotation.
    pub requests: Vec<RequestStatus>,
    /// The Backup that was made of a restored cluster.
    pub restore_backup: Option<String>,
    /// What is under way, for the status.
    pub note: Option<String>,
    /// Look again after this many milliseconds.
    pub requeue_after_ms: u64,
}

impl Executed {
    /// Brings what was observed up to date: from then on it is the reconcile's one truth.
    pub fn renew(&self, observed: &mut Observed) {
        if self.register.is_some() {
            observed.register.clone_from(&self.register);
        }
        observed.pins.clone_from(&self.pins);
        for pod in &mut observed.pods {
            if let Some(status) = self.statuses.get(&pod.name).filter(|status| status.pod_uid == pod.uid) {
                pod.answer = Some(Box::new(status.clone()));
            }
            if let Some(role) = self.roles.get(&pod.name) {
                pod.role.clone_from(role);
            }
        }
    }
}

/// A step that failed. The next reconcile decides anew.
#[derive(Debug, thiserror::Error)]
pub enum ExecuteError {
    /// The Lease could not be read or written; whether it was written may be unknown.
    #[error("failed to change the register")]
    Register(#[from] RegisterError),
    /// Neither a role label nor the selector of a Service could be changed.
    #[error("{label}; the Services can't select by name either")]
    Route {
        /// Why the label was not changed.
        label: String,
        #[source]
        source: pin::PinError,
    },
    /// The operator's certificate for this cluster cannot be used.
    #[error("failed to make a client for the agents")]
    AgentClient(#[source] AgentClientError),
    /// The Backup of a restored cluster could not be made.
    #[error("failed to create the Backup {name}")]
    Backup {
        name: String,
        /// What the API server said.
        #[source]
        source: Box<kube::Error>,
    },
}

/// What the steps of one reconcile share.
pub(super) struct Execution<'a> {
    pub(super) context: &'a Context,
    pub(super) cluster: &'a ValidatedCluster,
    pub(super) observed: &'a Observed,
    pub(super) agents: Arc<AgentClient>,
    pub(super) done: Executed,
    unchanged: route::Unchanged,
    /// The pins that this reconcile has written, by Service. The watch may not show them yet.
    selected: BTreeMap<String, Option<String>>,
}

/// Carries out the plan.
///
/// # Errors
/// If a write failed; the next reconcile decides anew.
pub async fn execute(
    context: &Context,
    cluster: &ValidatedCluster,
    identity: &OperatorIdentity,
    observed: &Observed,
    plan: &Plan,
    memory: &mut Memory,
) -> Result<Executed, ExecuteError> {
    let agents = context.agents.of(&cluster.uid, identity).map_err(ExecuteError::AgentClient)?;
    let done = Executed {
        requeue_after_ms: plan.requeue_after_ms,
        note: plan.note.clone(),
        blocked: plan.blocked.clone(),
        pins: observed.pins.clone(),
        ..Executed::default()
    };
    let (unchanged, selected) = (route::Unchanged::default(), BTreeMap::new());
    let mut execution = Execution { context, cluster, observed, agents, done, unchanged, selected };
    execution.keep_pause(plan, memory.label_pause.as_ref());
    let outcome = execution.act(plan, memory).await;
    execution.note_pause(&outcome, &mut memory.label_pause);
    outcome.map(|()| execution.done)
}

impl Execution<'_> {
    async fn act(&mut self, plan: &Plan, memory: &mut Memory) -> Result<(), ExecuteError> {
        let is_urgent = matches!(plan.action, Action::Failover(_) | Action::Change { kind: ChangeKind::Regrant, .. });
        if is_urgent {
            self.try_roles(&plan.roles).await;
        } else {
            self.follow_roles(plan).await?;
        }
        self.unpin_route(!is_urgent).await;
        if let Some(view) = self.observed.view() {
            self.record_failover(view.register, view.admitting_primary().is_some(), memory);
        }
        yield_to_failover(self.context, &self.cluster.reference, Work::Aside, self.answer(&plan.changes.answers)).await;
        match &plan.action {
            Action::Nothing => Ok(()),
            Action::CreateRegister => self.create_register().await,
            Action::Change { register, kind } => {
                // The source of a standby may be half lost, and must not hold up the promotion.
                if *kind == ChangeKind::Bootstrap && self.cluster.standby.is_none() {
                    self.archive_source().await;
                }
                self.change(register, *kind).await
            }
            Action::Failover(step) => {
                let lease = self.observed.register.as_ref().map(|stored| stored.view.clone());
                self.fail_over(step.clone(), lease, memory).await
            }
            // This is a failover itself.
            Action::Planned(action @ PlannedAction::HandOver(_)) => self.carry_out(action, memory).await,
            Action::Planned(action) => {
                let (context, cluster) = (self.context, &self.cluster.reference);
                let step = Box::pin(self.carry_out(action, memory));
                yield_to_failover(context, cluster, Work::Objects, step).await.unwrap_or(Ok(()))
            }
        }
    }

    /// Labels in a failover, which does not depend on them: a webhook for pods may have been on the very node that is lost. What keeps
    /// an old primary from acknowledging is the seal, or the end of its Lease.
    async fn try_roles(&mut self, changes: &[RoleChange]) {
        self.label(changes).await;
        let why = match timeout(self.context.api_timeout(SERVICES_BOUND), self.route_by_name()).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error_chain(&error),
            Err(_) => "the API server did not answer in time".to_owned(),
        };
        tracing::warn!(cluster = self.cluster.name, why, "clients can't be led elsewhere; the failover goes on");
    }

    /// Publishes an Event about the cluster.
    pub(super) fn tell(&self, type_: EventType, reason: &'static str, note: impl AsRef<str>) {
        self.context.recorder.publish(&self.cluster.reference, type_, reason, "Failover", note.as_ref());
    }

    /// A change that follows from the register's content alone.
    async fn change(&mut self, register: &Register, kind: ChangeKind) -> Result<(), ExecuteError> {
        let Some(stored) = &self.observed.register else { return Ok(()) };
        let written = match kind {
            // What the primary has done with a pending set was said of this very version: voters that left and came back meanwhile leave
            // the same content behind.
            ChangeKind::Voters if stored.view.register.pending.is_some() => {
                self.replace_exactly(stored, register).await?
            }
            // A holder is lost only while it has not renewed.
            ChangeKind::GiveUp => self.replace_exactly(stored, register).await?,
            _ => self.replace_if_same(&stored.view.register, register).await?,
        };
        if written.is_none() {
            self.done.requeue_after_ms = AT_ONCE_MS;
            return Ok(());
        }
        tracing::debug!(cluster = self.cluster.name, ?kind, term = register.term.0, "changed the register");
        // Those that have to act on it need not wait for their next poll.
        self.wake_all();
        self.done.requeue_after_ms = match kind {
            // Clients wait for the promotion of a standby.
            ChangeKind::Bootstrap | ChangeKind::Record if self.cluster.standby.is_some() => POLL_MS / 10,
            ChangeKind::Bootstrap | ChangeKind::Record => POLL_MS / 2,
            // The holder releases its Lease within moments.
            ChangeKind::Stall => POLL_MS / 10,
            ChangeKind::GiveUp
            | ChangeKind::Rebuild
            | ChangeKind::Regrant
            | ChangeKind::Voters
            | ChangeKind::InPlace => AT_ONCE_MS,
        };
        Ok(())
    }

    /// Goes through the steps of a failover until one has to wait.
    pub(super) async fn fail_over(
        &mut self,
        mut step: Step,
        mut lease: Option<LeaseView>,
        memory: &mut Memory,
    ) -> Result<(), ExecuteError> {
        let mut sealed: Vec<SealReport> = Vec::new();
        loop {
            let Some(seen) = lease.take() else {
                self.done.requeue_after_ms = AT_ONCE_MS;
                return Ok(());
            };
            match step {
                Step::Seal { reason, detect_ms, .. } => {
                    self.done.note = Some(format!("failover: {reason}"));
                    lease = self.seal_register(&seen, reason, detect_ms, memory).await?;
                    step = self.next_step(lease.as_ref(), None, memory);
                }
                Step::CollectSeals { term, pods } => {
                    let (reports, next) = self.hold_election(term, &pods, &seen, memory).await;
                    tracing::info!(
                        cluster = self.cluster.name,
                        term = term.0,
                        sealed = reports.len(),
                        asked = pods.len(),
                        "instances have stopped following, and have reported their WAL for the election"
                    );
                    (lease, step, sealed) = (Some(seen), next, reports);
                }
                Step::Claim { pod, pod_uid, member, promotion, candidates, possible_loss_bytes, mark } => {
                    let holder = seen.register.holder.as_ref().and_then(|holder| holder.member.as_ref());
                    let in_vain = is_chosen_in_vain(&seen.register) && holder == Some(&member);
                    let forced = if in_vain { self.grant_force(&seen, &sealed, &candidates).await } else { None };
                    let winner = forced.unwrap_or(claim::Winner {
                        pod,
                        pod_uid,
                        member,
                        promotion,
                        candidates,
                        possible_loss_bytes,
                        mark,
                        forced: None,
                    });
                    return self.claim(&seen, winner, memory).await;
                }
                Step::Blocked { blocker, missing, why, candidates } => {
                    if let Some(winner) = self.grant_force(&seen, &sealed, &candidates).await {
                        return self.claim(&seen, winner, memory).await;
                    }
                    self.done.blocked = Some(Blocked::new(blocker, missing, why, candidates));
                    self.done.requeue_after_ms = POLL_MS;
                    return Ok(());
                }
                Step::Wait { why, recheck_after_ms } => {
                    self.done.note = Some(why);
                    self.done.requeue_after_ms = recheck_after_ms.unwrap_or(POLL_MS).clamp(AT_ONCE_MS, POLL_MS);
                    return Ok(());
                }
                _ => {
                    self.done.requeue_after_ms = AT_ONCE_MS;
                    return Ok(());
                }
            }
        }
    }

    /// Tells every agent that answered to read the register now. Nobody waits for that, and failures don't matter: agents
    /// watch and poll it.
    pub(super) fn wake_all(&self) {
        let answering = self.observed.pods.iter().filter(|pod| pod.status().is_some());
        let addresses: Vec<_> = answering.filter_map(|pod| pod.address(self.cluster)).collect();
        let agents = Arc::clone(&self.agents);
        drop(tokio::spawn(async move {
            join_all(addresses.iter().map(|address| agents.wake(address))).await;
        }));
    }
}

#[cfg(test)]
mod switchover_tests;
#[cfg(test)]
mod tests;
