//! Finds the unlogged relations by their files: each has an init fork, also on a replica. That needs neither a session nor a lock.
//!
//! A database's folder is read only when it has changed, so a look at an idle instance costs one `stat` for each database, and up to two
//! for each unlogged relation.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::SystemTime,
};

/// The unlogged relations of one database, by the path that `pg_relation_filepath` gives. The value says that it is a table with pages.
pub(super) type Forks = BTreeMap<String, bool>;

/// What the last look has found in the databases' folders, by their paths in the data directory.
#[derive(Debug, Default)]
pub(super) struct Folders(BTreeMap<PathBuf, Folder>);

#[derive(Debug)]
struct Folder {
    modified: SystemTime,
    /// It was read twice with that time. A file that is created right after the first read may leave the time as it is.
    is_settled: bool,
    /// The names of the main forks that have an init fork.
    relations: Vec<String>,
}

impl Folders {
    /// The databases that have unlogged relations, by their OIDs.
    pub(super) fn observe(&mut self, pgdata: &Path) -> io::Result<BTreeMap<u32, Forks>> {
        let (mut before, mut found) = (std::mem::take(&mut self.0), BTreeMap::<u32, Forks>::new());
        for (database, path) in list_databases(pgdata)? {
            let Some(folder) = read_folder(&pgdata.join(&path), before.remove(&path))? else { continue };
            for relation in folder.relations.iter().map(|name| path.join(name).display().to_string()) {
                let size = |fork: &str| -> io::Result<u64> {
                    let metadata = unless_gone(fs::metadata(pgdata.join(format!("{relation}{fork}"))))?;
                    Ok(metadata.map_or(0, |metadata| metadata.len()))
                };
                // An index or a sequence has pages even when it is empty, and so has its init fork.
                let has_pages = size("")? > 0 && size("_init")? == 0;
                found.entry(database).or_default().insert(relation, has_pages);
            }
            self.0.insert(path, folder);
        }
        Ok(found)
    }
}

/// Each database has a folder in `base`, and one in each tablespace that it uses.
fn list_databases(pgdata: &Path) -> io::Result<Vec<(u32, PathBuf)>> {
    let list = |parent: &Path| list_names(&pgdata.join(parent), |name| Some(parent.join(name)));
    let mut folders = list(Path::new("base"))?;
    for tablespace in list(Path::new("pg_tblspc"))? {
        for version in list(&tablespace)?.into_iter().filter(|path| pgdata.join(path).is_dir()) {
            folders.extend(list(&version)?);
        }
    }
    Ok(folders.into_iter().filter_map(|path| Some((path.file_name()?.to_str()?.parse().ok()?, path))).collect())
}

/// None if the database was dropped meanwhile.
fn read_folder(path: &Path, known: Option<Folder>) -> io::Result<Option<Folder>> {
    let Some(metadata) = unless_gone(fs::metadata(path))? else { return Ok(None) };
    let modified = metadata.modified()?;
    Ok(Some(match known.filter(|known| known.modified == modified) {
        Some(known) if known.is_settled => known,
        known => {
            let relations = list_names(path, |name| name.strip_suffix("_init").map(str::to_owned))?;
            Folder { modified, is_settled: known.is_some(), relations }
        }
    }))
}

#[expect(clippy::disallowed_methods, reason = "a folder can have a million files, so they are not collected")]
fn list_names<T>(folder: &Path, choose: impl Fn(&str) -> Option<T>) -> io::Result<Vec<T>> {
    let mut chosen = Vec::new();
    for entry in unless_gone(fs::read_dir(folder))?.into_iter().flatten() {
        chosen.extend(entry?.file_name().to_str().and_then(&choose));
    }
    Ok(chosen)
}

fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(pgdata: &Path, files: &[(&str, &str)]) {
        for (name, content) in files {
            fs::create_dir_all(pgdata.join(name).parent().unwrap()).unwrap();
            fs::write(pgdata.join(name), content).unwrap();
        }
    }

    #[test]
    fn only_a_table_with_an_init_fork_and_pages_counts_as_used() {
        let (pgdata, other) = (tempfile::tempdir().unwrap(), "pg_tblspc/9/PG_17_1/6/14");
        write(pgdata.path(), &[("base/1/10", "logged"), ("base/pgsql_tmp/15_init", "")]);
        write(pgdata.path(), &[("base/5/11", ""), ("base/5/11_init", ""), ("base/5/12", "x"), ("base/5/12_init", "x")]);
        write(pgdata.path(), &[(other, "rows"), (&format!("{other}_init"), "")]);
        let forks = |all: &[(&str, bool)]| Forks::from_iter(all.iter().map(|(path, used)| ((*path).to_owned(), *used)));
        let expected = [(5, forks(&[("base/5/11", false), ("base/5/12", false)])), (6, forks(&[(other, true)]))];
        assert_eq!(Folders::default().observe(pgdata.path()).unwrap(), expected.into());
    }

    #[test]
    fn a_folder_is_read_twice_after_a_change_and_then_only_its_known_tables_are_looked_at() {
        let (pgdata, mut folders) = (tempfile::tempdir().unwrap(), Folders::default());
        let mut look_after = |files: &[(&str, &str)]| {
            write(pgdata.path(), files);
            fs::File::open(pgdata.path().join("base/5")).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
            Vec::from_iter(folders.observe(pgdata.path()).unwrap()[&5].values().copied())
        };
        assert_eq!(look_after(&[("base/5/11_init", "")]), [false]);
        assert_eq!(look_after(&[("base/5/12_init", "")]), [false, false]);
        assert_eq!(look_after(&[("base/5/12", "rows"), ("base/5/13_init", "")]), [false, true]);
    }
}
