//! The condition `Responsive`: which instance is slow, in which part, and what pgherd does about it.

use pgherd_core::{
    agent_api::{InstanceStatus, SlowPart},
    cluster::slowness::StallVerdict,
};
use pgherd_crds::{Reason, v1alpha1::conditions::RESPONSIVE};

use super::{Draft, StatusInput};
use crate::{condition::Status, postgres_cluster::status::input::TOLERATED_SILENCE_MS};

/// Only there while an instance is slow. Its `lastTransitionTime` says since when.
pub(super) fn responsive(input: &StatusInput<'_>) -> Option<Draft> {
    // Once it is shown it stays until every instance has recovered, so that it does not flicker.
    let least_ms = if input.published(RESPONSIVE).is_some() { 0 } else { TOLERATED_SILENCE_MS };
    let answers = input.observed.pods.iter().filter_map(|pod| pod.status());
    let slow = answers.filter_map(|status| Some((status.pod.as_str(), status.slowness?)));
    let slow = slow.filter(|(_, slowness)| slowness.silent_ms >= least_ms);
    let mut slow: Vec<(&str, SlowPart)> = slow.map(|(pod, slowness)| (pod, slowness.part)).collect();
    // A holder whose agent is too slow to answer still reports its stall in the register.
    let holder = input.observed.holder_pod().filter(|pod| pod.status().is_none());
    let stall = input.observed.register().and_then(|register| register.stall).filter(|stall| stall.ms >= least_ms);
    slow.extend(holder.zip(stall).map(|(pod, stall)| (pod.name.as_str(), stall.part)));
    let reason = match slow.iter().any(|(_, part)| *part == SlowPart::Disk) {
        true => Reason::SlowDisk,
        false => Reason::SlowPostgres,
    };
    let sentences: Vec<String> = slow.iter().map(|(pod, part)| format!("{pod} is slow: {part}")).collect();
    (!sentences.is_empty()).then(|| Draft::new(RESPONSIVE, Status::False, reason, sentences.join("; ")))
}

/// Why the primary takes no commits and what happens next, if it is stalled.
pub(super) fn explain_stall(input: &StatusInput<'_>, holder: &str) -> Option<String> {
    let from_agent = |status: &InstanceStatus| status.slowness.map(|slowness| (slowness.part, slowness.stalled_ms));
    let (part, stalled_ms) = match input.holder_status() {
        Some(status) => from_agent(status)?,
        None => input.observed.register()?.stall.map(|stall| (stall.part, stall.ms))?,
    };
    let next = match input.plan.stall_verdict {
        Some(StallVerdict::Tolerate { .. } | StallVerdict::GiveUp) => {
            "A healthy replica takes over if this lasts for spec.failover.stallTimeout"
        }
        Some(StallVerdict::SuccessorCouldNotCommit) => {
            "It is kept for five minutes, because a successor's commits would wait for this very disk. To fail over now, set \
             spec.synchronous.mode to Preferred"
        }
        Some(StallVerdict::NoSuccessor) => "It is kept, because no healthy replica could take over",
        None => "It is kept for now",
    };
    (stalled_ms >= TOLERATED_SILENCE_MS).then(|| format!("{holder} is stalled: {part}. {next}"))
}
