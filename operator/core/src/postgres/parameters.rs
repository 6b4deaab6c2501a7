//! Which parameters a user may set. Those that are pgherd's refuse the spec; those that would break a cluster that runs, which earlier
//! versions took, are in [`super::harmful`]. Pure.

use std::collections::BTreeMap;

use super::{
    amount::is_same_value,
    conf::{FIXED, set},
};

/// How much the WAL tells.
pub const WAL_LEVEL: &str = "wal_level";
/// What replicas and the archive can live with.
const WAL_LEVELS: [&str; 2] = ["replica", "logical"];

/// Parameters that are pgherd's, beside the fixed ones: name (a `*` at its end stands for anything), why, what to do instead.
const REFUSED: &[(&str, &str, &str)] = &[
    ("archive_command", "pgherd archives the WAL itself", "set backup.objectStore"),
    ("archive_library", "pgherd archives the WAL itself", "set backup.objectStore"),
    ("archive_cleanup_command", "it would run a shell command", "set retention in a BackupSchedule"),
    ("restore_command", "pgherd fetches archived WAL itself", "leave it out"),
    ("recovery_end_command", "it would run a shell command", "leave it out"),
    ("recovery_target*", "pgherd controls recovery", "use bootstrap.recovery.target"),
    ("recovery_min_apply_delay", "a delayed replica could not take over", "leave it out"),
    ("primary_conninfo", "pgherd decides which instance a replica follows", "leave it out"),
    ("primary_slot_name", "pgherd manages the replication slots", "leave it out"),
    ("synchronous_standby_names", "pgherd sets it itself", "set synchronous.mode and synchronous.replicas"),
    ("ssl*", "pgherd configures TLS", "leave it out"),
    ("krb_*", "only scram-sha-256 and certificates are supported", "leave it out"),
    ("data_directory", "pgherd sets the data directory", "leave it out"),
    ("config_file", "the configuration is rendered by pgherd", "set postgresql.parameters"),
    ("hba_file", "pg_hba.conf is rendered by pgherd", "set postgresql.pgHba"),
    ("hosts_file", "pgherd configures TLS", "set tls.secretRef or tls.altNames"),
    (
        "wal_sender_shutdown_timeout",
        "a clean stop could leave WAL unsent, and a switchover would lose it",
        "leave it out",
    ),
    ("ident_file", "pg_ident.conf is rendered by pgherd", "leave it out"),
    ("external_pid_file", "the root file system is read-only", "leave it out"),
    ("include*", "there are no other files to include", "set the parameters themselves"),
    ("unix_socket_*", "pgherd and psql need the socket where it is", "leave it out"),
    ("bonjour*", "it is of no use in a pod", "leave it out"),
    ("cluster_name", "it is the cluster's name", "leave it out"),
    ("log_directory", "the log goes to the container's log", "read the pod's log"),
    ("log_filename", "the log goes to the container's log", "read the pod's log"),
    ("log_file_mode", "the log goes to the container's log", "read the pod's log"),
    ("log_rotation_*", "the log goes to the container's log", "read the pod's log"),
    ("log_truncate_on_rotation", "the log goes to the container's log", "read the pod's log"),
    ("syslog_*", "the log goes to the container's log", "read the pod's log"),
    ("event_source", "the log goes to the container's log", "read the pod's log"),
    ("promote_trigger_file", "pgherd decides on promotions", "annotate the cluster with pgherd.dev/switchover"),
    ("zero_damaged_pages", "it destroys data", "restore a backup"),
    ("ignore_checksum_failure", "it hides damaged data", "restore a backup"),
    ("ignore_system_indexes", "it is for single-user repair", "leave it out"),
    ("ignore_invalid_pages", "it hides damaged data", "restore a backup"),
    ("allow_system_table_mods", "it can destroy the catalogue", "leave it out"),
    ("remove_temp_files_after_crash", "it is for debugging", "leave it out"),
];

/// Lists of libraries: restricted to plain names.
pub const LIBRARIES: &[&str] = &["shared_preload_libraries", "session_preload_libraries", "local_preload_libraries"];

/// A parameter that a user may not set, or not so.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("postgresql.parameters.{name}: {why}; {fix}")]
pub struct ParameterError {
    /// The parameter's name.
    pub name: String,
    /// Why it is refused.
    pub why: String,
    /// What to do instead.
    pub fix: String,
}

/// Lines of a configuration file with these parameters alone, except those that [`validate_parameters`] refuses.
#[must_use]
pub fn render_parameters(parameters: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for (name, value) in parameters.iter().filter(|(name, value)| check_parameter(name, value).is_ok()) {
        set(&mut text, name, value);
    }
    text
}

