//! How the primary of a cluster with replicas gets a change: by a switchover, or by a restart in place.

use pgherd_core::cluster::unreplicated::find_unavoidable_loss;

use super::{Action, Plan, PlannedAction, PrimaryUpdate, RolloutPlanner, restart};
use crate::postgres_cluster::decide::changes::switchover::barred;

impl RolloutPlanner<'_> {
    /// A switchover is quicker, so the primary restarts in place only if that keeps something.
    pub(super) fn choose_primary_update(&self) -> PrimaryUpdate {
        let keeps_volume =
            self.input.observed.holder_pod().is_some_and(|pod| !pod.loses_volume() && !pod.has_deleted_claim());
        let is_optional = keeps_volume && !self.input.cluster.updates.always_switches_over;
        match find_unavoidable_loss(self.input.view, &barred(self.input)).filter(|_| is_optional) {
            Some(loss) => PrimaryUpdate::InPlace { loss },
            None => PrimaryUpdate::Switchover { is_optional },
        }
    }

    /// Puts the primary's turn into the plan. False if its pod is ending anyway.
    pub(super) fn update_primary(&self, plan: &mut Plan) -> bool {
        let Some(pod) = self.input.observed.holder_pod().filter(|pod| !pod.terminating) else { return false };
        let template = &self.input.observed.template;
        match self.choose_primary_update() {
            // The next pod must get the new volumes.
            PrimaryUpdate::InPlace { .. } if pod.volume_change.is_some() && !template.gives_wanted_volumes => {
                plan.action = Action::Planned(PlannedAction::ReplaceStatefulSet { uid: template.uid.clone() });
            }
            // A switchover would wait for that instance, and that instance waits for the primary's restart.
            PrimaryUpdate::Switchover { .. } if self.has_held_instance() => plan.action = restart(pod, Vec::new()),
            update => plan.changes.updates_primary = Some(update),
        }
        true
    }
}
