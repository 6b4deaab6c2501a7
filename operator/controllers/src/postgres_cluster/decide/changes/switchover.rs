//! Planned changes of the primary: because somebody asked, because its node is being drained or its volume claim deleted,
//! because the cluster is scaled down below it, because it is damaged, or because another node is preferred. Pure; whether a change may begin is decided in `pgherd_core`.
//!
//! A request is an annotation. It is dropped once the register holds the handover, or once it was refused: what follows
//! comes from the register alone, so that a manifest that is applied again repeats nothing.

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::Warming,
    cluster::{
        force::{ForceError, decide_force, is_chosen_in_vain, parse_force},
        register::Register,
        switchover::{
            RELEASE_TIMEOUT_MS, SwitchoverCause, SwitchoverInput, SwitchoverVerdict, TIMEOUT_MS, decide_switchover,
            find_awaited_warming, should_leave_damaged_primary,
        },
        transitions::{register_handed_over, register_handover_withdrawn},
        unreplicated::{DataRule, render_relations},
    },
    postgres::logical_slots::copies::list_lost,
};
use pgherd_crds::{
    names::{self, keys},
    v1alpha1::postgres_cluster::{CacheWarming, SwitchoverPhase, SwitchoverStatus},
};

use super::{
    Action, ChangesMemory, Plan, PlanInput, PlannedAction, PlannedChanges, WarmingWait, place, plan::PrimaryUpdate,
    restart,
};
use crate::postgres_cluster::{decide::find_mode, observe::ObservedPod};

/// A node that is to be drained while no replica can take over is let go after this many milliseconds: managed services
/// give up on a drain after a quarter of an hour or more.
const DRAIN_BLOCKED_MS: u64 = 600_000;
/// A user's switchover waits at most this many milliseconds until the status shows it.
const RECORD_TIMEOUT_MS: u64 = 5_000;
/// The value of the annotation that leaves the choice to the operator.
const ANY: &str = "any";

/// An annotation on the PostgresCluster, as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub key: &'static str,
    pub value: String,
}

/// A request that is dealt with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    pub request: Request,
    /// Why it is refused; None when it was taken up.
    pub refused: Option<String>,
}

/// A step of a planned change of the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SwitchoverStep {
    /// Ask this pod to warm its cache.
    Warm { pod: String },
    /// Write this register, then wait for the holder.
    Begin {
        /// The register with the handover in it.
        register: Box<Register>,
        /// The request behind it; none for what became necessary by itself.
        request: Option<Request>,
        /// What the status shows.
        status: SwitchoverStatus,
    },
    /// The holder was asked; it has this many milliseconds left.
    Await {
        /// Milliseconds.
        left_ms: u64,
    },
    /// The holder has not stopped in time: write this register.
    Withdraw {
        /// Without the handover.
        register: Box<Register>,
        /// What the status shows.
        status: SwitchoverStatus,
    },
}

/// What is wanted, before anybody asked whether it can be done.
struct WantedSwitchover {
    cause: SwitchoverCause,
    target: Option<String>,
    request: Option<Request>,
}

/// Adds the next step of a planned change, if nothing else is to be done first, and the answers to requests.
pub(super) fn plan_switchover(input: &PlanInput<'_>, memory: &mut ChangesMemory, plan: &mut Plan) {
    let now_ms = input.now.monotonic_ms;
    match input.view.register.handover {
        Some(_) => _ = memory.switchover_since_ms.get_or_insert(now_ms),
        None => memory.switchover_since_ms = None,
    }
    let answer = answer_force(input, plan);
    plan.changes.answers.extend(answer);
    let busy = input.view.register.state().is_moving();
    if busy {
        plan.changes.answers.extend(answer_while_busy(input));
    }
    let idle = plan.action == Action::Nothing && plan.stalled.is_none();
    plan.changes.place = place::plan_place(input, &barred(input), &mut memory.place, plan);
    let wanted = if busy { None } else { find_wanted(input, &plan.changes) };
    let is_return = wanted.as_ref().is_some_and(|wanted| matches!(wanted.cause, SwitchoverCause::Preference { .. }));
    plan.changes.protect_primary = protects(input, memory, wanted.as_ref());
    let is_wanted = wanted.is_some();
    match wanted {
        Some(wanted) if idle => plan_wanted(input, wanted, memory, plan),
        Some(_) => {}
        None => (memory.waiting, memory.warming) = (None, None),
    }
    // A drain or a scale-down moves the role anyway, so it comes first.
    if let (Some(PrimaryUpdate::InPlace { loss }), Some(holder), false) =
        (&plan.changes.updates_primary, input.observed.holder_pod(), is_wanted)
    {
        plan.action = restart::begin(input, holder, loss, &mut memory.restart);
    }
    if busy && idle {
        plan_open_switchover(input, memory, plan);
    }
    place::note_step(input, is_return, &mut memory.place, plan);
}

