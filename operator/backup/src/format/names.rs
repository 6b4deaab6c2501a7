//! Names of a backup's objects, and the paths of its files.

use pgherd_core::backup::record::AGE_SUFFIX;

/// The record of a backup. A backup exists when this object does.
pub(crate) const RECORD_NAME: &str = "backup.json";
/// The marker of a backup that is being made or deleted.
pub(crate) const MARKER_NAME: &str = "inprogress.json";
/// Says that retention deletes the WAL behind this backup, as its user asked.
pub(crate) const OWN_WAL_NAME: &str = "own-wal-only.json";
/// The index.
pub(crate) const INDEX_NAME: &str = "index.json.zst";
/// PostgreSQL's manifest; its file in a data directory has the same name.
pub(crate) const MANIFEST_NAME: &str = "backup_manifest";

/// Name of an object as it is stored.
pub(crate) fn render_stored_name(name: &str, sealed: bool) -> String {
    format!("{name}{}", if sealed { AGE_SUFFIX } else { "" })
}

/// Name of an archive's object, counted from 0.
pub(crate) fn render_object_name(archive: &str, number: usize, sealed: bool) -> String {
    render_stored_name(&format!("{archive}.tar.zst.{number:04}"), sealed)
}

/// Path of an archive's file below the data directory.
pub(crate) fn render_data_path(archive: &str, path: &str) -> String {
    if archive == "base" { path.to_owned() } else { format!("pg_tblspc/{archive}/{path}") }
}
