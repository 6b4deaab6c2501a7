//! Which actions wait while the spec can't be followed. The match has no wildcard, so a new action does not compile until it has an answer.

use crate::postgres_cluster::decide::{Action, ChangeKind, changes::PlannedAction};

/// What a reconcile knows about the user's spec.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The spec is valid, so the reconcile applies it.
    pub is_valid: bool,
    /// All objects that a new pod needs are known to exist.
    pub can_start_pods: bool,
}

impl Limits {
    /// Whether the reconcile may take this action.
    pub fn permit(self, action: &Action) -> bool {
        use ChangeKind::{Bootstrap, GiveUp, InPlace, Rebuild, Record, Regrant, Stall, Voters};
        match action {
            Action::Nothing | Action::CreateRegister | Action::Failover(_) => true,
            Action::Change { kind, .. } => match kind {
                // The first database must be the one that the user wants now.
                Bootstrap => self.is_valid,
                // With the last valid spec, a reconcile plans only those steps in place that finish or take back what has begun.
                GiveUp | InPlace | Rebuild | Record | Regrant | Stall | Voters => true,
            },
            Action::Planned(planned) => match planned {
                // The user may have taken back the change for which these volumes would be deleted.
                PlannedAction::Restart(restart) => self.can_start_pods && (self.is_valid || restart.claims.is_empty()),
                // Only a reconcile that applies the spec can make the StatefulSet again.
                PlannedAction::ReplaceStatefulSet { .. } => self.is_valid,
                // A check is the first step of a restore or an upgrade.
                PlannedAction::RestartInPlace(change) => self.can_start_pods || !change.register.awaits_restart(),
                PlannedAction::Check(_) => self.is_valid,
                PlannedAction::HandOver(_)
                | PlannedAction::Rebuild(_)
                | PlannedAction::Resize(_)
                | PlannedAction::ArchiveNow
                | PlannedAction::BackUp { .. } => true,
            },
        }
    }
}
