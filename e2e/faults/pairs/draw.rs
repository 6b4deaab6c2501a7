//! What a seed stands for. No I/O.

use std::fmt;

use pgherd_crds::Reason;
use pgherd_e2e::random::Random;

/// A change of the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// From PostgreSQL 15 to 17, in place.
    Upgrade,
    /// The writes come over from another cluster.
    Migration,
    /// In place, to a time before the first step.
    Restore,
    Hibernation,
    StorageClass,
    WalVolume,
    /// One that needs a restart.
    Parameter,
    /// An image without PostgreSQL.
    BadImage,
}

/// The first [`REAL`] of them need real programs.
const CHANGES: [Change; 8] = {
    use Change::*;
    [Upgrade, Migration, Restore, Hibernation, StorageClass, WalVolume, Parameter, BadImage]
};
const REAL: u64 = 3;

/// From this seed on, the fault meets a demotion as well.
const FIRST_DEMOTING_SEED: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    PrimaryDeleted,
    AllDeleted,
    PostgresKilled,
    ContainerKilled,
    /// The last instance's pod is deleted, and a quota refuses new pods.
    Quota,
    /// The primary's pod is deleted, and no node takes new pods.
    NoNode,
    NoStore,
    OperatorKilled,
}

const FAULTS: [Fault; 8] = {
    use Fault::*;
    [PrimaryDeleted, AllDeleted, PostgresKilled, ContainerKilled, Quota, NoNode, NoStore, OperatorKilled]
};

/// How a cluster loses its archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    OtherPrefix,
    Emptied,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Ask(Change),
    /// Gives the change some time to get under way, so that the next step hits its middle on any machine.
    Await(Change),
    TakeBack(Change),
    Inject(Fault),
    Heal,
    Lose(Loss),
    /// Adds a script, files, a secret variable and, where that is possible, an extension image.
    Add,
    /// Asks for a demotion while the store is down. With a store, the cluster could give its token, and that can't be undone.
    Demote,
    /// Takes the demotion back, and then lets the store answer again.
    StayInService,
}

#[derive(Clone, Debug)]
pub(super) struct Draw {
    pub(super) instances: u32,
    /// Each with the pause before it, in milliseconds.
    pub(super) steps: Vec<(u64, Step)>,
    /// One of the steps; but where a restore needs the archive, it comes once the cluster has settled.
    pub(super) loss: Option<Loss>,
    /// Which end of the window is restored in the end.
    pub(super) restores_latest: bool,
    /// A second client commits with `synchronous_commit = off` during the steps.
    pub(super) has_asynchronous_client: bool,
}

impl Draw {
    /// Runs are few, so the kinds go in turn: 3, 5, 7 and 8 share no factor, and any 24 seeds in a row bring each of the three main
    /// changes together with each other change, each fault and each loss. The rest is random.
    pub(super) fn new(seed: u64) -> Self {
        let main = CHANGES[(seed % REAL) as usize];
        let others: Vec<_> = CHANGES.into_iter().filter(|change| *change != main).rev().collect();
        let second = others[(seed % others.len() as u64) as usize];
        let fault = FAULTS[(seed % FAULTS.len() as u64) as usize];

        let mut random = Random(seed);
        let mut steps = vec![Step::Ask(main), Step::Await(main), Step::Inject(fault)];
        let asked = random.insert(&mut steps, 0, &[Step::Ask(second)]);
        let is_taken_back = match second {
            // The cluster is to serve in the end, and pgherd takes a bad image back only after ten minutes.
            Change::Hibernation | Change::BadImage => true,
            // The API server refuses that.
            Change::WalVolume => false,
            _ => random.below(3) == 0,
        };
        if is_taken_back {
            random.insert(&mut steps, asked + 1, &[Step::Await(second), Step::TakeBack(second)]);
        }
        if matches!(fault, Fault::Quota | Fault::NoNode | Fault::NoStore) {
            steps.push(Step::Heal);
        }
        let instances = 1 + random.below(3) as u32;
        let with_pause = |step| match step {
            Step::Await(_) => (0, step),
            Step::Heal => (5_000 + random.below(10_000), step),
            // Some phases last a moment, and pg_upgrade lasts seconds.
            _ => (random.below(1_000) << random.below(4), step),
        };
        let mut steps: Vec<_> = steps.into_iter().map(with_pause).collect();
        let loss = [Loss::OtherPrefix, Loss::Emptied].get((seed % 5) as usize).copied();
        if let Some(loss) = loss.filter(|_| ![main, second].contains(&Change::Restore)) {
            steps.insert(random.below(steps.len() as u64 + 1) as usize, (0, Step::Lose(loss)));
        }
        let restores_latest = random.below(3) > 0;
        if seed % 5 > 2 {
            steps.insert(random.below(steps.len() as u64 + 1) as usize, (0, Step::Add));
        }
        if seed >= FIRST_DEMOTING_SEED
            && let Some(at) = steps.iter().position(|(_, step)| *step == Step::Inject(fault))
        {
            steps.insert(at + 1, (random.below(8_000), Step::StayInService));
            steps.insert(at, (0, Step::Demote));
        }
        Self { instances, steps, loss, restores_latest, has_asynchronous_client: random.below(3) == 0 }
    }

