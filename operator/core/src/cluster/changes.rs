//! One planned change at a time: which one runs now, and which wait. A failover is not planned, and does not ask here.

use std::collections::BTreeMap;

/// A planned change. The status shows these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// The cluster goes to sleep, sleeps or wakes.
    Hibernation,
    /// A restore in place.
    Restore,
    /// A rollout in which instances get other volumes.
    VolumeChange,
    /// Instances restart for a change of the spec.
    Rollout,
    /// A major upgrade in place, or its rollback.
    Upgrade,
    /// Databases move between another server and this cluster.
    Migration,
    /// The cluster stops for good, so that its standby can take over.
    Retirement,
}

/// How far a change has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeStage {
    /// It was refused, or waits for a window or for the user. It holds up no other change.
    Held,
    /// It has work to do, and can be interrupted.
    Asked,
    /// An interruption would cost data or writes.
    Begun,
    /// One server of a migration follows the other. Instances may restart, but the data must not be replaced.
    Replicating,
}

/// The first of these that applies runs.
const ORDER: [(Change, ChangeStage); 12] = [
    // Without pods nothing else can go on.
    (Change::Hibernation, ChangeStage::Begun),
    (Change::Restore, ChangeStage::Begun),
    (Change::Upgrade, ChangeStage::Begun),
    (Change::Hibernation, ChangeStage::Asked),
    (Change::Migration, ChangeStage::Begun),
    // A restore is urgent, and may be what a rollout that hangs needs.
    (Change::Restore, ChangeStage::Asked),
    (Change::VolumeChange, ChangeStage::Asked),
    (Change::Rollout, ChangeStage::Asked),
    (Change::Upgrade, ChangeStage::Asked),
    (Change::Migration, ChangeStage::Asked),
    (Change::Migration, ChangeStage::Replicating),
    // No change can be completed after it.
    (Change::Retirement, ChangeStage::Asked),
];

/// Whose turn it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Turn {
    /// The change that runs now.
    pub running: Option<Change>,
    /// Changes that must take no step.
    pub waiting: Vec<Change>,
}

impl Turn {
    /// Why this change must take no step now, for the status; None if it may.
    #[must_use]
    pub fn why_waiting(&self, change: Change) -> Option<String> {
        let until = match self.running.filter(|_| self.waiting.contains(&change))? {
            Change::Hibernation => "the cluster is awake",
            Change::Restore => "the restore has ended: see status.restore",
            Change::VolumeChange => "all instances have their new volumes: see status.rollout",
            Change::Rollout => "all instances run with the rest of the spec: see status.rollout",
            Change::Upgrade => "the upgrade has ended: see status.upgrade",
            Change::Retirement => "spec.retired is removed",
            Change::Migration if replaces_data(change) || change == Change::Retirement => {
                "the migration has ended: remove spec.migration to end it"
            }
            Change::Migration => {
                "the migration has copied its data or performed the cutover; to restart at once, annotate pgherd.dev/restart=now"
            }
        };
        Some(format!("it waits until {until}"))
    }
}

/// Decides among the changes that are not complete.
#[must_use]
pub fn decide_turn(open: &BTreeMap<Change, ChangeStage>) -> Turn {
    let running = find_first(open);
    let waits = |change: &Change| match open[change] {
        ChangeStage::Asked | ChangeStage::Begun => running != Some(*change),
        // What holds it may end in this very reconcile: it goes on only if it would be the first.
        ChangeStage::Held => {
            let asked = open.clone().into_iter().chain([(*change, ChangeStage::Asked)]).collect();
            find_first(&asked) != Some(*change)
        }
        ChangeStage::Replicating => false,
    };
    Turn { running, waiting: open.keys().copied().filter(waits).collect() }
}

fn find_first(open: &BTreeMap<Change, ChangeStage>) -> Option<Change> {
    // One that is only asked for may have subscribed already: its status follows at the end of a step.
    let replicates = matches!(open.get(&Change::Migration), Some(ChangeStage::Asked | ChangeStage::Replicating));
    let may_run = |(change, stage): &(Change, ChangeStage)| {
        open.get(change) == Some(stage) && !(replicates && *stage == ChangeStage::Asked && replaces_data(*change))
    };
    ORDER.into_iter().find(may_run).map(|(change, _)| change)
}

/// Logical replication would lose its slots, or miss rows.
fn replaces_data(change: Change) -> bool {
    matches!(change, Change::Restore | Change::Upgrade)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{Change::*, ChangeStage::*, *};

    fn decide<const N: usize>(open: [(Change, ChangeStage); N]) -> (Option<Change>, Vec<Change>) {
        let turn = decide_turn(&open.into());
        (turn.running, turn.waiting)
    }

    #[test]
    fn a_change_that_has_stopped_the_primary_ends_before_any_other() {
        let all = [(Upgrade, Begun), (Hibernation, Asked), (Restore, Asked), (Rollout, Asked)];
        assert_eq!(decide(all), (Some(Upgrade), vec![Hibernation, Restore, Rollout]));
        assert_eq!(decide([(Hibernation, Asked), (VolumeChange, Asked)]), (Some(Hibernation), vec![VolumeChange]));
    }

    #[test]
    fn a_refused_change_holds_up_no_other() {
        assert_eq!(decide([(Restore, Held), (Rollout, Asked)]), (Some(Rollout), vec![]));
        assert_eq!(decide([(Upgrade, Held), (Rollout, Asked)]), (Some(Rollout), vec![Upgrade]));
        assert_eq!(decide([(Upgrade, Held)]), (None, vec![]));
    }

    #[test]
    fn a_migration_that_replicates_allows_restarts_and_no_other_data() {
        assert_eq!(decide([(Migration, Replicating), (Rollout, Asked)]), (Some(Rollout), vec![]));
        assert_eq!(decide([(Migration, Begun), (Rollout, Asked)]), (Some(Migration), vec![Rollout]));
        assert_eq!(decide([(Migration, Asked), (Upgrade, Asked)]), (Some(Migration), vec![Upgrade]));
        let replaced = [(Migration, Replicating), (Restore, Asked), (Upgrade, Held)];
        assert_eq!(decide(replaced), (Some(Migration), vec![Restore, Upgrade]));
    }

    proptest! {
        #[test]
        fn one_change_at_most_works_and_each_that_waits_is_told_why(
            drawn in prop::collection::vec((prop::sample::select(&ORDER[..]), prop::bool::weighted(0.2)), 0..8),
        ) {
            let stages = drawn.into_iter().map(|((change, stage), held)| (change, if held { Held } else { stage }));
            let open: BTreeMap<Change, ChangeStage> = stages.collect();
            let turn = decide_turn(&open);
            for (change, stage) in open {
                let waits = turn.waiting.contains(&change);
                prop_assert_eq!(waits, turn.why_waiting(change).is_some());
                if matches!(stage, Asked | Begun) {
                    prop_assert_ne!(waits, turn.running == Some(change));
                }
            }
        }
    }
}
