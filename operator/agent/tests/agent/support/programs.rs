//! PostgreSQL's programs with another pg_rewind among them.

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
};

use pgherd_agent::postgres::binaries::Binaries;
use pgherd_test_kit::again;

fn write(folder: &Path, pg_rewind: &str) {
    let real = Binaries::observe().unwrap();
    fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).unwrap();
    for name in ["initdb", "postgres", "pg_controldata"] {
        symlink(real.program(name), folder.join(name)).unwrap();
    }
    fs::write(folder.join("pg_rewind"), pg_rewind).unwrap();
    fs::set_permissions(folder.join("pg_rewind"), fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs the test again with this script as pg_rewind. True when that was done.
pub fn ran_with_rewind(pg_rewind: &str) -> bool {
    if again::is_second_run() {
        return false;
    }
    let programs = tempfile::tempdir_in("/tmp").unwrap();
    write(programs.path(), pg_rewind);
    again::run_with(&[("PATH", format!("{}:{}", programs.path().display(), std::env::var("PATH").unwrap()))]);
    true
}
