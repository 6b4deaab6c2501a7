//! Where the primary runs: `status.preference`, the condition `PrimaryPlaced`, and the word `OneZoneConfirms`. Both are hints, and have no part
//! in `Ready` or in `attention`.

use jiff::SignedDuration;
use pgherd_core::cluster::{
    place::{Candidate, ReturnBlocker, ReturnVerdict, count_confirming_neighbours},
    rollout::window::next_opening,
};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{COMMITS_REPLICATED, PRIMARY_PLACED},
        postgres_cluster::{PreferenceStatus, SynchronousMode},
    },
};

use super::input::StatusInput;
use crate::{
    condition::{Draft, Status},
    postgres_cluster::decide::changes::Placement,
};

pub(super) fn build_preference(input: &StatusInput<'_>) -> Option<PreferenceStatus> {
    let cluster = input.cluster;
    // An invalid `spec.primary` must not erase the record.
    let published =
        cluster.status.preference.clone().filter(|_| cluster.preference.is_some() || cluster.is_last_valid_spec);
    let record = input.plan.changes.place.as_ref().map(|place| place.record.clone()).or(published)?;
    // A cluster may wake with another primary, and that is no failure of a node.
    Some(PreferenceStatus { node: record.node.filter(|_| cluster.instances > 0), ..record })
}

/// Only there with `spec.primary`, while the cluster has instances.
pub(super) fn primary_placed(input: &StatusInput<'_>) -> Option<Draft> {
    let labels = input.cluster.preference.as_ref().filter(|_| input.cluster.instances > 0)?.render_labels();
    let Some((record, placement)) =
        input.plan.changes.place.as_ref().and_then(|place| Some((&place.record, place.placement.as_ref()?)))
    else {
        return input.published(PRIMARY_PLACED).map(Draft::kept);
    };
    // The plugin's advice moves the primary to the first pod that the message names.
    let here = format!("the primary is on node {}", record.node.as_deref().unwrap_or_default());
    let verdict = match placement {
        Placement::NodesDenied => {
            let message = "spec.primary has no effect, because the operator is not allowed to read nodes";
            return Some(Draft::new(PRIMARY_PLACED, Status::False, Reason::NodesUnreadable, message));
        }
        Placement::Preferred => {
            let message = format!("{here}, which has {labels}");
            return Some(Draft::new(PRIMARY_PLACED, Status::True, Reason::OnPreferredNode, message));
        }
        Placement::Elsewhere(verdict) => verdict,
    };
    let (reason, why) = match verdict {
        ReturnVerdict::NoCandidate => {
            (Reason::NoPreferredInstance, format!("no instance runs on a node with {labels}"))
        }
        ReturnVerdict::Chosen(Candidate { pod, .. }) => (
            Reason::PrimaryLeftElsewhere,
            format!("a user's switchover has put it there, so it does not return to {pod}"),
        ),
        ReturnVerdict::LeftToUser(Candidate { pod, .. }) => {
            let strategy = input.cluster.updates.strategy;
            let why = format!("spec.updates.strategy is {strategy:?}, so the switchover to {pod} is left to you");
            (Reason::PrimaryLeftElsewhere, why)
        }
        ReturnVerdict::Wait(target, blocker) => (Reason::ReturnPending, describe_wait(input, target, blocker)),
        ReturnVerdict::Begin(Candidate { pod, .. }) => (Reason::ReturnPending, format!("it is returning to {pod}")),
    };
    Some(Draft::new(PRIMARY_PLACED, Status::False, reason, format!("{here}, which is not preferred; {why}")))
}

/// It names the length of the wait, because the time that is left would change the status in each reconcile.
fn describe_wait(input: &StatusInput<'_>, target: &Candidate, blocker: &ReturnBlocker) -> String {
    let Candidate { pod, node, failures, wait_ms, .. } = target;
    match blocker {
        ReturnBlocker::Streaming => {
            let wait = SignedDuration::from_millis(i64::try_from(*wait_ms).unwrap_or(i64::MAX));
            let cause = match failures {
                0 => String::new(),
                1 => format!(", after a failure on node {node}"),
                _ => format!(", after {failures} failures on node {node}"),
            };
            format!("it returns when pgherd has seen {pod} stream for {wait:#} without a break{cause}")
        }
        ReturnBlocker::Unfit(why) => format!("it can't return to {pod} yet: {why}"),
        ReturnBlocker::OtherChange if input.cluster.is_last_valid_spec => {
            format!("it returns to {pod} when the spec is valid")
        }
        ReturnBlocker::OtherChange => {
            format!("it returns to {pod} when other changes are complete: see status.changes and status.rollout")
        }
        ReturnBlocker::Window => {
            let opens = next_opening(&input.cluster.updates.windows(), input.now.wall);
            let opens = opens.map_or_else(String::new, |at| format!(", {at}"));
            format!("it returns to {pod} in the next window of spec.updates{opens}")
        }
    }
}

/// A part of the condition `CommitsReplicated`.
pub(super) fn find_single_zone(input: &StatusInput<'_>) -> Option<Draft> {
    let StatusInput { cluster, observed, .. } = *input;
    // Mode `Preferred` leaves such replicas out of the voters by itself.
    if cluster.synchronous_mode != SynchronousMode::Required || cluster.instances == 0 || observed.places.is_denied {
        return None;
    }
    let placed = Vec::from_iter(observed.pods.iter().filter_map(|pod| Some((pod, observed.places.of(pod)?))));
    let holder = observed.holder_pod().and_then(|pod| Some((pod, observed.places.of(pod)?)));
    let Some((holder, place)) = holder.filter(|_| placed.len() >= cluster.instances as usize) else {
        // A pod that is being replaced must not make the hint come and go.
        return input
            .published(COMMITS_REPLICATED)
            .filter(|known| known.reason == Reason::OneZoneConfirms)
            .map(Draft::kept);
    };
    let replicas = placed.iter().filter(|(pod, _)| pod.name != holder.name);
    let zones = Vec::from_iter(replicas.filter_map(|(_, place)| place.zone.as_deref()));
    let zone = place.zone.as_deref()?;
    let neighbours = count_confirming_neighbours(zone, &zones, cluster.acks)?;
    let message = format!(
        "the primary's zone {zone} can confirm a commit alone, so losing that zone can lose commits: it has {neighbours} of the replicas, \
         and spec.synchronous.replicas is {}",
        cluster.acks
    );
    Some(Draft::new(COMMITS_REPLICATED, Status::False, Reason::OneZoneConfirms, message))
}
