//! A pod that was the primary refuses clients until no node leads `-rw` to it any more. A session that reached it as a standby would stay
//! there, and could never write.
//!
//! Where it can, it refuses them by a closed port. Libraries retry that error, but not the one that pg_hba.conf gives.
//!
//! The mark that it was the primary is a file in the pod's own folder. It outlives an agent that is fenced, and is deleted with the pod and
//! its address.

use std::{fs, path::PathBuf};

use pgherd_core::cluster::admission::{decide_refusal_ms, serves_without};

use crate::{
    base::{clock::Boottime, file_work::remove_stale, layout::Layout},
    lease::holding::Succession,
    state::{agent::Agent, error::StepError},
    volume::folders::may_exist,
};

/// The message in the status.
pub const WHY_CLOSED: &str = "it was the primary, and refuses clients until all nodes have learned of its successor";

fn mark(layout: &Layout) -> PathBuf {
    layout.run.join("was-primary")
}

/// From now on nodes may lead `-rw` to this pod.
pub fn note_leading(layout: &Layout) -> Result<(), StepError> {
    let path = mark(layout);
    fs::write(&path, "").map_err(|source| StepError::Files { action: "write", path, source })
}

/// Nodes have had their time, so a later agent of this pod need not wait again.
pub fn forget_leading(layout: &Layout) -> Result<(), StepError> {
    let path = mark(layout);
    remove_stale(&path).map_err(|source| StepError::Files { action: "remove", path, source })
}

/// Some node may still lead `-rw` to this pod.
#[must_use]
pub fn may_be_routed_to(agent: &Agent) -> bool {
    find_refusal_end(agent).is_none_or(|end| Boottime::now() < end) && may_exist(&mark(&agent.layout))
}

/// From when on all nodes know of the successor. None until that successor serves.
fn find_refusal_end(agent: &Agent) -> Option<Boottime> {
    let Succession { renewed_at, successor_seen_at } = agent.lease.succession();
    successor_seen_at.map(|seen_at| seen_at.plus_millis(decide_refusal_ms(seen_at.millis_since(renewed_at))))
}

/// Whether a standby that starts now keeps its TCP port closed. Opening the port takes a restart, which nobody must have to wait for.
#[must_use]
pub fn keeps_port_closed(agent: &Agent) -> bool {
    may_be_routed_to(agent)
        && agent.lease.known().is_some_and(|register| serves_without(&register, &agent.identity.pod))
}
