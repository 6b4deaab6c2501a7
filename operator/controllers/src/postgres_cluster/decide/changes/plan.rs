//! What planned changes add to the plan of a reconcile.

use pgherd_core::cluster::changes::Turn;
use pgherd_crds::v1alpha1::postgres_cluster::{RestoreStatus, RolloutStatus, SwitchoverStatus, UpgradeStatus};

use super::{Answer, Check, PodResize, PodRestart, Request, RestartChange, SwitchoverStep, place::PlannedPlace};

/// How far they have come.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PlannedChanges {
    /// Requests that are dealt with: their annotations go.
    pub answers: Vec<Answer>,
    /// Which planned change runs, and which wait.
    pub turn: Turn,
    /// What became of a planned change of the primary, where there is something new to say.
    pub switchover: Option<SwitchoverStatus>,
    /// What comes of `spec.primary`. None without it, and where nothing can be said now.
    pub place: Option<PlannedPlace>,
    /// How far a change has come that instances restart for; None where nothing can be said now.
    pub rollout: Option<RolloutStatus>,
    /// Only the primary still has to restart for the rollout.
    pub(super) updates_primary: Option<PrimaryUpdate>,
    /// It was hibernated, and the data that was written last has not answered yet.
    pub wakes: bool,
    /// What became of a restore in place, where one is asked for.
    pub restore: Option<RestoreStatus>,
    /// What became of a major upgrade, where there is something new to say.
    pub upgrade: Option<UpgradeStatus>,
    /// What a restore or an upgrade asks once the reconcile has nothing else to do.
    pub(super) check: Option<Check>,
    /// The primary's pod must not be evicted.
    pub protect_primary: bool,
}

/// How the primary gets a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PrimaryUpdate {
    /// Its role moves first. See [`pgherd_core::cluster::switchover::SwitchoverCause::Update`].
    Switchover { is_optional: bool },
    /// It restarts in place. The text says what a switchover could lose.
    InPlace { loss: String },
}

/// A step of a planned change.
#[derive(Clone, Debug, PartialEq)]
pub enum PlannedAction {
    /// A step of a planned change of the primary.
    HandOver(SwitchoverStep),
    /// An instance is told to build itself anew: the value of the request.
    Rebuild(Request),
    /// A pod gets other resources while it runs.
    Resize(PodResize),
    /// A pod is made anew for a change of the spec.
    Restart(PodRestart),
    /// The restart in place of a primary with replicas begins, or is given up.
    RestartInPlace(RestartChange),
    /// The StatefulSet is made anew, with other claim templates; its pods stay.
    ReplaceStatefulSet {
        /// As it was seen.
        uid: String,
    },
    /// An instance is asked whether a restore or an upgrade can be done.
    Check(Check),
    /// The primary ends its WAL segment, so that the archive gets all that it has written.
    ArchiveNow,
    /// A Backup of the restored, upgraded or promoted data is made.
    BackUp { name: String },
}
