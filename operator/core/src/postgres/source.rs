//! What a server was set to that data came from, and that does not hold in the cluster which is made of it. Names no secret. Pure.

use std::collections::BTreeMap;

use super::{
    amount::is_same_value,
    conf::find_configured,
    inherited::{INHERITED, OWN_HEADER},
    parameters::check_parameter,
    roles::OWN_ROLES,
};

/// Chosen for the machine or its log, whatever anybody sets.
const OF_THE_MACHINE: [&str; 5] =
    ["dynamic_shared_memory_type", "log_timezone", "max_slot_wal_keep_size", "min_wal_size", "wal_keep_size"];
/// `SHOW` gives the values of its own session for the settings that begin like this, or prints them in octal.
const OF_THE_SESSION: [&str; 7] = [
    "application_name",
    "client_encoding",
    "log_file_mode",
    "tcp_",
    "transaction_isolation",
    "transaction_read_only",
    "unix_socket_",
];
/// One locale under several names, which is PostgreSQL's default.
const NO_LOCALE: [&str; 4] = ["C", "POSIX", "C.UTF-8", "C.utf8"];
/// Begins the user's part of a postgresql.conf of pgherd's; the next comment ends it.
const USERS_HEADER: &str = "\n# spec.postgresql.parameters\n";
/// So much of a value is told.
const MAX_VALUE: usize = 80;
/// The last word of an entry that is told: options behind it may hold passwords.
const METHODS: [&str; 15] = [
    "trust",
    "reject",
    "scram-sha-256",
    "md5",
    "password",
    "gss",
    "sspi",
    "ident",
    "peer",
    "ldap",
    "radius",
    "cert",
    "pam",
    "bsd",
    "oauth",
];

/// What PostgreSQL says of a parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Known {
    /// `pg_settings.unit`.
    pub unit: Option<String>,
    /// `pg_settings.boot_val`: what holds where nobody sets it.
    pub default: Option<String>,
    /// The server computes it, so its default says nothing.
    pub is_derived: bool,
}

/// The part of a source's postgresql.conf that somebody set. Of a file of pgherd's that is the parameters of its spec: the rest was chosen for
/// that cluster, by its memory and its volume for example.
#[must_use]
pub fn select_users_part(conf: &str) -> &str {
    if !conf.starts_with(OWN_HEADER) {
        return conf;
    }
    let users = conf.split_once(USERS_HEADER).map_or("", |(_, users)| users);
    users.split_once("\n#").map_or(users, |(users, _)| users)
}

