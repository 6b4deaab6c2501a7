//! The condition `PrimaryAvailable`: whether a client can commit.

use pgherd_core::{
    agent_api::Phase,
    cluster::{
        register::{FailoverKind, Register},
        state::RoleState,
    },
};
use pgherd_crds::{Reason, v1alpha1::conditions::PRIMARY_AVAILABLE};

use super::{DEMOTED, Draft, StatusInput, cleanup::cleanup_proceeds, said, serving, slowness::explain_stall};
use crate::{
    condition::Status,
    postgres_cluster::{decide::changes::hibernation::was_asleep, observe::ObservedPod},
};

/// A replica that connects again within so many milliseconds is not reported.
const TOLERATED_WAIT_MS: u64 = 3_000;

pub(super) fn primary_available(input: &StatusInput<'_>) -> Draft {
    let unavailable = |reason: Reason, message: String| Draft::new(PRIMARY_AVAILABLE, Status::False, reason, message);
    if input.cluster.demoted && input.cluster.instances == 0 {
        return unavailable(Reason::Retired, DEMOTED.to_owned());
    }
    if input.observed.register().is_some_and(|register| register.demotion().is_some()) && !input.primary_available() {
        return unavailable(Reason::Retiring, "the primary has stopped for the demotion".to_owned());
    }
    if input.cluster.instances == 0 {
        return unavailable(Reason::Hibernated, serving(0));
    }
    // The mark stays until the reconcile has looked for that data.
    if input.plan.changes.wakes || (input.cluster.suspended && was_asleep(input.cluster) && !input.primary_available())
    {
        return unavailable(Reason::Waking, input.note().unwrap_or_default());
    }
    let Some(register) = input.observed.register() else {
        return unavailable(Reason::NoPrimaryYet, "there is no register yet".to_owned());
    };
    let Some(holder) = &register.holder else {
        return unavailable(
            Reason::NoPrimaryYet,
            input.note().unwrap_or_else(|| "no instance was chosen yet".to_owned()),
        );
    };
    if input.primary_available() {
        if let Some(cleanup) = cleanup_proceeds(input).filter(|cleanup| cleanup.reason == Reason::WraparoundReached) {
            return unavailable(Reason::WraparoundReached, cleanup.message);
        }
        if let Some(why) = explain_checkpointer(input) {
            return unavailable(Reason::CheckpointerAwaited, why);
        }
        if let Some(why) = explain_waiting_commits(input, register) {
            return unavailable(Reason::CommitsWait, why);
        }
        return Draft::new(
            PRIMARY_AVAILABLE,
            Status::True,
            Reason::Serving,
            format!("{} serves as primary of term {}", holder.pod, register.term),
        );
    }
    if is_restarting(input, register) {
        let message =
            format!("{} restarts in place, so that it keeps its unlogged tables and logical slots", holder.pod);
        return unavailable(Reason::PrimaryRestarting, message);
    }
    let is_planned = is_switching_over(input, register);
    if register.is_sealing() {
        return unavailable(
            if is_planned { Reason::SwitchingOver } else { Reason::FailingOver },
            format!("{} is replaced as primary; term {} is being decided", holder.pod, register.seal_term),
        );
    }
    if let Some(why) = explain_stall(input, &holder.pod).filter(|_| !register.released) {
        return unavailable(Reason::PrimaryStalled, why);
    }
    let message = match input.observed.holder_pod() {
        None if input.observed.pod(&holder.pod).is_some() => {
            format!("{}, the primary's pod, was replaced, and the new pod does not serve yet", holder.pod)
        }
        None => format!("{}, the primary's pod, does not exist", holder.pod),
        Some(pod) => explain_holder(input, pod, register),
    };
    let restoring = register.awaits_restore() || register.restore_of_term().is_some_and(|_| holder.member.is_none());
    // The first primary gets its label a reconcile after its database is on record.
    let is_first = input
        .published(PRIMARY_AVAILABLE)
        .is_some_and(|known| known.reason == Reason::Bootstrapping || known.reason == Reason::Promoting);
    let reason = match register.system_id {
        None => Reason::Bootstrapping,
        Some(_) if is_first && input.holder_status().is_some_and(|status| status.is_primary) => Reason::Bootstrapping,
        Some(_) if restoring => Reason::Restoring,
        Some(_) if register.awaits_upgrade() || register.upgrade_of_term().is_some() => Reason::Upgrading,
        Some(_) if is_planned => Reason::SwitchingOver,
        Some(_) => Reason::PrimaryUnavailable,
    };
    unavailable(reason, message)
}