/// Checks the user's parameters.
///
/// # Errors
/// Every parameter that is refused, in the order of their names.
pub fn validate_parameters(parameters: &BTreeMap<String, String>) -> Result<(), Vec<ParameterError>> {
    let mut errors: Vec<ParameterError> =
        parameters.iter().filter_map(|(name, value)| check_parameter(name, value).err()).collect();
    let mut seen: BTreeMap<String, &str> = BTreeMap::new();
    for name in parameters.keys() {
        if let Some(other) = seen.insert(name.to_ascii_lowercase(), name) {
            errors.push(refusal(name, format!("it is the same as {other}"), "set it once, in lower case"));
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// The user's parameters as they go into a configuration: names in lower case, libraries without the ending that PostgreSQL adds itself, and
/// none that pgherd sets to the same value anyway.
#[must_use]
pub fn normalize_parameters(parameters: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let named = parameters.iter().map(|(name, value)| (name.to_ascii_lowercase(), value));
    let users = named.filter(|(name, _)| !FIXED.iter().any(|(known, _)| known == name));
    users
        .map(|(name, value)| {
            // A list without an ending stays as it is, to the last space: a server would wait for a restart to have another text.
            let value = match LIBRARIES.contains(&name.as_str()) && value.contains(".so") {
                true => value.split(',').map(strip_ending).collect::<Vec<_>>().join(","),
                false => value.clone(),
            };
            (name, value)
        })
        .collect()
}

/// PostgreSQL takes `vchord.so` for `vchord`, and guides write either.
fn strip_ending(library: &str) -> &str {
    let library = library.trim();
    library.strip_suffix(".so").unwrap_or(library)
}

/// Whether the spec can't change this parameter. The name is in lower case.
#[must_use]
pub fn is_reserved(name: &str) -> bool {
    FIXED.iter().any(|(known, _)| *known == name) || REFUSED.iter().any(|(pattern, ..)| matches(pattern, name))
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |prefix| name.starts_with(prefix))
}

/// Checks that the spec may hold this parameter with this value.
///
/// # Errors
///
/// Says why it may not, and what to write instead.
pub fn check_parameter(name: &str, value: &str) -> Result<(), ParameterError> {
    if !is_parameter_name(name) {
        return Err(refusal(
            name,
            "it is not a parameter name".to_owned(),
            "write it like work_mem or pg_stat_statements.max",
        ));
    }
    let lower = name.to_ascii_lowercase();
    if let Some((_, fixed)) = FIXED.iter().find(|(known, _)| *known == lower) {
        return match is_same_value(value, fixed, None) {
            true => Ok(()),
            false => Err(refusal(name, format!("pgherd keeps it at \"{fixed}\""), "leave it out")),
        };
    }
    if let Some((_, why, fix)) = REFUSED.iter().find(|(pattern, _, _)| matches(pattern, &lower)) {
        return Err(refusal(name, (*why).to_owned(), fix));
    }
    if lower == WAL_LEVEL && !WAL_LEVELS.contains(&value) {
        let why = "replicas and the WAL archive need all of the WAL".to_owned();
        return Err(refusal(name, why, "write replica, or logical for logical replication"));
    }
    if value.contains('\0') || value.len() > 8192 {
        return Err(refusal(name, "its value is longer than 8192 bytes or holds a NUL".to_owned(), "shorten it"));
    }
    if lower == "log_min_messages" && hides_warnings_of_sessions(value) {
        let why = "pgherd counts cancelled synchronous waits, which are warnings in the log".to_owned();
        return Err(refusal(name, why, "set it to warning or below"));
    }
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '_' | '$' | ' ' | '-');
    if LIBRARIES.contains(&lower.as_str()) && !value.split(',').map(strip_ending).all(|name| name.chars().all(plain)) {
        return Err(refusal(
            name,
            "only plain library names are allowed".to_owned(),
            "write it like pg_stat_statements,auto_explain",
        ));
    }
    Ok(())
}

/// From PostgreSQL 19 on, `log_min_messages` is a list of a default level and of `type:level` for types of processes.
fn hides_warnings_of_sessions(value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    let entries = value.split(',').map(|entry| entry.trim().trim_matches('"'));
    let of_sessions =
        entries.clone().filter_map(|entry| entry.split_once(':')).find(|(type_, _)| type_.trim() == "backend");
    let level =
        of_sessions.map(|(_, level)| level.trim()).or_else(|| entries.clone().find(|entry| !entry.contains(':')));
    matches!(level, Some("error" | "log" | "fatal" | "panic"))
}

/// `work_mem`, or `extension.setting`.
fn is_parameter_name(name: &str) -> bool {
    let part = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && part.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '$'))
    };
    name.len() <= 63 && name.split('.').count() <= 2 && name.split('.').all(part)
}