/// Of the settings that a running server has shown, those that somebody has probably set.
#[must_use]
pub fn select_changed(shown: &BTreeMap<String, String>, known: &BTreeMap<String, Known>) -> BTreeMap<String, String> {
    let is_changed = |name: &str, value: &str| match known.get(name) {
        Some(about) => {
            !about.is_derived
                && !is_same_value(value, about.default.as_deref().unwrap_or_default(), about.unit.as_deref())
        }
        // A module that is not loaded here has many settings, and their defaults are unknown.
        None => false,
    };
    let is_of_session = |name: &str| OF_THE_SESSION.iter().any(|start| name.starts_with(start));
    let changed = shown.iter().filter(|(name, value)| is_changed(name, value) && !is_of_session(name));
    changed.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Settings of the source that a user would have to write into the spec to have them again, as `name = value`. Those of extensions by their
/// names alone.
#[must_use]
pub fn find_lost_settings(
    source: &BTreeMap<String, String>,
    parameters: &BTreeMap<String, String>,
    known: &BTreeMap<String, Known>,
) -> Vec<String> {
    let is_users = |name: &str, value: &str| {
        let is_none = name.starts_with("lc_") && NO_LOCALE.contains(&value);
        !is_none
            && !INHERITED.contains(&name)
            && !OF_THE_MACHINE.contains(&name)
            && check_parameter(name, value).is_ok()
    };
    let holds = |name: &str, value: &str| {
        let about = known.get(name).cloned().unwrap_or_default();
        let now = find_configured(parameters, name).or(about.default.as_deref());
        now.is_some_and(|now| is_same_value(value, now, about.unit.as_deref()))
    };
    let lost = source.iter().filter(|(name, value)| is_users(name, value) && !holds(name, value));
    lost.map(|(name, value)| if name.contains('.') { name.clone() } else { render(name, value) }).collect()
}

fn render(name: &str, value: &str) -> String {
    let more = if value.chars().count() > MAX_VALUE { "…" } else { "" };
    format!("{name} = {}{more}", value.chars().take(MAX_VALUE).collect::<String>())
}

/// Entries for clients on the network in the source's pg_hba.conf that the cluster's own has not, up to their method.
#[must_use]
pub fn find_lost_entries(source: &str, own: &str) -> Vec<String> {
    let own: Vec<String> = own.lines().filter_map(parse_entry).collect();
    source.lines().filter_map(parse_entry).filter(|entry| !own.contains(entry)).collect()
}

fn parse_entry(line: &str) -> Option<String> {
    let line = line.split('#').next()?;
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_method = |word: &&str| METHODS.contains(&word.trim_matches('"'));
    // Type, database, user and address come first, any of which may be called like a method.
    let end = words.iter().skip(4).position(is_method)? + 4;
    let is_local = words.iter().any(|word| ["127.0.0.1/32", "::1/128", "127.0.0.1", "::1", "localhost"].contains(word));
    // pgherd writes the entries of its own roles wherever they are needed.
    let is_own = words.get(2).is_some_and(|role| OWN_ROLES.contains(&role.trim_matches('"')));
    let told = words.first()?.starts_with("host") && words.get(1) != Some(&"replication") && !is_local && !is_own;
    told.then(|| words.get(..=end).unwrap_or_default().join(" "))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        agent_api::InstanceSize,
        postgres::{
            conf::{ConfInput, render_conf},
            conf_file::merge_conf,
            fitting::fit_defaults,
            hba::{Admitted, render_hba},
        },
    };

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn what_a_user_has_to_write_anew_is_named_and_nothing_else() {
        let source = map(&[
            ("archive_command", "curl -u me:secret …"),
            ("default_text_search_config", "german"),
            ("fsync", "on"),
            ("lc_numeric", "C.UTF-8"),
            ("lc_time", "de_DE.UTF-8"),
            ("max_connections", "150"),
            ("pgaudit.secret_key", "hidden"),
            ("shared_buffers", "128MB"),
            ("wal_level", "logical"),
            ("work_mem", "17MB"),
        ]);
        let known = |unit: &str, default: &str| Known {
            is_derived: false,
            unit: Some(unit.to_owned()),
            default: Some(default.to_owned()),
        };
        let known = BTreeMap::from([
            ("max_connections".to_owned(), Known { is_derived: false, unit: None, default: Some("100".to_owned()) }),
            ("shared_buffers".to_owned(), known("8kB", "16384")),
            ("work_mem".to_owned(), known("kB", "4096")),
        ]);
        let lost = find_lost_settings(&source, &BTreeMap::new(), &known);
        assert_eq!(
            lost,
            [
                "lc_time = de_DE.UTF-8",
                "max_connections = 150",
                "pgaudit.secret_key",
                "wal_level = logical",
                "work_mem = 17MB"
            ]
        );
        let spec = map(&[("max_connections", "150"), ("work_mem", "17408"), ("wal_level", "logical")]);
        assert_eq!(find_lost_settings(&source, &spec, &known), ["lc_time = de_DE.UTF-8", "pgaudit.secret_key"]);
    }

    #[test]
    fn what_pgherd_chose_for_the_source_is_nobodys_setting() {
        let size = InstanceSize { memory: Some(1 << 30), volume: Some(2 << 30), ..InstanceSize::default() };
        let render = |parameters: BTreeMap<String, String>| {
            let fitted = fit_defaults(size, None, &parameters);
            render_conf(&ConfInput { fitted, parameters, ..ConfInput::default() })
        };
        let told = |conf: &str| find_lost_settings(&merge_conf(&[conf]), &BTreeMap::new(), &BTreeMap::new());
        let conf = render(map(&[("log_statement", "ddl"), ("work_mem", "17MB")]));
        assert!(told(&conf).iter().any(|setting| setting.starts_with("max_wal_size")), "the whole file has it");
        assert_eq!(told(select_users_part(&conf)), ["log_statement = ddl", "work_mem = 17MB"]);
        assert_eq!(select_users_part(&render(BTreeMap::new())).trim(), "");
        let foreign = "random_page_cost = 1.1\n# spec.postgresql.parameters\n";
        assert_eq!(select_users_part(foreign), foreign);
    }

    #[test]
    fn entries_are_told_without_what_may_be_secret() {
        let source = "# TYPE DATABASE USER ADDRESS METHOD\nlocal all all peer\nhost all all 127.0.0.1/32 trust\n\
            host replication all 10.0.0.0/8 md5\nhost all all 192.168.0.0/16 reject  # the printers\n\
            hostssl shop ldap 10.0.0.0 255.0.0.0 ldap ldapserver=x ldapbindpasswd=hidden\n";
        let own = render_hba(&[], 17, Admitted::default());
        let expected = ["host all all 192.168.0.0/16 reject", "hostssl shop ldap 10.0.0.0 255.0.0.0 ldap"];
        assert_eq!(find_lost_entries(source, &own), expected);
        assert_eq!(find_lost_entries(&own, &own), [""; 0]);
        let with_pooler = render_hba(&[], 17, Admitted { pooler: true, ..Admitted::default() });
        assert_eq!(find_lost_entries(&with_pooler, &own), [""; 0]);
    }

    proptest! {
        #[test]
        fn no_file_panics(text in "\\PC{0,60}") {
            let _ = find_lost_entries(&text, "");
        }
    }
}