    pub(super) fn has(&self, step: Step) -> bool {
        self.steps.iter().any(|(_, drawn)| *drawn == step)
    }

    pub(super) fn asks(&self, change: Change) -> bool {
        self.has(Step::Ask(change))
    }

    /// Whether the steps can leave this word in `status.attention` for good.
    pub(super) fn explains(&self, word: &str) -> bool {
        // Each of these can end a primary while no replica gets its last WAL.
        let abrupt = [Fault::AllDeleted, Fault::PostgresKilled, Fault::ContainerKilled];
        match Reason::parse(word) {
            Some(Reason::CommitsLost) => {
                self.instances > 1 && abrupt.iter().any(|fault| self.has(Step::Inject(*fault)))
            }
            // Upgraded data has no backup from before the target.
            Some(Reason::RestoreRefused) => self.asks(Change::Restore) && self.asks(Change::Upgrade),
            Some(Reason::BackupGone) => self.loss == Some(Loss::Emptied),
            _ => false,
        }
    }
}

impl fmt::Display for Draw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "instances {}, loss {:?}", self.instances, self.loss)?;
        if self.has_asynchronous_client {
            f.write_str(", asynchronous commits")?;
        }
        self.steps.iter().try_for_each(|(pause_ms, step)| write!(f, ", +{pause_ms} ms {step:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_24_seeds_in_a_row_pair_each_main_change_with_every_change_and_fault() {
        for first in 0..200 {
            let draws: Vec<_> = (first..first + 24).map(Draw::new).collect();
            for main in &CHANGES[..REAL as usize] {
                for loss in [Loss::OtherPrefix, Loss::Emptied] {
                    assert!(
                        draws.iter().any(|draw| draw.asks(*main) && draw.loss == Some(loss)),
                        "{main:?} lacks {loss:?}"
                    );
                }
                for step in CHANGES.map(Step::Ask).into_iter().chain(FAULTS.map(Step::Inject)) {
                    assert!(draws.iter().any(|draw| draw.asks(*main) && draw.has(step)), "{main:?} lacks {step:?}");
                }
            }
        }
    }

    #[test]
    fn only_the_later_seeds_demote_and_each_takes_that_back_right_after_its_fault() {
        for seed in 0..2 * FIRST_DEMOTING_SEED {
            let steps: Vec<_> = Draw::new(seed).steps.into_iter().map(|(_, step)| step).collect();
            let is_taken_back =
                steps.windows(3).any(|it| matches!(it, [Step::Demote, Step::Inject(_), Step::StayInService]));
            assert_eq!([steps.contains(&Step::Demote), is_taken_back], [seed >= FIRST_DEMOTING_SEED; 2], "{steps:?}");
        }
    }
}
