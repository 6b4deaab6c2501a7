//! The store and the three clusters.

/// A set of commits, one bit for each.
pub(crate) type Commits = u8;
/// The old cluster's commit that its last segment holds.
pub(crate) const IN_SEGMENT: Commits = 1;
/// The old cluster's commit that only its second backup holds.
pub(crate) const IN_BACKUP: Commits = 2;
/// The index of the old cluster. The newcomers have 0 and 1.
pub(crate) const OLD: usize = 2;

/// Takeovers are numbered from 1 on. The old cluster has the origin 0.
pub(crate) type Origin = u8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Timeline {
    pub(crate) origin: Origin,
    /// All that a recovery along it gets.
    pub(crate) commits: Commits,
}

/// What one look at the archive finds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ArchiveScan {
    pub(crate) followed: usize,
    pub(crate) highest: usize,
    pub(crate) commits: Commits,
}

/// The next step of a newcomer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum TakeoverStage {
    #[default]
    Preflight,
    AwaitSilence,
    ReplaceOwner,
    WriteRecord,
    LookAgain,
    UploadHistory,
    Serving,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Newcomer {
    pub(crate) stage: TakeoverStage,
    pub(crate) is_refused: bool,
    /// The owner's origin that it has read, and after its takeover its own.
    pub(crate) origin: Origin,
    pub(crate) look: ArchiveScan,
    pub(crate) commits: Commits,
}

impl Newcomer {
    pub(crate) fn timeline(&self) -> usize {
        self.look.highest + 1
    }
}

/// A write of the old cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Write {
    Segment,
    /// The history of a promotion. It may have been promoted more than once while it could not archive.
    History(usize),
    SecondBackup,
    DeleteFirstBackup,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// The timelines, by their numbers.
    pub(crate) timelines: [Option<Timeline>; 8],
    pub(crate) has_first_backup: bool,
    pub(crate) has_second_backup: bool,
    pub(crate) origin: Origin,
    /// The cluster that has this origin.
    pub(crate) owner: usize,
    /// The cluster that `current.json` names.
    pub(crate) named: usize,

    pub(crate) newcomers: [Newcomer; 2],
    /// The old cluster has checked the owner for this write, which can arrive at any later time.
    pub(crate) under_way: Option<Write>,
    pub(crate) writes_left: u8,
    pub(crate) has_paused: [bool; 3],
    pub(crate) has_crashed: bool,

    /// The commits that reached the archive while their cluster owned it.
    pub(crate) promised: Commits,
    pub(crate) displaced_living: bool,
}

impl State {
    pub(crate) fn new() -> Self {
        let mut state = Self { has_first_backup: true, owner: OLD, named: OLD, writes_left: 2, ..Self::default() };
        state.timelines[1] = Some(Timeline { origin: 0, commits: 0 });
        state
    }

    pub(crate) fn serving_owner(&self) -> Option<&Newcomer> {
        self.newcomers.get(self.owner).filter(|it| it.stage == TakeoverStage::Serving && it.origin == self.origin)
    }

    pub(crate) fn has_backup_for(&self, commits: Commits) -> bool {
        self.has_first_backup || (self.has_second_backup && commits & IN_BACKUP != 0)
    }
}
