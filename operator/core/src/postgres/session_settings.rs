//! What pgherd sets for the sessions that it opens, so that no default of the server, a database or a role changes what it asks, or ends
//! it in the middle. What a connection asks for wins over all of those:
//! <https://www.postgresql.org/docs/current/config-setting.html>.
//!
//! A parameter that the server does not know refuses the connection: what only some versions have is asked for where the version is known.

use super::quote::quote_literal;

/// A parameter and its value.
pub type Setting = (&'static str, &'static str);

/// Known to every version from 14 on, and every role may set them.
const EVERY_SESSION: [Setting; 13] = [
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
    ("quote_all_identifiers", "off"),
];

/// Only a superuser may set these. A sampled transaction would log even its [`HIDDEN`] statements.
const SUPERUSERS: [Setting; 2] = [("session_preload_libraries", ""), ("log_transaction_sample_rate", "0")];

/// From PostgreSQL 17 on, for a superuser, or as a setting of a role that a superuser makes: triggers fire at each login, on standbys
/// too, where one that writes refuses it; and a transaction's time ends a statement that waits for a checkpoint.
const SINCE_17: [Setting; 2] = [("event_triggers", "off"), ("transaction_timeout", "0")];

/// Keeps statements out of the server's log and statistics. Only a superuser may set these. A module that is not loaded does no harm.
pub const HIDDEN: [Setting; 10] = [
    ("log_statement", "none"),
    ("log_min_error_statement", "panic"),
    ("log_min_duration_statement", "-1"),
    ("log_min_duration_sample", "-1"),
    // The context of an error quotes the statements inside a function.
    ("log_error_verbosity", "terse"),
    ("track_activities", "off"),
    ("auto_explain.log_min_duration", "-1"),
    ("pg_stat_statements.track", "none"),
    ("pgaudit.log", "none"),
    ("pgaudit.role", ""),
];

/// With this setting, the users' ordinary triggers, rules and event triggers don't fire.
pub const NO_TRIGGERS: Setting = ("session_replication_role", "replica");

/// With these settings, two servers write and read each value in the same way.
pub const PORTABLE_VALUES: [Setting; 6] = [
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("extra_float_digits", "3"),
    ("lc_monetary", "C"),
    ("xmloption", "content"),
    ("array_nulls", "on"),
];

/// Who logs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// A role that may be no superuser.
    Ordinary,
    /// A superuser.
    Superuser {
        /// The server's major version, if it is known.
        major: Option<u32>,
    },
}

impl Login {
    /// The settings of every session that pgherd opens for itself, and of every PostgreSQL program that it runs. They lack the client's
    /// encoding, because each client chooses that itself.
    #[must_use]
    pub fn settings(self) -> Vec<Setting> {
        match self {
            Self::Ordinary => EVERY_SESSION.to_vec(),
            Self::Superuser { major } => {
                [EVERY_SESSION.as_slice(), &SUPERUSERS, settings_of_role(major.unwrap_or_default())].concat()
            }
        }
    }

    /// These settings as `PGOPTIONS`, or as the `options` of a connection. Those in `more` win.
    #[must_use]
    pub fn render_options(self, more: &[(&str, &str)]) -> String {
        render_options(&[self.settings().as_slice(), more].concat())
    }
}

/// What a role needs to have set for its own sessions on a server of this major version, where it may not set it itself.
#[must_use]
pub fn settings_of_role(major: u32) -> &'static [Setting] {
    if major >= 17 { &SINCE_17 } else { &[] }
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

/// The settings as statements, for a session that is open already.
#[must_use]
pub fn render_statements(settings: &[Setting]) -> String {
    settings.iter().map(|(name, value)| format!("SET {name} = {};\n", quote_literal(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_with_a_space_stays_one_option() {
        let options = render_options(&[("default_transaction_isolation", "read committed"), ("role", "none")]);
        assert_eq!(options, "-cdefault_transaction_isolation=read\\ committed -crole=none");
    }
}
