//! The files that PostgreSQL deletes when it starts. They must not count against that start.

use std::{
    fs,
    path::{Path, PathBuf},
};

use walkdir::WalkDir;

use super::{VolumeError, folders::surely_exists};

/// Deletes them from the data directory of a stopped server, and returns their bytes. Only a start that `recovers` empties the
/// unlogged tables.
pub(crate) fn remove_temporary_files(pgdata: &Path, recovers: bool) -> Result<u64, VolumeError> {
    let mut bytes = 0;
    for folder in ["base", "pg_replslot", "pg_notify", "pg_stat_tmp"].map(|name| pgdata.join(name)) {
        // A folder that can't be read only leaves its files in place.
        for file in WalkDir::new(folder).into_iter().flatten().filter(|entry| entry.file_type().is_file()) {
            let parts: Vec<_> =
                file.path().iter().skip(pgdata.iter().count()).filter_map(|part| part.to_str()).collect();
            if is_temporary(&parts)
                || recovers && find_init_fork(&parts).is_some_and(|it| surely_exists(&pgdata.join(it)))
            {
                bytes += file.metadata().map_or(0, |found| found.len());
                fs::remove_file(file.path()).map_err(VolumeError::file("delete", file.path()))?;
            }
        }
    }
    Ok(bytes)
}

/// `parts` are those of a path within the data directory.
fn is_temporary(parts: &[&str]) -> bool {
    match parts {
        ["base", "pgsql_tmp", name, ..] => name.starts_with("pgsql_tmp"),
        ["base", database, name] if is_number(database) => {
            let of_session = name.strip_prefix('t').and_then(|rest| rest.split_once('_'));
            of_session.is_some_and(|(session, file)| is_number(session) && find_relation(file).is_some())
        }
        ["pg_replslot", _, name] => name.starts_with("xid-"),
        ["pg_notify", name] => name.bytes().all(|byte| byte.is_ascii_hexdigit()),
        ["pg_stat_tmp", name] => *name == "pgss_query_texts.stat",
        _ => false,
    }
}

/// The file that exists if this one belongs to an unlogged table.
fn find_init_fork(parts: &[&str]) -> Option<PathBuf> {
    let ["base", database, name] = parts else { return None };
    is_number(database).then_some(format!("base/{database}/{}_init", find_relation(name)?).into())
}

/// The number in a name such as `16384`, `16384.2` or `16384_fsm`. None for an init fork.
fn find_relation(name: &str) -> Option<&str> {
    let (fork, segment) = name.split_once('.').unwrap_or((name, "0"));
    let relation = fork.strip_suffix("_fsm").or(fork.strip_suffix("_vm")).unwrap_or(fork);
    (is_number(relation) && is_number(segment)).then_some(relation)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_that_a_start_deletes_are_deleted() {
        let temporary = [
            "base/pgsql_tmp/pgsql_tmp7.0.fileset/i1of2",
            "base/5/t3_16390_fsm.1",
            "pg_replslot/feed/xid-7-lsn-0-1.spill",
        ];
        let unlogged = ["base/5/16384", "base/5/16384.1", "base/5/16384_vm"];
        let data = [
            "base/5/16384_init",
            "base/5/163840",
            "base/6/16384",
            "base/5/16384.bak",
            "base/5/t3_notes",
            "pg_replslot/feed/state",
        ];
        let pgdata = tempfile::tempdir().unwrap();
        let all = [&data[..], &unlogged, &temporary].concat();
        for path in all.iter().map(|name| pgdata.path().join(name)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "x").unwrap();
        }
        for (recovers, kept) in [(false, data.len() + unlogged.len()), (true, data.len())] {
            assert_eq!(remove_temporary_files(pgdata.path(), recovers).unwrap(), 3);
            assert!(all[..kept].iter().all(|name| surely_exists(&pgdata.path().join(name))));
        }
    }
}