/// The register asks the holder to stop, and it has not yet.
fn plan_open_switchover(input: &PlanInput<'_>, memory: &ChangesMemory, plan: &mut Plan) {
    let (Some(handover), Some(register)) =
        (&input.view.register.handover, register_handover_withdrawn(input.view.register))
    else {
        return;
    };
    let since = memory.switchover_since_ms.unwrap_or(input.now.monotonic_ms);
    let waited_ms = input.now.monotonic_ms.saturating_sub(since);
    let work = input.view.holder_pod().and_then(|pod| pod.status?.work);
    let left_ms = RELEASE_TIMEOUT_MS.saturating_sub(work.map_or(waited_ms, |work| work.idle_ms.min(waited_ms)));
    let status = |phase: SwitchoverPhase, message: String| SwitchoverStatus {
        phase,
        reason: handover.reason.clone(),
        target: handover.target.clone(),
        message: Some(message),
        at: None,
    };
    let holder = super::holder_name(input.view.register);
    let stall = (left_ms == 0).then(|| {
        format!("{holder} made no progress with its stop for {} s and stays primary", RELEASE_TIMEOUT_MS / 1_000)
    });
    if let Some(message) = stall.or_else(|| find_new_rows(input, memory)) {
        let (register, status) = (Box::new(register), status(SwitchoverPhase::Withdrawn, message));
        plan.action = Action::Planned(PlannedAction::HandOver(SwitchoverStep::Withdraw { register, status }));
        return;
    }
    plan.note = Some(format!("{}: waiting for {holder} to stop", handover.reason));
    if input.view.register.awaits_restart() {
        restart::watch_stop(input, plan);
    } else {
        plan.changes.switchover = Some(status(SwitchoverPhase::Running, format!("waiting for {holder} to stop")));
        plan.action = Action::Planned(PlannedAction::HandOver(SwitchoverStep::Await { left_ms }));
    }
}

/// The checkpoint before a switchover can take minutes, in which an empty unlogged table may get rows.
fn find_new_rows(input: &PlanInput<'_>, memory: &ChangesMemory) -> Option<String> {
    let register = input.view.register;
    let must_keep = memory.lossless_term == Some(register.term) && !register.awaits_restart();
    let primary = input.view.admitting_primary().filter(|_| must_keep)?;
    let used = primary.health.used_unlogged_relations().filter(|used| !used.is_empty())?;
    Some(format!("{} stays primary, because the unlogged tables {} have got rows", primary.pod, render_relations(used)))
}

