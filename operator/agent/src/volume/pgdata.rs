//! Makes room in PGDATA for another data directory. Nothing is deleted here that may be the only copy of somebody's data.

use super::{
    VolumeError,
    aside::rename_aside,
    folders::{Kind, is_empty, rename},
    marker::{Purpose, is_disposable, mark, observe_lineage, observe_purpose},
    removal::{Proof, remove, remove_scratch},
};
use crate::base::layout::Layout;

/// The data directory holds more than an interrupted copy.
pub fn may_be_unique(layout: &Layout) -> Result<bool, VolumeError> {
    Ok(!is_empty(&layout.pgdata)? && !is_disposable(layout))
}

/// Makes room for a new data directory. An interrupted copy, or first data directory, is deleted: it was never complete, nobody could
/// write into it, and kept it would take the room that the next try needs. Anything else is moved aside.
pub fn clear(layout: &Layout) -> Result<(), VolumeError> {
    remove_scratch(&layout.pgdata)?;
    if is_empty(&layout.pgdata)? {
        return Ok(());
    }
    if is_disposable(layout) {
        return remove(&layout.pgdata, Proof::Incomplete(layout));
    }
    // pg_rewind begins only with a proof about the commits, and then changes the WAL that would tell.
    let kind = if observe_purpose(layout) == Some(Purpose::Rewind) { Kind::Discarded } else { Kind::Aside };
    rename_aside(&layout.pgdata, kind, &observe_lineage(layout))
}

/// Puts a replica's upgraded data directory into PGDATA, as a copy that is not complete yet.
pub fn move_next_version_in(layout: &Layout) -> Result<(), VolumeError> {
    // The former one is moved aside, and takes little room there: its tables are links.
    clear(layout)?;
    mark(layout, Purpose::Copy)?;
    rename(&Kind::NextVersion.within(&layout.volume), &layout.pgdata)
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use crate::{
        base::layout::Peers,
        volume::{aside::observe_aside, lineage::read_lineage},
    };

    fn layout(root: &Path) -> Layout {
        Layout { volume: root.to_owned(), pgdata: root.join("pgdata"), peers: Peers::Dns, ..Layout::pod() }
    }

    #[test]
    fn a_directory_whose_rewind_has_emptied_pg_control_still_names_its_database() {
        let root = tempfile::tempdir().unwrap();
        let layout = layout(root.path());
        fs::create_dir_all(layout.pgdata.join("global")).unwrap();
        fs::write(layout.pgdata.join("global/pg_control"), 7_u64.to_le_bytes()).unwrap();
        mark(&layout, Purpose::Rewind).unwrap();
        fs::write(layout.pgdata.join("global/pg_control"), "").unwrap();
        clear(&layout).unwrap();
        assert_eq!(read_lineage(&observe_aside(&layout).unwrap()[0]).system_id.as_deref(), Some("7"));
    }

    #[test]
    fn an_interrupted_copy_or_bootstrap_is_deleted_and_anything_else_moved_aside() {
        let root = tempfile::tempdir().unwrap();
        let layout = layout(root.path());
        let cases = [
            (Some(Purpose::Copy), 0),
            (Some(Purpose::Bootstrap), 0),
            (Some(Purpose::Rewind), 1),
            (None, 2),
            (Some(Purpose::Bootstrap), 2),
        ];
        for (purpose, kept) in cases {
            fs::create_dir(&layout.pgdata).unwrap();
            fs::write(layout.pgdata.join("PG_VERSION"), "15").unwrap();
            let _ = fs::remove_file(layout.building_marker());
            if let Some(purpose) = purpose {
                mark(&layout, purpose).unwrap();
            }
            clear(&layout).unwrap();
            assert!(!layout.pgdata.exists());
            assert_eq!(observe_aside(&layout).unwrap().len(), kept, "{purpose:?}");
        }
    }
}
