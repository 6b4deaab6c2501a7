//! The scripts with `run: EachCopy`. They run while the restored data is not yet the cluster's: no client or replica can connect, and
//! nothing is archived. If the pod ends before the old values are erased, the backup is restored again.

use std::{fs, io, path::Path, time::Duration};

use pgherd_core::{
    agent_api::{Phase, Script, ScriptPlan},
    text_file::decode,
};
use pgherd_protocol::scripts::hash_text;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{attempt::Interruptions, erase, error::ScriptError, run::run_script};
use crate::{
    base::{file_work::remove_stale, layout::Layout},
    state::{agent::Agent, error::StepError},
    volume::{folders::read_entries, inherited::read_text, local_state::write_durably},
};

/// The kubelet updates the files without notice, so they are read again this often.
const LOOK_AGAIN: Duration = Duration::from_secs(2);

/// Runs the scripts on the server that has just ended its recovery, erases what they have removed, and leaves the server stopped. Returns
/// sentences about what the copy's user should know.
pub(crate) async fn mask_copy(agent: &Agent) -> Result<Vec<String>, StepError> {
    let mut remarks = erase::drop_holders(&agent.layout).await?;
    let mut done = Vec::new();
    // The user may add a script while the old values are erased.
    loop {
        erase::restart(agent).await?;
        run_scripts(agent, &mut done).await?;
        let databases = done.iter().map(|ran: &Script| ran.plan.database.clone()).collect();
        let of_erasing = erase::erase_old_values(agent, &databases).await?;
        if find_next(agent, &done)?.is_none() {
            remarks.extend(of_erasing);
            return Ok(remarks);
        }
    }
}

/// The first script that has not run. If one was changed after it ran, its new text needs the source's data, and so a second restore.
fn find_next(agent: &Agent, done: &[Script]) -> Result<Option<ScriptPlan>, StepError> {
    for plan in &agent.config().copy_scripts {
        let Some(ran) = done.iter().find(|ran| ran.plan.name == plan.name) else { return Ok(Some(plan.clone())) };
        if read_script(&agent.layout.copy_scripts, plan.clone()).is_ok_and(|script| script != *ran) {
            let why = format!("the script {} has changed since it ran", plan.name);
            return Err(StepError::Bootstrap { what: "the copy has to be restored again", why });
        }
    }
    Ok(None)
}

/// Returns when all have run. A script that fails is tried again when the user has changed it, which needs no second restore.
async fn run_scripts(agent: &Agent, done: &mut Vec<Script>) -> Result<(), StepError> {
    let mut failed: Option<Script> = None;
    while let Some(plan) = find_next(agent, done)? {
        let name = plan.name.clone();
        let show_failure = |why: &str| {
            let message = format!("spec.scripts: the script {name} has not run, so this copy admits no clients: {why}");
            agent.board.set_phase(Phase::Failed, message);
        };
        match read_script(&agent.layout.copy_scripts, plan) {
            Ok(script) if failed.as_ref() == Some(&script) => {}
            Ok(script) => {
                agent.board.set_phase(Phase::Starting, format!("running the script {name}"));
                match run_counted(&agent.layout, &script).await? {
                    Ok(()) => {
                        done.push(script);
                        continue;
                    }
                    Err(why) => show_failure(&format!("{why}. Correct the script, and it runs again")),
                }
                failed = Some(script);
            }
            Err(error) => show_failure(&format!("its text can't be read ({error}). Check its Secret or ConfigMap")),
        }
        sleep(LOOK_AGAIN).await;
    }
    Ok(())
}

/// The inner error says why the script has failed. After an interruption the backup is restored again, so the count of interruptions is
/// kept beside the data directory.
async fn run_counted(layout: &Layout, script: &Script) -> Result<Result<(), String>, StepError> {
    let path = layout.volume.join(format!("pgherd.interrupted-{}.json", script.plan.name));
    let failed_to = |action, source| StepError::Files { action, path: path.clone(), source };
    match Interruptions::parse(&read_text(&path), &hash_text(&script.text)).count_another() {
        Ok(next) => write_durably(&path, next.render().as_bytes()).map_err(|source| failed_to("write", source))?,
        Err(refusal) => return Ok(Err(refusal.to_string())),
    }
    let result = match run_script(layout, script, &CancellationToken::new()).await {
        Ok(_) => Ok(()),
        Err(ScriptError::Failed(why)) => Err(why),
        Err(ScriptError::Interrupted(why)) => {
            return Err(StepError::Bootstrap { what: "a script of the copy was interrupted", why });
        }
    };
    remove_stale(&path).map_err(|source| failed_to("remove", source))?;
    Ok(result)
}

fn read_script(scripts: &Path, plan: ScriptPlan) -> io::Result<Script> {
    let mut files = read_entries(scripts.join(&plan.name))?;
    // The kubelet's own entries begin with two dots, which no key can.
    files.retain(|file| !file.file_name().as_encoded_bytes().starts_with(b".."));
    let bytes = fs::read(files.first().ok_or(io::ErrorKind::NotFound)?.path())?;
    Ok(Script { plan, text: decode(&bytes).map_err(io::Error::other)?.to_owned() })
}
