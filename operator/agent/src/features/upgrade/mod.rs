//! Bringing a data directory to another major version, by pg_upgrade. That needs the programs of both versions, and they are in two images. So the operator puts a
//! container of the next image beside the instance: pg_upgrade runs there ([`helper`]), and has the programs of this version run here ([`former`]).
//! Both containers see the volume and this folder at the same paths.

mod error;
pub mod finish;
pub mod helper;
pub mod old_programs;
pub mod pg_upgrade;
mod refusal;
mod rehearsal;
pub mod replica_files;
pub mod server;
mod size;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use pgherd_backup::memory::LimitedGroup;
use pgherd_core::agent_api::{UpgradeAnswer, UpgradeQuestion};

pub use self::error::UpgradeError;
use self::{helper::Errand, old_programs::FormerPrograms};
use crate::{
    base::{file_work, layout::Layout},
    state::agent::Agent,
};

/// Where both containers meet.
#[must_use]
pub fn meeting_place(layout: &Layout) -> PathBuf {
    layout.run.join("upgrade")
}

/// The answer, or that it is being looked at. The server serves meanwhile.
pub async fn answer(agent: &Arc<Agent>, question: UpgradeQuestion) -> UpgradeAnswer {
    let (folder, version) = (meeting_place(&agent.layout), question.version);
    let look = Box::pin(async move {
        // Unknown use counts as full use.
        let spare_memory = LimitedGroup::observe()
            .map(|group| group.observe_used(0).map_or(0, |used| group.limit.saturating_sub(used)));
        match run_errand(&folder, Errand::Check { version, spare_memory }).await {
            Ok(()) => UpgradeAnswer::Possible,
            Err(why) => UpgradeAnswer::Refused(why),
        }
    });
    match agent.upgrade_check.ask(question, look).await {
        // The container that said so has ended, and the next one has not started yet.
        Some(UpgradeAnswer::Possible) if !helper::is_listening(&meeting_place(&agent.layout)) => {
            UpgradeAnswer::Checking
        }
        answer => answer.unwrap_or(UpgradeAnswer::Checking),
    }
}

/// Has the container of the next image do it, and runs this image's programs for it meanwhile.
pub async fn run_errand(folder: &Path, errand: Errand) -> Result<(), String> {
    let place = folder.to_owned();
    let done = file_work::run(move || -> Result<(), String> {
        let programs = FormerPrograms::serve(&place).map_err(|error| error.to_string())?;
        let outcome = helper::ask(&place, &errand);
        programs.end();
        outcome
    });
    done.await.map_err(|error| error.to_string())?
}
