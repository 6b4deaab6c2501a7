//! What is to be done in this reconcile. Pure: everything follows from the register, from what answers now and from the
//! memory of how long something has been so; therefore another replica of the operator can go on in the middle.
//!
//! Who is suspected and who is promoted is decided in `pgherd_core`; here it is put in order with the rest.

pub mod bootstrap;
pub mod changes;
pub mod demoted_restart;
pub mod demotion;
mod hung_primary;
pub mod memory;
pub mod pins;
pub mod plan;
pub mod routing;
pub mod settle;
pub mod standby;
mod unusable;
pub mod voters;

use pgherd_core::{
    agent_api::{Phase, SealReport, WorkKind},
    cluster::{
        election::{ElectionBlocker, ElectionRules},
        failover::{FailoverInput, Step, decide_step},
        force::parse_force,
        mode::Mode,
        register::{LeaseView, Register},
        suspicion::SuspicionReason,
        transitions::{register_continued, register_regranted},
        view::ClusterView,
    },
};
use pgherd_crds::{Reason, names, v1alpha1::postgres_cluster::SynchronousMode};

pub use self::{
    memory::{AwaitedWinner, Memory},
    plan::{Action, Blocked, ChangeKind, Plan, StalledCondition},
    routing::RoleChange,
};
use super::{observe::Observed, validate::ValidatedCluster};
use crate::clock::Now;

/// A settled cluster is looked at this often, in milliseconds: a primary that released its Lease waits no longer.
pub const POLL_MS: u64 = 1_000;
/// Nothing is looked at again sooner, in milliseconds.
const SOONEST_MS: u64 = 50;
/// A promotion that has not advanced for this many milliseconds is given up.
pub const PROMOTION_MS: u64 = 30_000;

/// What a plan is made from, beside the memory.
#[derive(Clone, Copy, Debug)]
pub struct PlanInput<'a> {
    pub cluster: &'a ValidatedCluster,
    /// What was seen.
    pub observed: &'a Observed,
    /// The part of it that says who serves.
    pub view: &'a ClusterView<'a>,
    pub now: Now,
}

/// Decides.
#[must_use]
pub fn decide(cluster: &ValidatedCluster, observed: &Observed, memory: &mut Memory, now: Now) -> Plan {
    let mut plan = Plan { replicas: decide_replicas(cluster, observed), requeue_after_ms: POLL_MS, ..Plan::default() };
    if let Some(stored) = &observed.register {
        memory.observe(&stored.view, observed, now);
        let input = PlanInput { cluster, observed, view: &observed.view_over(&stored.view.register), now };
        plan.voters = voters::decide_voters(&input, memory);
        // Commits would otherwise wait for a lost replica until somebody resumes the cluster.
        if cluster.suspended && plan.voters.is_some() && cluster.instances > 0 {
            settle::decide_voter_change(&input, &mut plan);
        }
    }
    if cluster.suspended {
        return plan;
    }
    plan.changes.turn = changes::turn::find_turn(cluster, observed);
    if cluster.instances == 0 {
        memory.changes.sleep();
        plan.replicas = 0;
        plan.stalled = demotion::explain_missing_token(cluster, observed);
        return plan;
    }
    if let Some(problem) = &observed.register_problem {
        plan.stalled = Some(StalledCondition::new(Reason::RegisterUnreadable, problem.as_str()));
        return plan;
    }
    let Some(lease) = observed.register.as_ref().map(|stored| &stored.view) else {
        plan.action = Action::CreateRegister;
        plan.requeue_after_ms = SOONEST_MS;
        return plan;
    };
    let view = observed.view_over(&lease.register);
    let input = PlanInput { cluster, observed, view: &view, now };
    if unusable::plan_wal_volumes(&input, &mut plan)
        || standby::plan_standby(&input, memory, &mut plan)
        || demoted_restart::plan_staying_down(&input, &mut plan)
    {
        return plan;
    }
    if lease.register.holder.is_none() {
        bootstrap::decide_bootstrap(cluster, observed, &mut plan);
        return plan;
    }
    let is_changing = changes::plan_instead_of_failover(&input, memory, &mut plan);
    let Some(observation) = &memory.observation else { return plan };
    if is_changing {
        // A primary whose disk is dead can't stop cleanly for a restore or a demotion.
        if lease.register.awaits_restore() || lease.register.demotion().is_some() {
            hung_primary::plan_hung_primary(&input, lease, observation, &mut plan);
        }
        return plan;
    }
    let step = decide_failover_step(cluster, lease, observed, memory, None);
    let step = match step {
        Step::Nothing | Step::Wait { .. } if promotion_failed(&view, memory, now) => {
            begin_election(&lease.register, PROMOTION_MS)
        }
        Step::Stranded { blocker, .. }
            if blocker != ElectionBlocker::NobodyAnswers && is_forced(cluster, &lease.register) =>
        {
            begin_election(&lease.register, observation.lease_unchanged_ms())
        }
        step => step,
    };
    plan_step(&input, step, &mut plan);
    hung_primary::plan_hung_primary(&input, lease, observation, &mut plan);
    changes::plan_behind_failover(&input, &mut memory.changes, &mut plan);
    demotion::plan_beginning(&input, memory, &mut plan);
    // The status measures the time without writes from the last reconcile that saw the primary serve.
    let is_about_to_stop = view.primary().is_some() && observed.holder_pod().is_some_and(|pod| pod.terminating);
    if is_about_to_stop || settle::is_about_to_serve(&input) {
        plan.requeue_after_ms = plan.requeue_after_ms.min(POLL_MS / 5);
    }
    plan
}

