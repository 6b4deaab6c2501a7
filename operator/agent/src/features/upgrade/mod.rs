//! Bringing a data directory to another major version, by pg_upgrade. That needs the programs of both versions, and they are in two images. So the operator puts a
//! container of the next image beside the instance: pg_upgrade runs there ([`helper`]), and has the programs of this version run here ([`former`]).
//! Both containers see the volume and this folder at the same paths.

mod error;
pub mod finish;
pub mod helper;
mod install_user;
pub(crate) mod notes;
pub mod old_programs;
pub mod pg_upgrade;
mod refusal;
mod rehearsal;
pub mod replica_files;
pub mod server;
mod size;
mod spare;
mod unlogged;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use pgherd_core::agent_api::{UpgradeAnswer, UpgradeQuestion};

pub use self::error::UpgradeError;
use self::{
    helper::Errand,
    notes::Note,
    old_programs::FormerPrograms,
    spare::{keep_telling, observe_spare_memory},
    unlogged::describe_unlogged,
};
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
    let look = Box::pin(check(Arc::clone(agent), question.version));
    match agent.upgrade_check.ask(question, look).await {
        // The container that said so has ended, and the next one has not started yet.
        Some(UpgradeAnswer::Possible) if !helper::is_listening(&meeting_place(&agent.layout)) => {
            UpgradeAnswer::Checking
        }
        answer => answer.unwrap_or(UpgradeAnswer::Checking),
    }
}

async fn check(agent: Arc<Agent>, version: u32) -> UpgradeAnswer {
    let folder = meeting_place(&agent.layout);
    let errand = Errand::Check { version, spare_memory: observe_spare_memory() };
    let checked = tokio::select! {
        checked = run_errand(&folder, errand) => checked,
        never = keep_telling(&folder) => match never {},
    };
    if let Err(why) = checked {
        return UpgradeAnswer::Refused(why);
    }
    let losses = match agent.config().instances {
        0 | 1 => None,
        _ => describe_unlogged(&agent.layout).await.unwrap_or_else(|error| {
            Some(format!("with replicas, an upgrade empties the unlogged tables, which could not be listed: {error}"))
        }),
    };
    if let Err(error) = Note::Unlogged.write(&folder, losses.as_deref().unwrap_or_default()) {
        tracing::warn!(%error, "the result of the upgrade will not name the unlogged tables");
    }
    agent.board.update(|status| status.health.upgrade_losses = losses);
    UpgradeAnswer::Possible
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
