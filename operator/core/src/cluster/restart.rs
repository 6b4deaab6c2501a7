//! The restart in place of a primary that has replicas. It keeps what a switchover would lose ([`super::unreplicated`]). Pure.
//!
//! The register holds it as a handover whose target is the holder itself. The holder stops cleanly, releases the Lease, and stays down,
//! because a start as a standby would empty its unlogged tables. Its data then gets the next term without an election. That is safe
//! because the register is still not sealed, so no other member can have been promoted. An election may begin instead at any time.

use super::{
    register::{Handover, Register},
    state::RoleState,
    view::ClusterView,
};
use crate::agent_api::{InstanceStatus, Phase};

/// A replica takes over if the stopped primary has come no nearer to its start for so many milliseconds.
pub const STALL_TIMEOUT_MS: u64 = 60_000;

impl Register {
    /// The holder is asked to stop, or has stopped, and is to go on with the same data.
    #[must_use]
    pub fn awaits_restart(&self) -> bool {
        let Some((handover, holder)) = self.handover.as_ref().zip(self.holder.as_ref()) else { return false };
        let is_for_other_change = handover.demotion.is_some() || self.awaits_restore() || self.awaits_upgrade();
        handover.target.as_ref() == Some(&holder.pod) && !is_for_other_change
    }
}

/// The register in which the holder restarts in place. It may have stopped already. None while the role moves for another reason.
#[must_use]
pub fn register_restarting(register: &Register) -> Option<Register> {
    let target = Some(register.holder.as_ref()?.pod.clone());
    let handover = Handover { target, reason: "the primary restarts in place".to_owned(), demotion: None };
    let is_free = register.handover.is_none() && !register.is_sealing();
    is_free.then(|| Register { handover: Some(handover), ..register.clone() })
}

/// The register in which the restart is given up, so that the release is an ordinary failure of the primary.
#[must_use]
pub fn register_restart_given_up(register: &Register) -> Register {
    Register { handover: None, ..register.clone() }
}

/// What has become of the pod that has the holder's name. A later variant is nearer to the primary's start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodStage {
    /// It is the pod that has stopped, and only a new pod brings the change.
    Outdated,
    /// It is being deleted.
    Ending,
    /// It does not exist, or no kubelet has begun to start it.
    Missing,
    /// It may run the primary once its agent answers.
    Current,
}

/// Everything that the decision depends on.
#[derive(Clone, Copy, Debug)]
pub struct RestartInput<'a> {
    /// The register, and what the pods said.
    pub view: &'a ClusterView<'a>,
    /// The pod that has the holder's name.
    pub pod: PodStage,
    /// For how many milliseconds that pod has reached no later stage.
    pub idle_ms: u64,
    /// A user forces a failover.
    pub is_forced: bool,
}

/// What comes next, once the holder has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestartStep {
    /// Delete the holder's pod, so that it is created anew.
    ReplacePod,
    /// Wait until the holder's data answers.
    Wait,
    /// Write [`super::transitions::register_continued`] for the pod of the holder's name.
    Continue {
        /// The UID of that pod.
        pod_uid: String,
    },
    /// Write [`register_restart_given_up`]. A failover follows.
    GiveUp {
        /// Why, for people.
        why: String,
    },
}

/// None unless a holder has stopped for a restart in place. Also None once that is overdue while no instance answers: no failover could
/// begin, so the holder may as well go on when it returns.
#[must_use]
pub fn decide_restart(input: &RestartInput<'_>) -> Option<RestartStep> {
    let (register, pods) = (input.view.register, &input.view.pods);
    let is_stopped = register.awaits_restart() && register.state() == RoleState::Released;
    let name = &register.holder.as_ref().filter(|_| is_stopped)?.pod;
    let give_up = |why: &str| Some(RestartStep::GiveUp { why: format!("{name} {why}") });
    if !register.can_continue() {
        return give_up("has not stopped cleanly");
    }
    let is_holders = |status: &&InstanceStatus| status.member.as_ref().is_some_and(|it| register.is_holder(it));
    let answer = pods.get(name.as_str()).and_then(|pod| pod.status).filter(|status| !status.is_ending);
    match (input.pod, answer.filter(is_holders)) {
        (PodStage::Current, Some(status)) if matches!(status.phase, Phase::Stopped | Phase::Waiting) => {
            Some(RestartStep::Continue { pod_uid: status.pod_uid.clone() })
        }
        (PodStage::Current, Some(status)) if matches!(status.phase, Phase::Starting | Phase::Sealed) => {
            give_up("has started as a replica")
        }
        _ if input.is_forced => give_up("is not waited for, because a user forces a failover"),
        _ if input.idle_ms >= STALL_TIMEOUT_MS => {
            give_up("has made no progress for a minute").filter(|_| pods.values().any(|pod| pod.status.is_some()))
        }
        (PodStage::Outdated, _) => Some(RestartStep::ReplacePod),
        _ => Some(RestartStep::Wait),
    }
}