/// Where the failover stands; `seals` are the answers to the seal requests, once they were asked for.
#[must_use]
pub fn decide_failover_step(
    cluster: &ValidatedCluster,
    lease: &LeaseView,
    observed: &Observed,
    memory: &Memory,
    seals: Option<&[SealReport]>,
) -> Step {
    let Some(observation) = &memory.observation else { return Step::Nothing };
    decide_step(&FailoverInput {
        view: &observed.view_over(&lease.register),
        observation,
        seals,
        timings: &cluster.timings,
        delay_ms: cluster.failover_delay_ms,
        rules: build_rules(cluster, lease),
        waited_ms: memory.failover_clock.map_or(0, |clock| clock.elapsed_ms(observation.now_ms)),
    })
}

fn build_rules(cluster: &ValidatedCluster, lease: &LeaseView) -> ElectionRules {
    let (mode, max_lag, lacks_store) = (find_mode(cluster), cluster.failover_max_lag, cluster.store.is_none());
    ElectionRules { mode, last: lease.position, max_lag, lacks_store, ..ElectionRules::default() }
}

/// `synchronous.mode`, as the decisions know it.
#[must_use]
pub fn find_mode(cluster: &ValidatedCluster) -> Mode {
    match cluster.synchronous_mode {
        SynchronousMode::Off => Mode::Off,
        SynchronousMode::Preferred => Mode::Preferred,
        SynchronousMode::Required => Mode::Required,
    }
}

fn plan_step(input: &PlanInput<'_>, step: Step, plan: &mut Plan) {
    let observed = input.observed;
    plan.roles = routing::decide_roles(observed);
    match step {
        Step::Seal { .. } | Step::CollectSeals { .. } | Step::Claim { .. } | Step::Blocked { .. } => {
            // The execution changes the labels before it takes the action. Whether one could be removed must not decide whether a
            // primary can be replaced.
            if let Step::Seal { unroute, .. } = &step {
                unroute_first(observed, unroute, plan);
            }
            plan.action = Action::Failover(step);
        }
        Step::Regrant { pod, pod_uid, reason } => {
            plan.note = Some(format!("{reason}; {pod} gets the primary role again"));
            let grant = if input.cluster.instances == 1 { register_continued } else { register_regranted };
            let register = grant(input.view.register, &pod, &pod_uid);
            let register = Box::new(voters::fit_to_followers(input.cluster, observed, register));
            plan.action = Action::Change { register, kind: ChangeKind::Regrant };
        }
        Step::Stranded { missing, blocker, why, recheck_after_ms } => {
            plan.blocked = Some(Blocked::new(blocker, missing, why.clone(), Vec::new()));
            plan_wait(observed, why, recheck_after_ms, plan);
            settle::decide_settle(input, plan);
        }
        Step::Wait { why, recheck_after_ms } => {
            plan_wait(observed, why, recheck_after_ms, plan);
            settle::decide_settle(input, plan);
        }
        Step::Nothing => settle::decide_settle(input, plan),
    }
}

