//! Files of a restored data directory that hold old values, and that PostgreSQL never deletes. A transaction that was creating or
//! rewriting a table at the recovery's target leaves such a file, and every backup would copy it.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use crate::{
    base::file_work::remove_stale, features::upgrade::replica_files::ARCHIVE, state::error::StepError,
    volume::folders::read_entries,
};

/// The catalogs of an upgraded source, and the texts of the source's queries.
const OTHER_FILES: [&str; 2] = [ARCHIVE, "pg_stat/pg_stat_statements.stat"];

/// The files of relations that existed before the rewrite. A file that is created later is never removed.
pub(super) struct RelationFiles {
    pgdata: PathBuf,
    /// Paths such as `base/5/16384_fsm`.
    all: Vec<String>,
    unused: Vec<String>,
}

impl RelationFiles {
    pub(super) fn observe(pgdata: &Path) -> Result<Self, StepError> {
        let mut all = Vec::new();
        for database in list_numbered(&pgdata.join("base"))? {
            let folder = format!("base/{database}");
            all.extend(list_numbered(&pgdata.join(&folder))?.iter().map(|file| format!("{folder}/{file}")));
        }
        Ok(Self { pgdata: pgdata.to_owned(), all, unused: Vec::new() })
    }

    /// Gives up the files in a database's `folder` that belong to none of the relations `in_use`.
    pub(super) fn keep_only(&mut self, folder: &str, in_use: &BTreeSet<String>) {
        let is_unused = |path: &&String| {
            let relation = path.split(['_', '.']).next().unwrap_or(path);
            Path::new(path).starts_with(folder) && !in_use.contains(relation)
        };
        self.unused.extend(self.all.iter().filter(is_unused).cloned());
    }

    /// The server must be stopped.
    pub(super) fn remove_unused(&self) -> Result<(), StepError> {
        for file in self.unused.iter().map(String::as_str).chain(OTHER_FILES) {
            let path = self.pgdata.join(file);
            remove_stale(&path).map_err(|source| StepError::Files { action: "remove", path, source })?;
        }
        Ok(())
    }
}

/// The names in a folder that begin with a digit.
fn list_numbered(folder: &Path) -> Result<Vec<String>, StepError> {
    let entries = read_entries(folder);
    let entries = entries.map_err(|source| StepError::Files { action: "read", path: folder.to_owned(), source })?;
    let names = entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok());
    Ok(names.filter(|name| name.starts_with(|letter: char| letter.is_ascii_digit())).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_files_without_a_relation_are_removed_and_only_in_the_named_database() {
        let root = tempfile::tempdir().unwrap();
        let kept =
            ["base/5/10", "base/5/10.1", "base/5/10_vm", "base/5/PG_VERSION", "base/5/pg_filenode.map", "base/51/7"];
        let unused = ["base/5/1", "base/5/100.1", "base/5/100_fsm"];
        for file in kept.iter().chain(&unused).map(|file| root.path().join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        let mut files = RelationFiles::observe(root.path()).unwrap();
        files.keep_only("base/5", &["base/5/10".to_owned()].into());
        files.remove_unused().unwrap();
        assert_eq!(kept.map(|file| root.path().join(file).exists()), [true; 6]);
        assert_eq!(unused.map(|file| root.path().join(file).exists()), [false; 3]);
    }
}