/// What calls for another primary: first what somebody asked for.
fn find_wanted(input: &PlanInput<'_>, changes: &PlannedChanges) -> Option<WantedSwitchover> {
    let holder = input.view.register.holder.as_ref()?;
    if let Some(value) = &input.cluster.requests.switchover {
        let target = (!value.eq_ignore_ascii_case(ANY)).then(|| value.clone());
        let request = Some(Request { key: keys::SWITCHOVER, value: value.clone() });
        return Some(WantedSwitchover { cause: SwitchoverCause::Requested, target, request });
    }
    let by_itself = |cause| Some(WantedSwitchover { cause, target: None, request: None });
    let instances = input.cluster.instances;
    if names::ordinal(&input.cluster.name, &holder.pod).is_some_and(|ordinal| ordinal >= instances) {
        return by_itself(SwitchoverCause::ScaleDown { instances });
    }
    let node = input.observed.holder_pod()?.node.clone()?;
    let draining = input.observed.draining.as_ref().is_some_and(|nodes| nodes.contains(&node));
    if draining {
        return by_itself(SwitchoverCause::Drain { node });
    }
    let lasts = |pod: &ObservedPod| !pod.has_deleted_claim();
    if !lasts(input.observed.holder_pod()?) && input.observed.pods.iter().any(lasts) {
        return by_itself(SwitchoverCause::ClaimDeleted);
    }
    match changes.updates_primary {
        Some(PrimaryUpdate::Switchover { is_optional }) => return by_itself(SwitchoverCause::Update { is_optional }),
        Some(PrimaryUpdate::InPlace { .. }) => return None,
        // During a rollout, a replica may have an image that the primary's indexes don't fit.
        None if should_leave_damaged_primary(input.view) && !place::is_busy(input, changes) => {
            return by_itself(SwitchoverCause::Damage);
        }
        None => {}
    }
    let target = changes.place.as_ref()?.find_target()?.clone();
    Some(WantedSwitchover {
        cause: SwitchoverCause::Preference { node: target.node },
        target: Some(target.pod),
        request: None,
    })
}

/// Pods that must not become primary, each with the reason.
pub(super) fn barred(input: &PlanInput<'_>) -> BTreeMap<String, String> {
    let draining = |node: &String| input.observed.draining.as_ref().is_some_and(|nodes| nodes.contains(node));
    let pods = input.observed.pods.iter().filter_map(|pod| {
        let why = if pod.terminating {
            "it is being deleted".to_owned()
        } else if pod.has_deleted_claim() {
            "its volume claim is being deleted".to_owned()
        } else if pod.ordinal >= input.cluster.instances {
            "it is about to be removed".to_owned()
        } else {
            let node = pod.node.as_ref().filter(|node| draining(node))?;
            format!("its node {node} is being drained")
        };
        Some((pod.name.clone(), why))
    });
    pods.collect()
}

fn plan_wanted(input: &PlanInput<'_>, wanted: WantedSwitchover, memory: &mut ChangesMemory, plan: &mut Plan) {
    let waited_ms = memory.waited_ms(&format!("{} {:?}", wanted.cause, wanted.target), input.now);
    if wanted.request.is_some() && waited_ms < RECORD_TIMEOUT_MS && place::is_request_unrecorded(input) {
        return;
    }
    // The time for warming must not be the reason why a request is refused.
    let time_limit_ms = TIMEOUT_MS + if memory.warming.is_some() { wanted.cause.warming_timeout_ms() } else { 0 };
    let verdict = decide_switchover(&SwitchoverInput {
        view: input.view,
        mode: find_mode(input.cluster),
        target: wanted.target.as_deref(),
        barred: &barred(input),
        preferred: plan.changes.place.as_ref().map(|place| place.preferred.as_slice()).unwrap_or_default(),
        waited_ms,
        time_limit_ms: wanted.request.is_some().then_some(time_limit_ms),
        data_rule: wanted.cause.data_rule(),
    });
    let reason = wanted.cause.to_string();
    let status = |phase: SwitchoverPhase, target: Option<String>, message: Option<String>| SwitchoverStatus {
        phase,
        reason: reason.clone(),
        target,
        message,
        at: None,
    };
    match (verdict, wanted.request) {
        (SwitchoverVerdict::Begin { target, .. }, request) => {
            if let Some(warming) = await_warming(input, &wanted.cause, &target, memory) {
                if warming == Warming::Idle {
                    plan.action = Action::Planned(PlannedAction::HandOver(SwitchoverStep::Warm { pod: target }));
                } else {
                    let limit = wanted.cause.warming_timeout_ms() / 1_000;
                    let why = format!("waiting up to {limit} s until the cache of {target} is warm");
                    plan.changes.switchover = Some(status(SwitchoverPhase::Waiting, Some(target), Some(why)));
                }
                return;
            }
            let Some(register) = register_handed_over(input.view.register, Some(&target), &reason) else { return };
            memory.lossless_term = (wanted.cause.data_rule() == DataRule::Keep).then_some(register.term);
            let warning = warn_of_lost_slots(input, &target);
            let status = status(SwitchoverPhase::Running, Some(target), warning);
            plan.action = Action::Planned(PlannedAction::HandOver(SwitchoverStep::Begin {
                register: Box::new(register),
                request,
                status,
            }));
        }
        (SwitchoverVerdict::Refuse { why }, Some(request)) => {
            plan.changes.switchover = Some(status(SwitchoverPhase::Refused, wanted.target, Some(why.clone())));
            plan.changes.answers.push(Answer { request, refused: Some(why) });
        }
        // What became necessary by itself stays so.
        (SwitchoverVerdict::Refuse { why } | SwitchoverVerdict::Wait { why }, _) => {
            plan.changes.switchover = Some(status(SwitchoverPhase::Waiting, wanted.target, Some(why)));
        }
    }
}

