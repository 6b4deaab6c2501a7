//! The data directory from before a restore in place. It lies beside PGDATA under a fixed name for as long as the restore is not complete,
//! and is put back if the restore goes on elsewhere or is given up. It is only ever renamed here, so each step may be cut off and repeated.

use std::path::PathBuf;

use super::{
    VolumeError,
    aside::rename_aside,
    folders::{Kind, exists, rename},
    lineage::read_lineage,
    marker::unmark,
    pgdata::clear,
};
use crate::{base::layout::Layout, volume::local_state::FILE_NAME};

/// Where it lies.
#[must_use]
pub fn locate(layout: &Layout) -> PathBuf {
    Kind::BeforeRestore.within(&layout.volume)
}

/// Whether such a data directory lies beside PGDATA.
pub fn is_set_aside(layout: &Layout) -> Result<bool, VolumeError> {
    exists(&locate(layout))
}

/// A restore keeps the marker until its data may serve.
pub fn is_complete(layout: &Layout) -> Result<bool, VolumeError> {
    Ok(!exists(&layout.building_marker())? && exists(&layout.pgdata.join(FILE_NAME))?)
}

/// Moves a complete data directory out of the way of a restore. No server may run.
///
/// # Errors
/// [`VolumeError::Files`]; the data directory is then where it was.
pub fn set_aside(layout: &Layout) -> Result<(), VolumeError> {
    if is_complete(layout)? { rename(&layout.pgdata, &locate(layout)) } else { Ok(()) }
}

/// The restore has succeeded, so the guard may let the former data go. The user has asked for the loss of its commits.
pub fn give_up(layout: &Layout) -> Result<(), VolumeError> {
    rename_aside(&locate(layout), Kind::Discarded, &read_lineage(&locate(layout)))
}

/// Makes the former data PGDATA again. No server may run.
pub fn put_back(layout: &Layout) -> Result<(), VolumeError> {
    // The incomplete copy goes first, because it may have filled the volume.
    clear(layout)?;
    // Under that marker the former data would count as an incomplete copy, so its removal must be on disk before the rename.
    unmark(layout)?;
    rename(&locate(layout), &layout.pgdata)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::volume::{
        aside::observe_aside,
        marker::{Purpose, mark},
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
            |layout| clear(layout).unwrap(),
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
            assert!(is_complete(&layout).unwrap() && observe_aside(&layout).unwrap().is_empty(), "after {done} steps");
        }
    }
}
