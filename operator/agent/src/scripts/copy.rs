//! The scripts with `run: EachCopy`. They run while the restored data is not yet the cluster's, and no client or replica can connect. If
//! the pod ends before they have run, the backup is restored again.

use std::{fs, io, path::Path, time::Duration};

use pgherd_core::{
    agent_api::{Phase, Script, ScriptPlan},
    text_file::decode,
};
use tokio::time::sleep;

use super::run::{ScriptError, run_script};
use crate::{agent::Agent, error::StepError};

/// The kubelet updates the files without notice, so they are read again this often.
const LOOK_AGAIN: Duration = Duration::from_secs(2);

/// Returns when all have run. A script that fails is tried again when the user has changed it, which needs no second restore.
pub(crate) async fn run_copy_scripts(agent: &Agent) -> Result<(), StepError> {
    let (mut done, mut failed): (Vec<String>, Option<Script>) = (Vec::new(), None);
    while let Some(plan) = agent.config().copy_scripts.iter().find(|plan| !done.contains(&plan.name)).cloned() {
        let name = plan.name.clone();
        let show_failure = |why: &str| {
            let message = format!("spec.scripts: the script {name} has not run, so this copy admits no clients: {why}");
            agent.board.set_phase(Phase::Failed, message);
        };
        match read_script(&agent.layout.copy_scripts, plan) {
            Ok(script) if failed.as_ref() == Some(&script) => {}
            Ok(script) => {
                agent.board.set_phase(Phase::Starting, format!("running the script {name}"));
                match run_script(&agent.layout, &script).await {
                    Ok(_) => {
                        done.push(name);
                        continue;
                    }
                    Err(ScriptError::Failed(why)) => {
                        show_failure(&format!("{why}. Correct the script, and it runs again"))
                    }
                    Err(ScriptError::Interrupted(why)) => {
                        return Err(StepError::Bootstrap { what: "a script of the copy was interrupted", why });
                    }
                }
                failed = Some(script);
            }
            Err(error) => show_failure(&format!("its text can't be read ({error}). Check its Secret or ConfigMap")),
        }
        sleep(LOOK_AGAIN).await;
    }
    Ok(())
}

fn read_script(scripts: &Path, plan: ScriptPlan) -> io::Result<Script> {
    let mut files = fs::read_dir(scripts.join(&plan.name))?.collect::<io::Result<Vec<_>>>()?;
    // The kubelet's own entries begin with two dots, which no key can.
    files.retain(|file| !file.file_name().as_encoded_bytes().starts_with(b".."));
    let bytes = fs::read(files.first().ok_or(io::ErrorKind::NotFound)?.path())?;
    Ok(Script { plan, text: decode(&bytes).map_err(io::Error::other)?.to_owned() })
}
