//! A change of the spec that instances take up with a restart: when it may begin, which one is next, and when it has to stop. Pure; the
//! order is decided in `pgherd_core`.
//!
//! Everything that must survive is in `status.rollout`. An operator that only just began goes on from there.

mod failure;
mod instances;
mod memory;
mod message;
mod primary;
mod resize;
mod volumes;

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::InstanceStatus,
    cluster::{
        changes::Change,
        rollout::{
            Instance, RolloutInput, RolloutStep, decide_rollout,
            window::{is_time, next_opening},
        },
    },
    message::render_command,
};
use pgherd_crds::{
    names::keys,
    v1alpha1::postgres_cluster::{RolloutPhase, RolloutStatus, UpdateStrategy},
};
use serde_json::{Map, Value};

use self::{
    instances::observe_instances,
    resize::{Asked, is_of_resources},
};
pub use self::{memory::RolloutMemory, resize::PodResize};
use super::{
    Action, Plan, PlanInput, PlannedAction,
    plan::PrimaryUpdate,
    switchover::{Answer, Request},
};
use crate::postgres_cluster::{
    observe::{Observed, ObservedPod, volumes::VolumeClaim},
    validate::ValidatedCluster,
};

/// Where [`RolloutStatus::worked`] has the last restart that was asked for.
const RESTARTED_AT: &str = "restartedAt";

/// An instance that makes no progress for so long (milliseconds) ends the rollout.
const STALL_TIMEOUT_MS: u64 = 600_000;

/// A pod that is deleted so that it is made anew.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodRestart {
    pub pod: String,
    pub uid: String,
    /// Claims that go with it, so that the instance is built anew on other volumes.
    pub claims: Vec<VolumeClaim>,
}

/// Adds the next step, and how far it has come.
pub fn plan_rollout(input: &PlanInput<'_>, memory: &mut RolloutMemory, plan: &mut Plan) {
    let published = &input.cluster.status.rollout;
    let instances = observe_instances(input, plan.replicas, &mut memory.progress);
    let known = memory.latest(published);
    memory.observe(input, &instances, known.as_ref().is_some_and(|known| known.started_at.is_some()));
    let mut resizes = std::mem::take(&mut memory.resizes);
    let status = RolloutPlanner { input, instances, memory }.decide(known, &mut resizes, plan);
    memory.resizes = resizes;
    let Some(status) = status else { return };
    memory.decided = Some((published.clone(), status.clone()));
    plan.changes.rollout = Some(status);
}

struct RolloutPlanner<'a> {
    input: &'a PlanInput<'a>,
    instances: BTreeMap<String, Instance>,
    memory: &'a RolloutMemory,
}

