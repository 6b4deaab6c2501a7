//! A part of the condition `Accessible`: whether a client on any node can connect through the relay.

use pgherd_crds::{
    Reason, names,
    v1alpha1::conditions::{ACCESSIBLE, READY},
};

use super::{Draft, StatusInput, Why};
use crate::{condition::Status, kubernetes::relay::RelayCoverage};

/// None while each node has a ready relay, or needs none.
pub(super) fn find_missing_relay(input: &StatusInput<'_>) -> Option<Draft> {
    input.cluster.relay.as_ref().filter(|_| input.cluster.instances > 0)?;
    let name = names::relay(&input.cluster.name);
    let message = match input.observed.relay {
        seen if seen.is_complete() => return None,
        RelayCoverage { ready: 0, .. } => format!("the DaemonSet {name} has no ready pod"),
        RelayCoverage { ready, missing } => {
            format!("the DaemonSet {name} has a ready pod on only {ready} of {} nodes", ready + missing)
        }
    };
    Some(Draft::new(ACCESSIBLE, Status::False, Reason::RelayNotReady, message))
}

/// A cluster does not become Ready before its relay has a ready pod. One node with trouble must not hold it back.
pub(super) fn find_awaited_relay(input: &StatusInput<'_>) -> Option<Why> {
    find_missing_relay(input).filter(|_| input.observed.relay.ready == 0 && !input.was_true(READY)).map(|it| it.why())
}
