//! Which database a data directory holds, also one that can't start. It changes nothing.

use std::{fs, path::Path};

use pgherd_core::cluster::removal::Lineage;

use crate::volume::{local_state::LocalState, wal_scan::observe_newest_wal};

/// Stands before the system identifier in a name. A directory that is half rewound or half deleted may have no other record of it.
pub(super) const OF: &str = "-of-";

/// Whose data a directory holds, by its name, its `pg_control` or its WAL. What can't be read stays unknown, which keeps the data.
#[must_use]
pub fn read_lineage(directory: &Path) -> Lineage {
    let named = directory.file_name().and_then(|name| Some(name.to_str()?.split_once(OF)?.1.to_owned()));
    let system_id =
        named.or_else(|| read_system_id(directory)).or_else(|| Some(observe_newest_wal(directory)?.system_id));
    Lineage {
        system_id,
        upgraded_from: LocalState::read(directory).ok().flatten().and_then(|local| local.upgraded_from),
    }
}

/// Reads it from where every version has it, because pg_controldata reads only the data of its own version.
#[must_use]
pub fn read_system_id(directory: &Path) -> Option<String> {
    let control = fs::read(directory.join("global/pg_control")).ok()?;
    Some(u64::from_le_bytes(*control.first_chunk()?).to_string())
}
