//! Whether the serving primary can spare what the dry run takes, while it runs.
//!
//! Both containers share the pod's memory, but each can read only its own use. So the agent keeps writing down what is left of its limit,
//! and the other container compares that with its own processes.

use std::{
    convert::Infallible,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use pgherd_backup::memory::LimitedGroup;
use tokio::time::sleep;

use crate::{
    postgres::{memory::observe_footprint, stray::list_working_in},
    volume::{inherited::read_text, observe_room},
};

/// pg_dump can grow by some hundred megabytes a second.
const WATCH_EVERY: Duration = Duration::from_millis(20);
const SPARE_MEMORY: &str = "spare-memory";

/// What the dry run has run short of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortage {
    Memory,
    Room,
}

impl Shortage {
    /// It continues the words "no dry run, because".
    pub(super) fn explain(self) -> &'static str {
        match self {
            Self::Memory => "it took too much of the instance's memory, and the upgrade itself needs at least as much",
            Self::Room => "it took too much of the volume's free room",
        }
    }
}

/// The bytes that are left of this container's memory limit. None if it has no limit. Unknown use counts as full use.
pub(super) fn observe_spare_memory() -> Option<u64> {
    LimitedGroup::observe().map(|group| group.observe_used(0).map_or(0, |used| group.limit.saturating_sub(used)))
}

/// Runs in the agent's container, and never ends. `folder` is where both containers meet.
pub(super) async fn keep_telling(folder: &Path) -> Infallible {
    loop {
        if let Some(spare) = observe_spare_memory()
            && let Err(error) =
                fs::create_dir_all(folder).and_then(|()| fs::write(folder.join(SPARE_MEMORY), format!("{spare}\n")))
        {
            tracing::warn!(%error, "failed to tell the dry run how much memory is left");
            return std::future::pending().await;
        }
        sleep(WATCH_EVERY).await;
    }
}

/// What was there when the dry run began.
pub(super) struct Spare {
    /// Where both containers meet.
    pub(super) folder: PathBuf,
    /// The dry run's data directory. All its processes work there.
    pub(super) next: PathBuf,
    /// None if the instance has no limit.
    pub(super) memory: Option<u64>,
    pub(super) room: u64,
}

impl Spare {
    /// Returns once the dry run has more than half of the spare memory, or less than half of the room is left.
    pub(super) async fn await_shortage(mut self) -> Shortage {
        loop {
            // The file is empty for a moment whenever it is written.
            let told = read_text(&self.folder.join(SPARE_MEMORY)).strip_suffix('\n').and_then(|text| text.parse().ok());
            self.memory = told.or(self.memory);
            if self.memory.is_some_and(|spare| 2 * observe_footprint(&list_working_in(&self.next)) > spare) {
                return Shortage::Memory;
            }
            if observe_room(&self.next).is_none_or(|room| 2 * room.free < self.room) {
                return Shortage::Room;
            }
            sleep(WATCH_EVERY).await;
        }
    }
}