fn plan_wait(observed: &Observed, why: String, recheck_after_ms: Option<u64>, plan: &mut Plan) {
    plan.note = Some(why);
    // Times count from when the register was read; asking who does not answer takes a while.
    let recheck = recheck_after_ms.map_or(POLL_MS, |after| after.saturating_sub(observed.asked_ms));
    // A reconcile in between must have ended when the one that matters is due.
    let between = recheck.saturating_sub(observed.asked_ms + SOONEST_MS);
    plan.requeue_after_ms = if recheck > POLL_MS { between } else { recheck }.clamp(SOONEST_MS, POLL_MS);
}

fn unroute_first(observed: &Observed, unroute: &str, plan: &mut Plan) {
    let keeps_label = |pod| routing::awaits_successor(observed, pod) || routing::is_replaced_at_once(observed, pod);
    if observed.pod(unroute).is_some_and(keeps_label) {
        return;
    }
    plan.roles.retain(|change| change.pod != unroute);
    for change in routing::decide_unrouted(observed, Some(unroute)) {
        if plan.roles.iter().all(|known| known.pod != change.pod) {
            plan.roles.push(change);
        }
    }
}

/// The holder renews its Lease but does not become primary: another one gets its chance in the next term. A data
/// directory that recovers after a crash is left to do so, and so is one that was seen as primary of this term: it may be about to stop.
fn promotion_failed(view: &ClusterView<'_>, memory: &Memory, now: Now) -> bool {
    let register = view.register;
    let status = view.holder_pod().and_then(|pod| pod.status);
    let (Some(status), Some((term, since_ms))) = (status, memory.term_since) else { return false };
    let overdue = term == register.term && now.monotonic_ms.saturating_sub(since_ms) > PROMOTION_MS;
    let idle = !matches!(status.phase, Phase::Primary | Phase::Starting | Phase::Initializing | Phase::Restoring);
    let holder = register.holder.as_ref().and_then(|holder| holder.member.as_ref());
    let mut other_members = view.others().filter_map(|other| other.member.as_ref());
    let replaceable = holder.is_some() && other_members.any(|member| Some(member) != holder);
    // Its timeline is written down when it is first seen as primary of the term.
    let never_led = register.timeline.is_none();
    let steady = register.system_id.is_some() && !register.is_sealing();
    // A recovery does not count here: each start after a crash has one.
    let advances = status.work.is_some_and(|work| work.kind != WorkKind::Recovery && work.idle_ms < PROMOTION_MS);
    overdue && idle && !advances && !status.is_primary && never_led && steady && replaceable
}

/// Somebody asks for a promotion in this very term: only an election that was found blocked can grant it.
pub(super) fn is_forced(cluster: &ValidatedCluster, register: &Register) -> bool {
    let asked = cluster.requests.force_promote.as_deref().map(|value| parse_force(value, register.term));
    asked.is_some_and(|asked| asked.is_ok_and(|request| request.term == register.term))
}

/// The seal of an election that the holder's silence alone does not begin.
fn begin_election(register: &Register, detect_ms: u64) -> Step {
    let (unroute, term) = (holder_name(register), register.term.next());
    Step::Seal { unroute, term, reason: SuspicionReason::LeaseExpired, detect_ms }
}

fn holder_name(register: &Register) -> String {
    register.holder.as_ref().map(|holder| holder.pod.clone()).unwrap_or_default()
}

/// Pods that go on: as many as are asked for, and up to the highest that is the holder or a voter. A voter leaves the
/// register before its pod is stopped. While the register does not say who that is, no pod is stopped, and those begin whose volume
/// may hold the newest data.
fn decide_replicas(cluster: &ValidatedCluster, observed: &Observed) -> u32 {
    let Some(register) = observed.register().filter(|register| register.holder.is_some()) else {
        let with_data = if observed.register_problem.is_none() { bootstrap::old_claims(observed) } else { Vec::new() };
        let highest = observed.pods.iter().map(|pod| pod.ordinal).chain(with_data).max();
        return cluster.instances.max(highest.map_or(0, |ordinal| ordinal + 1));
    };
    let voters = register.sets().flat_map(|set| &set.voters).map(|voter| voter.pod.as_str());
    let holder = register.holder.iter().map(|holder| holder.pod.as_str());
    let highest = voters.chain(holder).filter_map(|pod| names::ordinal(&cluster.name, pod)).max();
    cluster.instances.max(highest.map_or(0, |ordinal| ordinal + 1))
}

#[cfg(test)]
mod former_primary_tests;
#[cfg(test)]
mod tests;
