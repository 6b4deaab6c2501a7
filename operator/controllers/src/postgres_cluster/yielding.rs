//! Lets each part of a reconcile that a failover does not need yield to it.
//!
//! A request can wait many seconds for a webhook, and the next reconcile can't begin meanwhile. After such a gap, the operator counts the
//! primary's silence from zero (`MAX_GAP_MS`). If every reconcile waited that long, a lost primary would never be replaced.

use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use pgherd_core::cluster::{register::Register, slowdown::Slowdown, state::RoleState};
use tokio::time::sleep;

use crate::context::Context;

/// A primary renews its Lease every two seconds.
const LATE_AFTER: Duration = Duration::from_secs(3);
/// A cluster that has had no primary for so long is not helped by quicker reconciles. It may need the slow work instead.
const HOPELESS_AFTER: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);
/// So many failovers at once make a crowd.
const CROWD: usize = 8;

/// What waits for the API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    /// A failover may need it too, such as a Service or a new pod.
    Objects,
    /// No failover needs it.
    Aside,
    /// It goes on without the reconcile, so nothing is lost if the reconcile stops waiting.
    Background,
}

impl Work {
    /// The work gets this much time in any case. With the pause between two reconciles, these times must add up to less than `MAX_GAP_MS`.
    fn least(self) -> Duration {
        Duration::from_millis(if self == Self::Objects { 1_500 } else { 350 })
    }
}

/// None if the work was cancelled. The next reconcile repeats it.
pub(super) async fn yield_to_failover<T>(
    context: &Context,
    cluster: &ObjectReference,
    kind: Work,
    work: impl Future<Output = T>,
) -> Option<T> {
    let failover = async {
        sleep(context.api_timeout(kind.least())).await;
        let [namespace, name] = [&cluster.namespace, &cluster.name].map(|part| part.clone().unwrap_or_default());
        let shown = context.stores.changes.subscribe(namespace, name);
        let is_due = || {
            shown.borrow().renewal.as_ref().is_some_and(|renewal| {
                let age = Duration::from_millis(context.clock.now().monotonic_ms.saturating_sub(renewal.at_ms));
                // Background work is never starved, so it yields for as long as the primary is missing.
                let age = if kind == Work::Background { age.min(context.api_timeout(HOPELESS_AFTER / 2)) } else { age };
                let register = &renewal.stored.view.register;
                // A stalled primary goes on renewing its Lease, and may need other objects, such as a larger volume.
                let is_stalled = kind != Work::Objects && register.stall.is_some();
                is_stalled || may_need_failover(register, age, context.leadership.slowdown())
            })
        };
        while !is_due() {
            sleep(POLL).await;
        }
    };
    tokio::select! {
        biased;
        done = work => Some(done),
        () = failover => None,
    }
}

/// Many primaries are being replaced at once, as after the loss of a zone.
pub(super) fn is_crowded(context: &Context) -> bool {
    let (now_ms, slowdown) = (context.clock.now().monotonic_ms, context.leadership.slowdown());
    context.stores.changes.has_leases(CROWD, |renewal| {
        let age = Duration::from_millis(now_ms.saturating_sub(renewal.at_ms));
        is_primary_lost(&renewal.stored.view.register, age, slowdown)
    })
}

/// Switchovers don't count, because an upgrade of many clusters has them for a long time. Nor does a Lease that is only released, because
/// each hibernated cluster has one.
fn is_primary_lost(register: &Register, age: Duration, slowdown: Slowdown) -> bool {
    register.handover.is_none() && register.state() != RoleState::Released && may_need_failover(register, age, slowdown)
}

/// `age` is the time since the Lease has changed.
fn may_need_failover(register: &Register, age: Duration, slowdown: Slowdown) -> bool {
    let is_late = register.holder.is_some() && age > slowdown.stretch(LATE_AFTER);
    (is_late || register.state().is_moving()) && age < slowdown.stretch(HOPELESS_AFTER)
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::{
        observation::MAX_GAP_MS,
        register::{Handover, Holder, Term},
    };

    use super::{super::decide::POLL_MS, *};

    #[test]
    fn a_reconcile_in_which_every_request_hangs_does_not_lose_sight_of_the_primary() {
        // The claims, the Secrets and the answers to requests; a planned step and the objects; the status.
        let waits = 3 * Work::Aside.least() + 2 * Work::Objects.least() + Work::Background.least();
        assert!(waits + Duration::from_millis(POLL_MS) < Duration::from_millis(MAX_GAP_MS));
    }

    #[test]
    fn slow_work_is_cancelled_only_while_a_failover_may_begin_or_go_on() {
        let holder =
            Holder { pod: "shop-0".into(), pod_uid: "a".into(), boot_nonce: "b".into(), address: None, member: None };
        let held = Register { term: Term(1), seal_term: Term(1), holder: Some(holder), ..Register::default() };
        let sealing = Register { seal_term: Term(2), ..held.clone() };
        let at = |register, seconds| may_need_failover(register, Duration::from_secs(seconds), Slowdown::NONE);
        assert_eq!([2, 4, 59, 60].map(|seconds| at(&held, seconds)), [false, true, true, false]);
        assert_eq!([0, 60].map(|seconds| at(&sealing, seconds)), [true, false]);
        assert!(!may_need_failover(&Register::default(), Duration::from_secs(10), Slowdown::NONE), "a new cluster");
        assert!(!may_need_failover(&held, Duration::from_secs(10), Slowdown::MOST), "the renewals are slow too");
    }

    #[test]
    fn neither_a_switchover_nor_a_hibernation_counts_as_a_lost_primary() {
        let hibernated = Register { released: true, ..Register::default() };
        let failover = Register { seal_term: Term(1), ..hibernated.clone() };
        let handover = Some(Handover { target: None, reason: "a rollout".into(), demotion: None });
        let switchover = Register { handover, ..failover.clone() };
        let is_lost = |register| is_primary_lost(register, Duration::ZERO, Slowdown::NONE);
        assert_eq!([&failover, &switchover, &hibernated].map(is_lost), [true, false, false]);
    }
}
