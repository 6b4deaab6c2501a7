//! The data directory from before a restore in place. It lies beside PGDATA under a fixed name for as long as the restore is not complete,
//! and is put back if the restore goes on elsewhere or is given up. It is only ever renamed here, so each step may be cut off and repeated.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use pgherd_core::cluster::register::Register;

use super::{
    aside::{ASIDE, name_aside, read_lineage},
    data_dir,
    stop::stop_now,
};
use crate::{
    agent::Agent,
    error::StepError,
    file_work::remove_stale,
    layout::Layout,
    local_state::{FILE_NAME, sync_folder},
    postgres::wal_volume::remove_unused,
};

/// The name begins like that of every data directory that was moved aside.
pub(super) fn locate(layout: &Layout) -> PathBuf {
    layout.volume.join("pgdata.aside-before-restore")
}

/// A restore keeps the marker until its data may serve.
fn is_complete(layout: &Layout) -> bool {
    !layout.building_marker().exists() && layout.pgdata.join(FILE_NAME).exists()
}

pub(super) fn rename(layout: &Layout, from: &Path, to: &Path) -> Result<(), StepError> {
    tracing::warn!(from = %from.display(), to = %to.display(), "renaming a data directory");
    let renamed = fs::rename(from, to).and_then(|()| sync_folder(&layout.volume));
    renamed.map_err(|source| StepError::Files { action: "rename", path: from.to_owned(), source })
}

/// Moves a complete data directory out of the way of a restore. No server may run.
///
/// # Errors
/// [`StepError::Files`]; the data directory is then where it was.
pub fn set_aside(layout: &Layout) -> Result<(), StepError> {
    if is_complete(layout) { rename(layout, &layout.pgdata, &locate(layout)) } else { Ok(()) }
}

/// Deals with data that was set aside, unless this pod still restores. True if it was put back: what was seen of PGDATA is outdated then.
///
/// # Errors
/// [`StepError::Files`]; the next call goes on where this one stopped.
pub async fn settle(agent: &Agent, register: &Register) -> Result<bool, StepError> {
    let layout = &agent.layout;
    if !locate(layout).exists() {
        return Ok(false);
    }
    if is_complete(layout) {
        // The restore has succeeded, and the former data is from now on like any other that was moved aside.
        let aside = name_aside(layout, ASIDE, &read_lineage(&locate(layout)));
        return rename(layout, &locate(layout), &aside).map(|()| false);
    }
    let is_holder = register.holder.as_ref().is_some_and(|holder| holder.pod == agent.identity.pod);
    if is_holder && register.restore_of_term().is_some() {
        return Ok(false);
    }
    stop_now(agent, "the data from before the restore is put back").await;
    agent.server.postgres.acknowledge_death().await;
    agent.board.update(|status| status.progress = None);
    put_back(layout).map(|()| true)
}

fn put_back(layout: &Layout) -> Result<(), StepError> {
    let failed = |action, path: &Path| {
        let path = path.to_owned();
        move |source: io::Error| StepError::Files { action, path, source }
    };
    // The incomplete copy goes first, because it may have filled the volume.
    data_dir::clear(layout)?;
    let marker = layout.building_marker();
    // Under that marker the former data would count as an incomplete copy, so its removal must be on disk before the rename.
    remove_stale(&marker).and_then(|()| sync_folder(&layout.volume)).map_err(failed("remove", &marker))?;
    rename(layout, &locate(layout), &layout.pgdata)?;
    remove_unused(layout).map_err(failed("remove old WAL from", layout.place_of_wal()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::{
        aside::observe_aside,
        data_dir::{Purpose, mark},
    };

    fn fill(layout: &Layout, text: &str) {
        fs::create_dir(&layout.pgdata).unwrap();
        fs::write(layout.pgdata.join(FILE_NAME), text).unwrap();
    }

    #[test]
    fn the_former_data_comes_back_wherever_the_restore_or_the_rollback_was_cut_off() {
        let steps: [fn(&Layout); 5] = [
            |layout| mark(layout, Purpose::Bootstrap).unwrap(),
            |layout| fill(layout, "restored"),
            |layout| fs::remove_file(layout.pgdata.join(FILE_NAME)).unwrap(),
            |layout| data_dir::clear(layout).unwrap(),
            |layout| fs::remove_file(layout.building_marker()).unwrap(),
        ];
        for done in 0..=steps.len() {
            let root = tempfile::tempdir().unwrap();
            let layout = Layout { volume: root.path().to_owned(), pgdata: root.path().join("pgdata"), ..Layout::pod() };
            fill(&layout, "former");
            set_aside(&layout).unwrap();
            steps[..done].iter().for_each(|step| step(&layout));
            // This is what another attempt at the restore begins with.
            set_aside(&layout).unwrap();
            put_back(&layout).unwrap();
            assert_eq!(fs::read_to_string(layout.pgdata.join(FILE_NAME)).unwrap(), "former", "after {done} steps");
            assert!(is_complete(&layout) && observe_aside(&layout).unwrap().is_empty(), "after {done} steps");
        }
    }
}