pub(super) fn refusal(name: &str, why: String, fix: &str) -> ParameterError {
    ParameterError { name: name.chars().take(80).collect(), why, fix: fix.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn parameters_of_pgherd_are_refused_with_what_to_do_instead() {
        for name in [
            "archive_command",
            "restore_command",
            "ssl",
            "SSL_ciphers",
            "fsync",
            "full_page_writes",
            "synchronous_standby_names",
            "synchronous_commit",
            "primary_conninfo",
            "primary_slot_name",
            "listen_addresses",
            "port",
            "data_directory",
            "hba_file",
            "ident_file",
            "include_dir",
            "recovery_target_time",
            "log_directory",
            "logging_collector",
            "restart_after_crash",
            "wal_log_hints",
            "unix_socket_directories",
            "hot_standby",
            "cluster_name",
            "archive_mode",
            "a b",
            "x;y",
            "",
            "a.b.c",
        ] {
            let errors = validate_parameters(&parameters(&[(name, "x")])).expect_err(name);
            assert!(!errors[0].why.is_empty() && !errors[0].fix.is_empty(), "{name}");
        }
    }

    #[test]
    fn the_log_keeps_the_warnings_that_are_counted() {
        for (name, value) in [("lc_messages", "de_DE.UTF-8"), ("log_min_messages", "ERROR")] {
            assert!(validate_parameters(&parameters(&[(name, value)])).is_err(), "{name}");
        }
        assert_eq!(validate_parameters(&parameters(&[("log_min_messages", "info")])), Ok(()));
    }

    #[test]
    fn ordinary_parameters_and_plain_libraries_are_allowed() {
        let fine = [
            ("work_mem", "16MB"),
            ("shared_preload_libraries", "pg_stat_statements,auto_explain"),
            ("pg_stat_statements.max", "1000"),
            ("hot_standby_feedback", "on"),
            ("archive_timeout", "5min"),
        ];
        assert_eq!(validate_parameters(&parameters(&fine)), Ok(()));
        assert!(validate_parameters(&parameters(&[("shared_preload_libraries", "/tmp/evil.so")])).is_err());
        assert!(validate_parameters(&parameters(&[("work_mem", "1MB"), ("WORK_MEM", "2MB")])).is_err());
    }

    #[test]
    fn what_pgherd_sets_may_be_written_and_nothing_else_in_its_place() {
        for (name, same, other) in [
            ("synchronous_commit", "on", "off"),
            ("Archive_Mode", "true", "always"),
            ("ssl", "on", "off"),
            ("port", "5432", "5433"),
            ("wal_receiver_status_interval", "1000ms", "10s"),
            ("password_encryption", "scram-sha-256", "md5"),
            ("recovery_target_timeline", "latest", "current"),
        ] {
            assert_eq!(validate_parameters(&parameters(&[(name, same)])), Ok(()), "{name}");
            assert_eq!(normalize_parameters(&parameters(&[(name, same)])), BTreeMap::new());
            let errors = validate_parameters(&parameters(&[(name, other)])).expect_err(name);
            assert!(errors[0].why.starts_with("pgherd keeps it at"), "{}", errors[0]);
        }
    }

    #[test]
    fn a_library_may_have_its_ending_and_a_name_capitals() {
        let given = parameters(&[("Shared_Preload_Libraries", "vchord.so, pg_stat_statements"), ("TimeZone", "UTC")]);
        assert_eq!(validate_parameters(&given), Ok(()));
        let expected = [("shared_preload_libraries", "vchord,pg_stat_statements"), ("timezone", "UTC")];
        assert_eq!(normalize_parameters(&given), parameters(&expected));
        let spaced = parameters(&[("shared_preload_libraries", "pg_stat_statements, auto_explain")]);
        assert_eq!(normalize_parameters(&spaced), spaced);
        assert!(validate_parameters(&parameters(&[("shared_preload_libraries", "vchord.so.1")])).is_err());
    }

    #[test]
    fn a_value_is_no_place_for_another_parameter() {
        let errors = validate_parameters(&parameters(&[("work_mem = '1MB'\nfsync", "off")])).unwrap_err();
        assert!(errors[0].why.contains("not a parameter name"), "{}", errors[0]);
    }

    #[test]
    fn the_wal_may_tell_more_but_not_less_than_replicas_need() {
        assert_eq!(validate_parameters(&parameters(&[("wal_level", "logical")])), Ok(()));
        let errors = validate_parameters(&parameters(&[("wal_level", "minimal")])).unwrap_err();
        assert!(errors[0].to_string().contains("write replica, or logical"), "{}", errors[0]);
    }

    #[test]
    fn a_list_of_log_levels_must_leave_the_warnings_of_sessions_visible() {
        for (value, is_accepted) in [
            ("error, walsender:debug1, autovacuum:debug1", false),
            ("walsender:debug1,LOG", false),
            ("warning, backend:error", false),
            ("warning, autovacuum:error", true),
            ("error, backend:warning", true),
        ] {
            assert_eq!(check_parameter("log_min_messages", value).is_ok(), is_accepted, "{value}");
        }
    }
}
