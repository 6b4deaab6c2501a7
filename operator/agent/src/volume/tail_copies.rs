//! The places of the copies of divergent WAL on the data volume. A new copy never takes the place of an earlier one.

use std::path::PathBuf;

use super::{
    VolumeError,
    folders::{Kind, exists, name_of, rename},
    removal::{Proof, remove},
};
use crate::base::layout::Layout;

/// Deletes an interrupted copy, and returns the place at which the next one is made.
pub fn clear_unfinished(layout: &Layout) -> Result<PathBuf, VolumeError> {
    let folder = Kind::UnfinishedWalCopy.within(&layout.volume);
    remove(&folder, Proof::Unused).map(|()| folder)
}

/// Gives the complete copy a free name, and returns that name.
pub fn finish(layout: &Layout) -> Result<String, VolumeError> {
    let (unfinished, first) =
        (Kind::UnfinishedWalCopy.within(&layout.volume), Kind::DivergentWal.within(&layout.volume));
    let folder = if exists(&first)? { Kind::LaterDivergentWal.name_beside(&first, "") } else { first };
    rename(&unfinished, &folder).map(|()| name_of(&folder))
}