/// The holder has stopped for a restart in place, or is starting in the term that this has begun.
fn is_restarting(input: &StatusInput<'_>, register: &Register) -> bool {
    let is_known = input.published(PRIMARY_AVAILABLE).is_some_and(|known| known.reason == Reason::PrimaryRestarting);
    let is_starting = register.state() == RoleState::Held && register.failover.is_none();
    let is_well = register.stall.is_none() && !register.is_sealing() && input.plan.blocked.is_none();
    is_well && (register.awaits_restart() || (is_known && is_starting))
}

/// The holder was asked to hand over, or its successor is being promoted.
fn is_switching_over(input: &StatusInput<'_>, register: &Register) -> bool {
    let was_planned = register.failover.as_ref().is_some_and(|note| note.kind == FailoverKind::Switchover);
    let is_promoted =
        input.holder_status().is_some_and(|it| register.timeline.is_none() || it.phase == Phase::Promoting);
    register.handover.is_some() || (was_planned && is_promoted && !register.released)
}

/// Why clients can't write to the pod that holds the role.
fn explain_holder(input: &StatusInput<'_>, pod: &ObservedPod, register: &Register) -> String {
    let (name, term) = (&pod.name, register.term);
    let status = match (pod.status(), pod.blocker()) {
        (Some(status), _) => status,
        (None, Some(problem)) => return format!("{name}: {}", problem.message),
        (None, None) => return format!("{name} does not answer"),
    };
    match status.phase {
        _ if register.released => format!("{name} gave up the role: {}", said(&status.message)),
        Phase::Primary if !status.postgres_up => format!("PostgreSQL on {name} does not answer"),
        Phase::Primary if status.term != term || !status.is_primary => format!("{name} has not begun term {term} yet"),
        Phase::Primary if !input.observed.is_routed_to(pod) => {
            format!("{name} runs, but no Service leads to it yet")
        }
        Phase::Primary => format!("{name} runs, but the cluster's Lease does not confirm it as primary"),
        Phase::Restoring => format!("{name} is Restoring and takes no writes: {}", said(&status.message)),
        phase => format!("{name} is {phase:?} and takes no writes"),
    }
}

/// Commits hang although they need no replica any more.
fn explain_checkpointer(input: &StatusInput<'_>) -> Option<String> {
    let waited_ms = input.now.monotonic_ms.saturating_sub(input.memory.commits_wait_since_ms?);
    let primary = input.holder_status().filter(|status| status.health.commits_await_checkpointer)?;
    (waited_ms >= TOLERATED_WAIT_MS).then(|| {
        format!(
            "commits need no replica any more, but they wait until the checkpointer of {} has read that setting. It does so when it has \
             finished syncing files",
            primary.pod
        )
    })
}

/// Why commits hang, once they have for longer than a replica needs to connect.
fn explain_waiting_commits(input: &StatusInput<'_>, register: &Register) -> Option<String> {
    let waited_ms = input.now.monotonic_ms.saturating_sub(input.memory.commits_wait_since_ms?);
    // The reconcile may have lowered the number after it observed the wait.
    let set = Some(register.quorum_to_apply()).filter(|set| set.acks > 0)?;
    let has_not_begun = set.voters.is_empty() && !input.was_true(PRIMARY_AVAILABLE);
    let is_known = input.published(PRIMARY_AVAILABLE).is_some_and(|known| known.reason == Reason::CommitsWait);
    (waited_ms >= TOLERATED_WAIT_MS || has_not_begun || is_known).then(|| {
        if input.cluster.may_write_alone() {
            return "commits wait until pgherd has stopped counting the replicas that do not stream".to_owned();
        }
        format!(
            "commits wait until {} replica(s) stream, as spec.synchronous asks. The condition ReplicasReady says what keeps them; to \
             commit without them, set spec.synchronous.mode to Preferred",
            set.acks
        )
    })
}