impl RolloutPlanner<'_> {
    fn decide(&self, known: Option<RolloutStatus>, resizes: &mut Asked, plan: &mut Plan) -> Option<RolloutStatus> {
        let cluster = self.input.cluster;
        let primary = self.find_primary();
        let Some(mut status) = known else {
            // What a cluster serves with is what it goes back to. A new one began with this.
            let is_new = cluster.status.system_id.is_none();
            return (is_new || primary.is_some()).then(|| self.completed(RolloutStatus::default()));
        };
        self.take_request(&mut status, plan);
        let is_stopped =
            status.phase == RolloutPhase::Stopped && (cluster.is_put_back || cluster.rolled == status.refused);
        if !is_stopped && status.phase == RolloutPhase::Stopped {
            status = RolloutStatus { phase: RolloutPhase::Running, started_at: None, refused: Map::new(), ..status };
        }
        if !is_stopped && status.phase == RolloutPhase::Completed && !is_due(cluster, &status) {
            return Some(RolloutStatus { generation: cluster.generation, ..status });
        }
        let step = self.find_step(&status);
        self.repair(plan);
        let waits = self.find_wait(&step, plan);
        if is_stopped {
            self.keep_volumes(&mut status.worked, &status.refused);
            if waits.is_none() {
                self.act(&step, plan);
            }
            return Some(status);
        }
        status.generation = cluster.generation;
        if let Some(why) = self.find_failure(&status.worked) {
            let (phase, refused) = (RolloutPhase::Stopped, cluster.rolled.clone());
            self.keep_volumes(&mut status.worked, &refused);
            return Some(RolloutStatus { phase, message: Some(why), started_at: None, refused, ..status });
        }
        if step == RolloutStep::Done && self.input.observed.template.gives_wanted_volumes {
            return Some(self.completed(status));
        }
        if waits.is_some() {
            return Some(RolloutStatus { phase: RolloutPhase::Pending, message: waits, ..status });
        }
        if let Some(resize) = self.find_resize(&status, &step, resizes) {
            let phase =
                if matches!(resize, PodResize::Refused { .. }) { RolloutPhase::Pending } else { RolloutPhase::Running };
            (status.phase, status.message) = (phase, Some(resize.describe()));
            if status.phase == RolloutPhase::Running && self.is_free(plan) {
                plan.action = Action::Planned(PlannedAction::Resize(resize));
            } else if let PodResize::Ask { pod, .. } = resize {
                resizes.forget(&pod.uid);
            }
            return Some(status);
        }
        let held = self.hold(&status, &step);
        let has_begun = status.started_at.is_some();
        if held.is_none() && self.act(&step, plan) && !has_begun {
            status.started_at = Some(self.now());
        }
        status.phase = if held.is_some() { RolloutPhase::Pending } else { RolloutPhase::Running };
        status.message = Some(held.unwrap_or_else(|| self.describe(&step, &status.worked, plan.replicas)));
        Some(status)
    }

    fn find_step(&self, status: &RolloutStatus) -> RolloutStep {
        let (primary, lowest_first) = (self.find_primary(), self.changes_volumes());
        match decide_rollout(&RolloutInput { instances: &self.instances, primary, lowest_first }) {
            // Nobody is outdated yet whom a restart was asked for.
            _ if self.input.observed.template.restarted_at != status.restarted_at => {
                RolloutStep::Wait { pods: Vec::new() }
            }
            RolloutStep::MovePrimary => match self.find_replica_to_prepare() {
                Some(pod) => RolloutStep::Restart { pod: pod.name.clone(), is_broken: false },
                None => self.await_collations(),
            },
            step => step,
        }
    }

    /// Why the step must not be taken, whatever the user allows. A broken pod does not wait for another change, which may need it.
    fn find_wait(&self, step: &RolloutStep, plan: &Plan) -> Option<String> {
        let is_repair = matches!(step, RolloutStep::Restart { is_broken: true, .. });
        let of_turn = plan.changes.turn.why_waiting(kind_of_rollout(self.input.observed)).filter(|_| !is_repair);
        of_turn.or_else(|| self.find_needed_volume(step))
    }

    /// Clears what no step of the rollout would. It deletes no claim.
    fn repair(&self, plan: &mut Plan) {
        if !self.is_free(plan) {
            return;
        }
        let template = &self.input.observed.template;
        let may_restart = self.input.cluster.updates.strategy != UpdateStrategy::OnDelete;
        // A change was taken back after the StatefulSet got it, and before any pod did.
        let is_left = !self.changes_volumes() && !self.input.observed.pods.is_empty();
        if let Some(pod) = self.find_blocker().filter(|_| may_restart) {
            plan.action = restart(pod, Vec::new());
        } else if is_left && template.revision.is_some() && !template.gives_wanted_volumes {
            plan.action = Action::Planned(PlannedAction::ReplaceStatefulSet { uid: template.uid.clone() });
        }
    }

    /// The pod that serves while nothing else is being changed.
    fn find_primary(&self) -> Option<&str> {
        let register = self.input.view.register;
        let is_quiet = register.handover.is_none() && register.pending.is_none();
        self.input.view.admitting_primary().filter(|_| is_quiet).map(|primary| primary.pod.as_str())
    }

    fn changes_volumes(&self) -> bool {
        kind_of_rollout(self.input.observed) == Change::VolumeChange
    }

    fn now(&self) -> String {
        let wall = self.input.now.wall;
        jiff::Timestamp::from_second(wall.as_second()).unwrap_or(wall).to_string()
    }

    fn completed(&self, status: RolloutStatus) -> RolloutStatus {
        RolloutStatus {
            phase: RolloutPhase::Completed,
            generation: self.input.cluster.generation,
            message: None,
            started_at: None,
            worked: find_wanted(self.input.cluster, &status),
            worked_image: Some(self.input.cluster.image.clone()),
            refused: Map::new(),
            restarted_at: status.restarted_at,
        }
    }

    fn take_request(&self, status: &mut RolloutStatus, plan: &mut Plan) {
        let Some(value) = self.input.cluster.requests.restart.clone() else { return };
        let refused = match value.eq_ignore_ascii_case("now") {
            false => Some("the only value is now".to_owned()),
            true if self.input.cluster.updates.strategy == UpdateStrategy::OnDelete => {
                Some("spec.updates.strategy is OnDelete: delete the pods yourself, the primary's last".to_owned())
            }
            // The annotation is still there although it was taken up.
            true if status.phase == RolloutPhase::Running && is_asked_for(status) => None,
            true => {
                (status.phase, status.restarted_at) = (RolloutPhase::Running, Some(self.now()));
                None
            }
        };
        plan.changes.answers.push(Answer { request: Request { key: keys::RESTART, value }, refused });
    }

    /// The primary's role moves once all replicas have said how they sort text. A replica that admits no session can't say that, and
    /// need not if it has the primary's image of PostgreSQL.
    fn await_collations(&self) -> RolloutStep {
        let image_of = |pod: &str| self.input.observed.pod(pod).and_then(|pod| pod.images.last());
        let of_primary = image_of(&super::holder_name(self.input.view.register));
        let is_excused =
            |status: &InstanceStatus| status.health.lockout.is_some() && image_of(&status.pod) == of_primary;
        let is_silent = |status: &&InstanceStatus| status.stale_collations.is_none() && !is_excused(status);
        let pods: Vec<String> = self.input.view.others().filter(is_silent).map(|status| status.pod.clone()).collect();
        if pods.is_empty() { RolloutStep::MovePrimary } else { RolloutStep::Wait { pods } }
    }

    /// Databases that a replica sorts otherwise than the primary does: its indexes would be wrong there.
    fn find_other_collations(&self) -> Option<String> {
        let primary = self.input.view.admitting_primary()?;
        self.input.view.others().find_map(|status| status.find_other_order(primary))
    }

    /// Why it has not come to this step yet, where that is not up to the instances.
    fn hold(&self, status: &RolloutStatus, step: &RolloutStep) -> Option<String> {
        let updates = &self.input.cluster.updates;
        let holder = super::holder_name(self.input.view.register);
        let (is_of_primary, is_broken) = match step {
            RolloutStep::Restart { pod, is_broken } => (*pod == holder, *is_broken),
            RolloutStep::MovePrimary => (true, false),
            RolloutStep::Done | RolloutStep::Wait { .. } => return None,
        };
        if updates.strategy == UpdateStrategy::OnDelete {
            return Some(
                "it waits until somebody deletes the pods: the condition InstancesCurrent names them".to_owned(),
            );
        }
        // Its volume may be there alone, and then no other node takes it.
        if let Some(node) = self.find_cordoned(step).filter(|_| !is_broken) {
            let uncordon = render_command(format!("kubectl uncordon {node}"));
            return Some(format!("the next instance restarts once its node takes pods again{uncordon}"));
        }
        if let Some(stale) = self.find_other_collations().filter(|_| *step == RolloutStep::MovePrimary) {
            let has_other_processor = |status: &InstanceStatus| status.health.other_processor.is_some();
            if self.input.view.others().any(has_other_processor)
                && !self.input.view.admitting_primary().is_some_and(has_other_processor)
            {
                return Some(format!(
                    "a replica runs on another kind of processor than the one that built the indexes of database {stale}. Move all \
                     instances to one kind. To go on anyway, annotate pgherd.dev/switchover=any, and the new primary rebuilds them"
                ));
            }
            return Some(format!(
                "the new image sorts text otherwise than the indexes were built, of database {stale}: queries would be slow until pgherd \
                 has rebuilt them. To go on, annotate pgherd.dev/switchover=any; else set the image back"
            ));
        }
        if is_asked_for(status) || is_broken {
            return None;
        }
        let now = self.input.now.wall;
        if status.started_at.is_none() && !is_time(&updates.windows(), now) {
            let opens = next_opening(&updates.windows(), now).map_or_else(String::new, |at| format!(", {at}"));
            return Some(format!(
                "{} begins with the next window of spec.updates{opens}",
                self.name_restart(&status.worked)
            ));
        }
        let waits = is_of_primary && updates.strategy == UpdateStrategy::Supervised;
        let annotation = match self.choose_primary_update() {
            _ if self.instances.len() == 1 => "pgherd.dev/restart=now".to_owned(),
            PrimaryUpdate::InPlace { loss } => format!("pgherd.dev/restart=now, because {loss}"),
            PrimaryUpdate::Switchover { .. } => "pgherd.dev/switchover=any".to_owned(),
        };
        waits.then(|| format!("{holder}, the primary, is next: it waits for the annotation {annotation}"))
    }

    /// What spares the instance whose turn it is the restart.
    fn find_resize(&self, status: &RolloutStatus, step: &RolloutStep, resizes: &mut Asked) -> Option<PodResize> {
        let pod = match step {
            RolloutStep::Restart { pod, is_broken: false } => pod.clone(),
            RolloutStep::MovePrimary => super::holder_name(self.input.view.register),
            _ => return None,
        };
        let only_resources = is_of_resources(&status.worked, &find_wanted(self.input.cluster, status));
        // Other volumes come only with a new pod.
        let seen = self.input.observed.pod(&pod).filter(|seen| only_resources && seen.volume_change.is_none())?;
        resizes.decide(self.input.observed, seen, self.input.now.monotonic_ms)
    }

    /// Nothing else comes first.
    fn is_free(&self, plan: &Plan) -> bool {
        plan.action == Action::Nothing && plan.stalled.is_none() && self.input.cluster.requests.switchover.is_none()
    }

    /// The node of the pod that is to restart, while nothing may start there.
    fn find_cordoned(&self, step: &RolloutStep) -> Option<&str> {
        let RolloutStep::Restart { pod, .. } = step else { return None };
        let node = self.input.observed.pod(pod)?.node.as_ref()?;
        self.input.observed.draining.as_ref()?.get(node).map(String::as_str)
    }

    /// Puts the step into the plan, if nothing else comes first.
    fn act(&self, step: &RolloutStep, plan: &mut Plan) -> bool {
        if !self.is_free(plan) {
            return false;
        }
        match step {
            RolloutStep::Restart { pod, .. } => {
                let Some(pod) = self.input.observed.pod(pod).filter(|pod| !pod.terminating) else { return false };
                let template = &self.input.observed.template;
                plan.action = match &pod.volume_change {
                    Some(_) if !template.gives_wanted_volumes => {
                        Action::Planned(PlannedAction::ReplaceStatefulSet { uid: template.uid.clone() })
                    }
                    change => restart(pod, change.clone().unwrap_or_default().replaced),
                };
                true
            }
            RolloutStep::MovePrimary => self.update_primary(plan),
            RolloutStep::Done | RolloutStep::Wait { .. } => false,
        }
    }
}

