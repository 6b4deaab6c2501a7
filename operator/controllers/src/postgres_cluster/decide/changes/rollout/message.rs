//! What the status says of a rollout that runs.

use std::collections::BTreeSet;

use pgherd_core::cluster::rollout::RolloutStep;
use serde_json::{Map, Value};

use super::{PrimaryUpdate, RESTARTED_AT, RolloutPlanner, instances::count_current};
use crate::postgres_cluster::decide::holder_name;

const PARAMETERS: &str = "/postgresql/parameters";

impl RolloutPlanner<'_> {
    pub(super) fn describe(&self, step: &RolloutStep, worked: &Map<String, Value>, replicas: u32) -> String {
        let holder = holder_name(self.input.view.register);
        let next = match step {
            RolloutStep::Restart { pod, .. } if self.commits_wait() => {
                format!("{pod} restarts next, and commits wait for it, as spec.synchronous says")
            }
            RolloutStep::Restart { pod, .. } => format!("{pod} restarts next"),
            RolloutStep::MovePrimary => match self.choose_primary_update() {
                PrimaryUpdate::InPlace { loss } => format!("{holder} restarts in place, because {loss}"),
                PrimaryUpdate::Switchover { .. } => {
                    format!("the primary role moves away from {holder}, which then restarts")
                }
            },
            RolloutStep::Wait { .. } if self.input.view.register.awaits_restart() => {
                format!("{holder} restarts in place")
            }
            RolloutStep::Wait { pods } if pods.is_empty() => format!("waiting for {holder}"),
            RolloutStep::Wait { pods } => {
                format!("waiting for {}{}", pods.join(", "), self.explain_lockout(pods).unwrap_or_default())
            }
            RolloutStep::Done => "the StatefulSet is made anew".to_owned(),
        };
        let changes = name_changes(worked, &self.input.cluster.rolled).join(", ");
        let state = if changes.is_empty() { "are up to date".to_owned() } else { format!("have the new {changes}") };
        match count_current(self.input, replicas) {
            // No pod is outdated until the StatefulSet has the new template.
            current if current == replicas as usize => next,
            current => format!("{current} of {replicas} instances {state}; {next}"),
        }
    }

    /// The subject of a sentence about a restart that has to wait.
    pub(super) fn name_restart(&self, worked: &Map<String, Value>) -> String {
        let changes = name_changes(worked, &self.input.cluster.rolled).join(", ");
        if changes.is_empty() { "the restart".to_owned() } else { format!("the restart for the new {changes}") }
    }

    fn explain_lockout(&self, pods: &[String]) -> Option<String> {
        let mut awaited = self.input.view.others().filter(|status| pods.contains(&status.pod));
        awaited.find_map(|status| Some(format!("; {} has started, but {}", status.pod, status.health.lockout?)))
    }

    /// Without one of the replicas too few are left.
    fn commits_wait(&self) -> bool {
        let acks = self.input.view.register.quorum_to_apply().acks as usize;
        acks > 0 && acks + 1 >= self.instances.len()
    }
}

/// The keys whose values differ.
pub(super) fn list_changed<'a>(one: &'a Map<String, Value>, other: &'a Map<String, Value>) -> BTreeSet<&'a str> {
    let changed = one.keys().chain(other.keys()).filter(|key| one.get(*key) != other.get(*key));
    changed.map(String::as_str).filter(|key| *key != RESTARTED_AT).collect()
}

/// Fields as the user writes them, and parameters by their names.
fn name_changes(worked: &Map<String, Value>, wanted: &Map<String, Value>) -> Vec<String> {
    let none = Map::new();
    let [before, after] = [worked, wanted].map(|all| all.get(PARAMETERS).and_then(Value::as_object).unwrap_or(&none));
    let fields = list_changed(worked, wanted).into_iter().filter(|field| *field != PARAMETERS);
    fields.chain(list_changed(before, after)).map(|name| name.trim_start_matches('/').replace('/', ".")).collect()
}
