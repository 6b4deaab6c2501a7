//! The preferred place of the primary: whether the role returns there now, and why not. A return is an ordinary switchover. Nothing in
//! this module may be used by an election.

mod record;
mod streaks;

use std::collections::BTreeMap;

pub use self::{
    record::{Failures, PlaceRecord},
    streaks::Streaks,
};
use super::{
    mode::Mode,
    switchover::{SwitchoverInput, SwitchoverVerdict, decide_switchover},
    unreplicated::DataRule,
    view::ClusterView,
};
use crate::agent_api::InstanceStatus;

/// A replica on a preferred node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Its pod.
    pub pod: String,
    /// Its node.
    pub node: String,
    /// How often an instance has failed on that node recently.
    pub failures: u32,
    /// For how many milliseconds it has to stream without a break.
    pub wait_ms: u64,
    /// For how many milliseconds it has done so. None if it does not stream.
    pub streamed_ms: Option<u64>,
}

impl Candidate {
    fn has_waited(&self) -> bool {
        self.streamed_ms.is_some_and(|ms| ms >= self.wait_ms)
    }

    /// Whether it wins a tie in a switchover that happens for another reason. A rollout has just restarted every replica, so only a node
    /// that has failed must wait.
    #[must_use]
    pub fn wins_ties(&self) -> bool {
        self.failures == 0 || self.has_waited()
    }
}

/// What a return depends on, while the primary is on a node that is not preferred.
#[derive(Clone, Copy, Debug)]
pub struct ReturnInput<'a> {
    /// The register, and what the pods said.
    pub view: &'a ClusterView<'a>,
    /// `synchronous.mode`.
    pub mode: Mode,
    /// The replicas on preferred nodes, in the order of their ordinals.
    pub candidates: &'a [Candidate],
    /// Pods that must not become primary, each with the reason.
    pub barred: &'a BTreeMap<String, String>,
    /// [`PlaceRecord::is_chosen`].
    pub is_chosen: bool,
    /// The update strategy lets the operator move the primary by itself.
    pub is_automatic: bool,
    /// Another planned change is not complete, or the spec is invalid.
    pub is_busy: bool,
    /// A maintenance window is open, or there are none.
    pub is_time: bool,
}

/// Whether the primary returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReturnVerdict {
    /// No instance runs on a preferred node.
    NoCandidate,
    /// A user has moved the primary to where it is, although this replica could have it.
    Chosen(Candidate),
    /// The update strategy leaves the switchover to this replica to the user.
    LeftToUser(Candidate),
    /// It will return to this replica, once the blocker is gone.
    Wait(Candidate, ReturnBlocker),
    /// The switchover to this replica may begin.
    Begin(Candidate),
}

/// What a return waits for. A later variant is nearer to the return.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReturnBlocker {
    /// The replica has not streamed for long enough.
    Streaming,
    /// The replica can't take over without harm, for this reason.
    Unfit(String),
    /// See [`ReturnInput::is_busy`].
    OtherChange,
    /// No maintenance window is open.
    Window,
}

/// Decides while the role is not moving.
#[must_use]
pub fn decide_return(input: &ReturnInput<'_>) -> ReturnVerdict {
    let judged = input.candidates.iter().map(|candidate| (candidate, find_blocker(input, candidate)));
    // Of equal ones, `max_by_key` takes the last.
    let best = judged.rev().max_by_key(|(_, blocker)| (blocker.is_none(), blocker.clone()));
    let Some((candidate, blocker)) = best else { return ReturnVerdict::NoCandidate };
    match blocker {
        _ if input.is_chosen => ReturnVerdict::Chosen(candidate.clone()),
        _ if !input.is_automatic => ReturnVerdict::LeftToUser(candidate.clone()),
        Some(blocker) => ReturnVerdict::Wait(candidate.clone(), blocker),
        None => ReturnVerdict::Begin(candidate.clone()),
    }
}

fn find_blocker(input: &ReturnInput<'_>, candidate: &Candidate) -> Option<ReturnBlocker> {
    if let Some(why) = input.barred.get(&candidate.pod) {
        return Some(ReturnBlocker::Unfit(why.clone()));
    }
    let replica = input.view.pods.get(candidate.pod.as_str()).and_then(|pod| pod.status);
    let (Some(primary), Some(replica), true) = (input.view.admitting_primary(), replica, candidate.has_waited()) else {
        return Some(ReturnBlocker::Streaming);
    };
    let verdict = decide_switchover(&SwitchoverInput {
        view: input.view,
        mode: input.mode,
        target: Some(&candidate.pod),
        barred: input.barred,
        preferred: &[],
        waited_ms: 0,
        time_limit_ms: None,
        data_rule: DataRule::Keep,
    });
    let unfit = match verdict {
        SwitchoverVerdict::Begin { .. } => find_harm(primary, replica),
        SwitchoverVerdict::Wait { why } | SwitchoverVerdict::Refuse { why } => Some(why),
    };
    unfit
        .map(ReturnBlocker::Unfit)
        .or(input.is_busy.then_some(ReturnBlocker::OtherChange))
        .or((!input.is_time).then_some(ReturnBlocker::Window))
}

/// Harm that a necessary switchover accepts. A preference is not worth it.
fn find_harm(primary: &InstanceStatus, replica: &InstanceStatus) -> Option<String> {
    if replica.volume_nearly_full && !primary.volume_nearly_full {
        return Some("its volume is nearly full".to_owned());
    }
    let database = replica.find_other_order(primary)?;
    Some(format!("the indexes of database {database} would not be valid there"))
}

/// The number of replicas in the primary's zone, if they alone can confirm a commit although other zones have replicas too.
#[must_use]
pub fn count_confirming_neighbours(primary_zone: &str, replica_zones: &[&str], acks: u32) -> Option<usize> {
    let neighbours = replica_zones.iter().filter(|zone| **zone == primary_zone).count();
    (acks > 0 && neighbours >= acks as usize && neighbours < replica_zones.len()).then_some(neighbours)
}
