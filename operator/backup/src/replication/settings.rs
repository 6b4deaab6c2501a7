//! What pgherd sets for the sessions that it opens, so that no default of the server, a database or a role changes what it asks, or ends
//! it in the middle. What a connection asks for wins over all of those:
//! <https://www.postgresql.org/docs/current/config-setting.html>.
//!
//! A parameter that the server does not know refuses the connection: what only some versions have is asked for where the version is known.

use std::{fs, path::Path};

/// A parameter and its value.
pub type Setting = (&'static str, &'static str);

/// Known to every version from 15 on, and every role may set them.
pub const EVERY_SESSION: [Setting; 13] = [
    // ALTER ROLE ... SET role makes a session somebody else's.
    ("role", "none"),
    ("search_path", "pg_catalog"),
    // A standby refuses to read in serializable transactions, and no role can be made in one that only reads.
    ("default_transaction_isolation", "read committed"),
    ("default_transaction_read_only", "off"),
    ("default_transaction_deferrable", "off"),
    // Sessions that only wait hold a slot or a backup; those that ask give up by themselves.
    ("statement_timeout", "0"),
    ("lock_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
    ("idle_session_timeout", "0"),
    // A library that the image lacks would refuse the session.
    ("local_preload_libraries", ""),
    // How values are written here, and read.
    ("standard_conforming_strings", "on"),
    ("bytea_output", "hex"),
    ("client_encoding", "UTF8"),
];

/// A backup stops reading WAL while the store is slow, and the server must not take that for a lost standby.
pub(super) const NO_SENDER_TIMEOUT: Setting = ("wal_sender_timeout", "0");

/// Only a superuser may set it.
const SUPERUSERS: [Setting; 1] = [("session_preload_libraries", "")];

/// From PostgreSQL 17 on, for a superuser, or as a setting of a role that a superuser makes: triggers fire at each login, on standbys
/// too, where one that writes refuses it; and a transaction's time ends a statement that waits for a checkpoint.
const SINCE_17: [Setting; 2] = [("event_triggers", "off"), ("transaction_timeout", "0")];

/// What a role needs to have set for its own sessions on a server of this major version, where it may not set it itself.
#[must_use]
pub fn settings_of_role(major: u32) -> &'static [Setting] {
    if major >= 17 { &SINCE_17 } else { &[] }
}

/// What the superuser's session over the unix socket of `port` in `folder` sets.
#[must_use]
pub fn settings_of_superuser(folder: &Path, port: u16) -> Vec<Setting> {
    let major = observe_major(folder, port).unwrap_or_default();
    [EVERY_SESSION.as_slice(), &SUPERUSERS, settings_of_role(major)].concat()
}

/// The major version of the server behind a unix socket: the second line of the lock file beside it is the data directory.
fn observe_major(folder: &Path, port: u16) -> Option<u32> {
    let lock = fs::read_to_string(folder.join(format!(".s.PGSQL.{port}.lock"))).ok()?;
    let version = fs::read_to_string(Path::new(lock.lines().nth(1)?).join("PG_VERSION")).ok()?;
    version.trim().parse().ok()
}

/// The settings as the `options` of a connection; spaces and backslashes are escaped.
#[must_use]
pub fn render_options(settings: &[(&str, &str)]) -> String {
    let escape = |value: &str| -> String {
        let mark = |letter: char| (letter == '\\' || letter.is_whitespace()).then_some('\\');
        value.chars().flat_map(|letter| mark(letter).into_iter().chain([letter])).collect()
    };
    let options: Vec<String> = settings.iter().map(|(name, value)| format!("-c{name}={}", escape(value))).collect();
    options.join(" ")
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
            settings_of_superuser(folder.path(), port).contains(&("event_triggers", "off"))
        };
        assert!(asks("17\n", 5433) && asks("18\n", 5433));
        assert!(!asks("16\n", 5433) && !asks("15\n", 5433));
        assert!(!asks("17\n", 5432), "nothing is known of that server");
    }

    #[test]
    fn a_value_with_a_space_stays_one_option() {
        let options = render_options(&[("default_transaction_isolation", "read committed"), ("role", "none")]);
        assert_eq!(options, "-cdefault_transaction_isolation=read\\ committed -crole=none");
    }
}
