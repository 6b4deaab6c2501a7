//! Bringing a data directory to another major version, by pg_upgrade. That needs the programs of both versions, and they are in two images. So the operator puts a
//! container of the next image beside the instance: pg_upgrade runs there ([`helper`]), and has the programs of this version run here ([`former`]).
//! Both containers see the volume and this folder at the same paths.

mod dry_run;
mod error;
mod extensions;
pub mod finish;
pub mod helper;
mod install_user;
pub mod losses;
pub(crate) mod notes;
pub mod old_programs;
pub mod pg_upgrade;
mod refusal;
pub mod replica_files;
pub mod server;
mod size;
mod spare;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use pgherd_core::agent_api::{UpgradeAnswer, UpgradeQuestion};

pub use self::error::UpgradeError;
use self::{
    helper::Errand,
    losses::Losses,
    notes::Note,
    old_programs::FormerPrograms,
    spare::{keep_telling, observe_spare_memory},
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
    let look = Box::pin(check(Arc::clone(agent), question.clone()));
    match agent.upgrade_check.ask(question, look).await {
        // The container that said so has ended, and the next one has not started yet.
        Some(UpgradeAnswer::Possible) if !helper::is_listening(&meeting_place(&agent.layout)) => {
            UpgradeAnswer::Checking
        }
        answer => answer.unwrap_or(UpgradeAnswer::Checking),
    }
}

async fn check(agent: Arc<Agent>, question: UpgradeQuestion) -> UpgradeAnswer {
    let repair = agent.board.status().health.indexes.and_then(|report| report.repair);
    if repair.is_some_and(|repair| repair.invalid > 0) {
        let why = "pg_upgrade would drop the indexes that are invalid until they are rebuilt: see the condition CollationsCurrent";
        return UpgradeAnswer::Refused(why.to_owned());
    }
    let folder = meeting_place(&agent.layout);
    // The user may take days to decide, and each dry run loads the primary.
    if Note::Losses.read(&folder).is_some()
        && let answer @ UpgradeAnswer::Loses(_) = check_losses(&agent, &question).await
    {
        return answer;
    }
    let errand = Errand::Check { version: question.version, spare_memory: observe_spare_memory() };
    let checked = tokio::select! {
        checked = run_errand(&folder, errand) => checked,
        never = keep_telling(&folder) => match never {},
    };
    match checked {
        // The losses come last, so that the answer is fresh when the primary stops.
        Ok(()) => check_losses(&agent, &question).await,
        Err(why) => UpgradeAnswer::Refused(why),
    }
}

async fn check_losses(agent: &Agent, question: &UpgradeQuestion) -> UpgradeAnswer {
    let losses = match Losses::observe(agent).await {
        Ok(losses) => losses,
        Err(error) => {
            return UpgradeAnswer::Refused(format!("pgherd can't tell which data the upgrade would lose: {error}"));
        }
    };
    let description = losses.summarize().map(|losses| losses.description).unwrap_or_default();
    if let Err(error) = Note::Losses.write(&meeting_place(&agent.layout), &description) {
        tracing::warn!(%error, "the result of the upgrade will not name its losses");
    }
    losses.find_unaccepted(question.accepted_losses.as_deref()).map_or(UpgradeAnswer::Possible, UpgradeAnswer::Loses)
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