pub(super) fn restart(pod: &ObservedPod, claims: Vec<VolumeClaim>) -> Action {
    Action::Planned(PlannedAction::Restart(PodRestart { pod: pod.name.clone(), uid: pod.uid.clone(), claims }))
}

/// One restart brings an instance its new volumes and all else.
pub(super) fn kind_of_rollout(observed: &Observed) -> Change {
    match observed.pods.iter().any(|pod| pod.volume_change.is_some()) {
        true => Change::VolumeChange,
        false => Change::Rollout,
    }
}

/// Whether another rollout begins, because the spec has changed.
pub(super) fn is_due(cluster: &ValidatedCluster, status: &RolloutStatus) -> bool {
    find_wanted(cluster, status) != status.worked
}

/// What [`RolloutStatus::worked`] is once all instances run with the spec.
fn find_wanted(cluster: &ValidatedCluster, status: &RolloutStatus) -> Map<String, Value> {
    let mut wanted = cluster.rolled.clone();
    wanted.extend(status.restarted_at.clone().map(|at| (RESTARTED_AT.to_owned(), Value::String(at))));
    wanted
}

/// A restart was asked for that is not complete.
pub(super) fn is_asked_for(status: &RolloutStatus) -> bool {
    status.worked.get(RESTARTED_AT).and_then(Value::as_str) != status.restarted_at.as_deref()
}

#[cfg(test)]
#[path = "rollout_tests.rs"]
mod tests;