/// How far the target is, if the switchover waits for its cache.
fn await_warming(
    input: &PlanInput<'_>,
    cause: &SwitchoverCause,
    target: &str,
    memory: &mut ChangesMemory,
) -> Option<Warming> {
    let now_ms = input.now.monotonic_ms;
    let wait = memory.warming.unwrap_or(WarmingWait::Since(now_ms));
    // The agents learn of a changed spec only later.
    let (WarmingWait::Since(since_ms), CacheWarming::Enabled) = (wait, input.cluster.cache_warming) else {
        return None;
    };
    let warming = find_awaited_warming(input.view, target, cause, now_ms.saturating_sub(since_ms))?;
    memory.warming = Some(wait);
    Some(warming)
}

fn warn_of_lost_slots(input: &PlanInput<'_>, target: &str) -> Option<String> {
    let lost = list_lost(input.view.admitting_primary()?, input.observed.pod(target)?.status()?);
    (!lost.is_empty()).then(|| format!("{target} takes over without the logical replication slots {}", lost.join(", ")))
}

/// Whether the primary's pod is kept from being evicted: only where a drain is noticed and somebody could take over. A
/// drain that waits in vain is let through in the end.
fn protects(input: &PlanInput<'_>, memory: &mut ChangesMemory, wanted: Option<&WantedSwitchover>) -> bool {
    let drains = wanted.is_some_and(|wanted| matches!(wanted.cause, SwitchoverCause::Drain { .. }));
    let now_ms = input.now.monotonic_ms;
    let since = if drains { Some(memory.drain_since_ms.unwrap_or(now_ms)) } else { None };
    memory.drain_since_ms = since;
    let in_vain = since.is_some_and(|since| now_ms.saturating_sub(since) >= DRAIN_BLOCKED_MS);
    input.observed.draining.is_some() && input.cluster.instances > 1 && !in_vain
}

/// A request that meets a handover or a failover under way: it was taken up, or comes at the wrong time.
fn answer_while_busy(input: &PlanInput<'_>) -> Option<Answer> {
    let value = input.cluster.requests.switchover.clone()?;
    let refused = match &input.view.register.handover {
        // The request stays, and is carried out afterwards.
        Some(_) if input.view.register.awaits_restart() => return None,
        Some(handover) if value.eq_ignore_ascii_case(ANY) || handover.target.as_ref() == Some(&value) => None,
        Some(handover) => {
            let target = handover.target.as_deref().unwrap_or("another instance");
            Some(format!("the primary role is moving to {target} already"))
        }
        None => Some("a failover is under way".to_owned()),
    };
    Some(Answer { request: Request { key: keys::SWITCHOVER, value }, refused })
}

/// A force-promotion that can't be granted whatever the members answer. One that could is looked at when the election was
/// found blocked, or chooses in vain again.
fn answer_force(input: &PlanInput<'_>, plan: &Plan) -> Option<Answer> {
    let begins = matches!(plan.action, Action::Failover(_));
    let value = input.cluster.requests.force_promote.clone()?;
    let asked = parse_force(&value, input.view.register.term);
    let refused = match asked.and_then(|request| decide_force(input.view.register, None, &request).map(|_| ())) {
        Err(ForceError::NotBlocked)
            if begins || input.view.register.is_sealing() || is_chosen_in_vain(input.view.register) =>
        {
            return None;
        }
        Err(error) => error.to_string(),
        Ok(()) => return None,
    };
    Some(Answer { request: Request { key: keys::FORCE_PROMOTE, value }, refused: Some(refused) })
}
