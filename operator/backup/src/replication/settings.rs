//! Finds out which session settings the server behind a unix socket knows.

use std::{fs, path::Path};

use pgherd_core::postgres::session_settings::Login;

/// The superuser's login over the unix socket of `port` in `folder`.
#[must_use]
pub fn observe_superuser(folder: &Path, port: u16) -> Login {
    Login::Superuser { major: observe_major(folder, port) }
}

/// The major version of the server behind a unix socket: the second line of the lock file beside it is the data directory.
fn observe_major(folder: &Path, port: u16) -> Option<u32> {
    let lock = fs::read_to_string(folder.join(format!(".s.PGSQL.{port}.lock"))).ok()?;
    let version = fs::read_to_string(Path::new(lock.lines().nth(1)?).join("PG_VERSION")).ok()?;
    version.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_only_newer_servers_know_is_asked_for_only_there() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        fs::create_dir(&data).unwrap();
        let lock = format!("123\n{}\n1700000000\n5433\n/run\n", data.display());
        fs::write(folder.path().join(".s.PGSQL.5433.lock"), lock).unwrap();
        let asks = |version: &str, port| {
            fs::write(data.join("PG_VERSION"), version).unwrap();
            observe_superuser(folder.path(), port).settings().contains(&("event_triggers", "off"))
        };
        assert!(asks("17\n", 5433) && asks("18\n", 5433));
        assert!(!asks("16\n", 5433) && !asks("15\n", 5433));
        assert!(!asks("17\n", 5432), "nothing is known of that server");
    }
}
