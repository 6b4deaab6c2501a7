//! What a data directory was made with, kept in it before its first postgresql.conf is replaced: by initdb, or on the server that an
//! import comes from. The file goes with every copy and backup. A data directory from before there was one goes on without.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use pgherd_core::postgres::{
    conf_file::merge_conf,
    inherited::{OWN_HEADER, inherit},
};

use crate::volume::local_state::write_durably;

/// In PGDATA: names and values.
pub const FILE_NAME: &str = "pgherd.inherited.json";

/// What has to hold unless the user says otherwise.
///
/// # Errors
/// The file that could not be written, and why.
pub(crate) fn keep_inherited(pgdata: &Path) -> Result<BTreeMap<String, String>, (PathBuf, io::Error)> {
    let path = pgdata.join(FILE_NAME);
    if let Ok(text) = fs::read(&path) {
        return Ok(serde_json::from_slice(&text).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), error = %error, "failed to read the settings that this data was made with");
            BTreeMap::new()
        }));
    }
    let [conf, auto] = ["postgresql.conf", "postgresql.auto.conf"].map(|name| read_text(&pgdata.join(name)));
    if conf.is_empty() || conf.starts_with(OWN_HEADER) {
        return Ok(BTreeMap::new());
    }
    let inherited = inherit(&merge_conf(&[&conf, &auto]));
    let text = serde_json::to_vec(&inherited).unwrap_or_default();
    write_durably(&path, &text).map_err(|error| (path, error))?;
    Ok(inherited)
}

/// Gives an upgraded data directory the settings of the one that it was made from, and no others.
pub(crate) fn copy_inherited(from: &Path, to: &Path) -> io::Result<()> {
    let text = match fs::read(from.join(FILE_NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => b"{}".to_vec(),
        read => read?,
    };
    write_durably(&to.join(FILE_NAME), &text)
}

/// Whatever its encoding; empty where there is none.
pub(crate) fn read_text(path: &Path) -> String {
    fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_configuration_that_is_not_pgherds_leaves_something() {
        let folder = tempfile::tempdir().unwrap();
        let keep = || keep_inherited(folder.path()).unwrap().into_iter().collect::<Vec<_>>();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        assert_eq!(keep(), []);
        // A cluster of a version that lost it.
        write("postgresql.conf", &format!("{OWN_HEADER}\n\ndefault_text_search_config = 'german'\n"));
        assert_eq!(keep(), []);
        assert!(!folder.path().join(FILE_NAME).exists());
        write("postgresql.conf", "default_text_search_config = 'pg_catalog.english'\nwork_mem = 9MB\n");
        write("postgresql.auto.conf", "TimeZone = 'Europe/Berlin'\n");
        let expected = [("default_text_search_config", "pg_catalog.english"), ("timezone", "Europe/Berlin")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(keep(), expected);
        write("postgresql.conf", OWN_HEADER);
        assert_eq!(keep(), expected, "it stays when the file is replaced");
    }
}
