//! What a seed stands for. No I/O.

use std::{fmt, time::Duration};

use pgherd_e2e::random::Random;

use self::Sign::{Appears, Disappears};

/// What makes or replaces a data directory, or deletes files from one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// A single instance goes from PostgreSQL 15 to 17.
    Upgrade,
    /// A replica follows such an upgrade.
    UpgradeOfReplica,
    /// A new cluster with a volume for WAL.
    Initdb,
    ReplicaFromPrimary,
    ReplicaFromBackup,
    /// A former primary follows its successor.
    Rewind,
    RestoreInPlace,
    /// A new cluster is made from a full and an incremental backup.
    IncrementalCopy,
    MaskedCopy,
    StandbyCopy,
    StandbyPromotion,
    /// An instance has stopped on a full volume.
    FullVolume,
}

const OPERATIONS: [Operation; 12] = [
    Operation::Upgrade,
    Operation::UpgradeOfReplica,
    Operation::Initdb,
    Operation::ReplicaFromPrimary,
    Operation::ReplicaFromBackup,
    Operation::Rewind,
    Operation::RestoreInPlace,
    Operation::IncrementalCopy,
    Operation::MaskedCopy,
    Operation::StandbyCopy,
    Operation::StandbyPromotion,
    Operation::FullVolume,
];

/// A change on the volume that shows how far an operation has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    Appears(&'static str),
    Disappears(&'static str),
}

const MARKER: &str = "pgdata.building";
const CONTROL: &str = "pgdata/global/pg_control";
const SERVER: &str = "pgdata/postmaster.pid";

impl Operation {
    /// In their order. With the last one, pgherd begins to rely on the new files.
    fn signs(self) -> &'static [Sign] {
        match self {
            Self::Upgrade => &[
                Appears("pgdata.upgrade"),
                Disappears(CONTROL),
                Appears("pgdata.upgrade/pgherd.json"),
                Appears("pgdata.upgrade/postmaster.pid"),
            ],
            Self::UpgradeOfReplica => &[Appears("pgdata.upgrade"), Disappears("pgdata.upgrade"), Appears(SERVER)],
            Self::ReplicaFromPrimary | Self::ReplicaFromBackup => {
                &[Appears(MARKER), Appears("pgdata/base"), Appears(CONTROL), Disappears(MARKER)]
            }
            Self::Initdb | Self::IncrementalCopy | Self::MaskedCopy => {
                &[Appears(MARKER), Appears(CONTROL), Appears(SERVER), Disappears(SERVER), Disappears(MARKER)]
            }
            Self::Rewind => &[Appears(MARKER), Disappears(MARKER)],
            Self::RestoreInPlace => {
                &[Appears("pgdata.aside-before-restore"), Appears(CONTROL), Appears(SERVER), Disappears(MARKER)]
            }
            Self::StandbyCopy => &[Appears(MARKER), Appears(CONTROL), Appears(SERVER)],
            Self::StandbyPromotion => &[Disappears("pgdata/standby.signal"), Disappears(MARKER)],
            Self::FullVolume => &[Disappears(SERVER)],
        }
    }

    /// The cluster that loses its power, and the number of the instance whose volume shows the signs.
    pub(super) fn target(self) -> (&'static str, u32) {
        match self {
            Self::Upgrade | Self::Initdb | Self::Rewind | Self::RestoreInPlace | Self::FullVolume => (SOURCE, 0),
            Self::UpgradeOfReplica | Self::ReplicaFromPrimary | Self::ReplicaFromBackup => (SOURCE, 1),
            Self::IncrementalCopy | Self::MaskedCopy | Self::StandbyCopy | Self::StandbyPromotion => (COPY, 0),
        }
    }
}

/// The names of the two clusters.
pub(super) const SOURCE: &str = "c";
pub(super) const COPY: &str = "copy";

/// The power is cut `delay` after the last of the `signs`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Draw {
    pub(super) operation: Operation,
    pub(super) signs: &'static [Sign],
    pub(super) delay: Duration,
}

impl Draw {
    /// The seeds take the operations in turn. The first turn cuts each at its last sign, where a missing sync does the most harm.
    pub(super) fn new(seed: u64) -> Self {
        let index = seed.saturating_sub(1) as usize;
        let operation = OPERATIONS[index % OPERATIONS.len()];
        let (signs, mut random) = (operation.signs(), Random(seed));
        if index < OPERATIONS.len() {
            return Self { operation, signs, delay: Duration::ZERO };
        }
        let signs = &signs[..=random.below(signs.len() as u64) as usize];
        Self { operation, signs, delay: Duration::from_millis(random.below(50) << random.below(6)) }
    }
}

impl fmt::Display for Draw {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?}, cut {} ms after {:?}", self.operation, self.delay.as_millis(), self.signs)
    }
}
