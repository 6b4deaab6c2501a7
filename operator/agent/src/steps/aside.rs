//! The names of data directories that were moved aside, and which database each of them holds. Nothing is deleted here.

use std::{
    fs,
    path::{Path, PathBuf},
};

use pgherd_core::cluster::{register::Register, removal::Lineage};

use crate::{error::StepError, layout::Layout, local_state::LocalState, postgres::wal_scan::observe_newest_wal};

/// How the name of a data directory begins that the guard may let go.
pub(super) const ASIDE: &str = "pgdata.aside-";
/// How the name of a data directory begins that may hold commits which exist nowhere else. pgherd never deletes it.
pub(crate) const FORMER: &str = "pgdata.former-";
/// Stands before the system identifier in a name. A directory that is half rewound or half deleted may have no other record of it.
const OF: &str = "-of-";

/// A new place for a data directory of this database.
pub(super) fn name_aside(layout: &Layout, prefix: &str, lineage: &Lineage) -> PathBuf {
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.6fZ");
    let database = lineage.system_id.as_ref().map(|id| format!("{OF}{id}")).unwrap_or_default();
    layout.volume.join(format!("{prefix}{time}{database}"))
}

/// Whether any data directory lies beside PGDATA.
pub(super) fn has_data_aside(layout: &Layout) -> Result<bool, StepError> {
    Ok(!list_names(layout)?.is_empty())
}

/// The data directories that the guard may let go, oldest first.
///
/// # Errors
/// [`StepError::Files`] if the volume can't be read.
pub fn observe_aside(layout: &Layout) -> Result<Vec<PathBuf>, StepError> {
    let names = list_names(layout)?.into_iter().filter(|name| name.starts_with(ASIDE));
    Ok(names.map(|name| layout.volume.join(name)).collect())
}

/// The name of a data directory beside PGDATA that pgherd must not delete, not even together with the volume.
pub(crate) fn find_kept_folder(layout: &Layout, register: Option<&Register>) -> Result<Option<String>, StepError> {
    // The folder of another database is renamed to `pgdata.former-TIME` only when the new copy streams.
    let is_of_other_database =
        |name: &String| register.is_some_and(|register| !read_lineage(&layout.volume.join(name)).belongs_to(register));
    Ok(list_names(layout)?.into_iter().find(|name| name.starts_with(FORMER) || is_of_other_database(name)))
}

fn list_names(layout: &Layout) -> Result<Vec<String>, StepError> {
    let failed = |source| StepError::Files { action: "read", path: layout.volume.clone(), source };
    let mut names = Vec::new();
    for entry in fs::read_dir(&layout.volume).map_err(failed)? {
        names.push(entry.map_err(failed)?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.starts_with(ASIDE) || name.starts_with(FORMER));
    names.sort();
    Ok(names)
}

/// Whose data a directory holds, by its name, its `pg_control` or its WAL. What can't be read stays unknown, which keeps the data.
pub(super) fn read_lineage(directory: &Path) -> Lineage {
    let named = directory.file_name().and_then(|name| Some(name.to_str()?.split_once(OF)?.1.to_owned()));
    let system_id =
        named.or_else(|| read_system_id(directory)).or_else(|| Some(observe_newest_wal(directory)?.system_id));
    Lineage {
        system_id,
        upgraded_from: LocalState::read(directory).ok().flatten().and_then(|local| local.upgraded_from),
    }
}

/// Reads it from where every version has it, because pg_controldata reads only the data of its own version.
pub(super) fn read_system_id(directory: &Path) -> Option<String> {
    let control = fs::read(directory.join("global/pg_control")).ok()?;
    Some(u64::from_le_bytes(*control.first_chunk()?).to_string())
}
