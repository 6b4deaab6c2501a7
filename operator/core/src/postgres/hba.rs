//! pg_hba.conf, the same on every instance: no entry names a node, so a new replica joins without a change of it.
//!
//! The order carries the safety: the superuser and the replication role are settled before the user's entries come, and
//! the last line rejects whatever no line before it has taken.

use super::{
    quote::quote_hba_field,
    roles::{OWN_ROLES, SUPERUSER},
};
use crate::agent_api::{HbaEntry, METRICS_ROLE, POOLER_ROLE, REPLICATION_ROLE};

/// Name of the map in pg_ident.conf that lets the instance's operating system user in as a local role.
pub const IDENT_MAP: &str = "pgherd";
/// pgherd's roles that log in by certificate.
pub const CERTIFIED_ROLES: [&str; 2] = [POOLER_ROLE, REPLICATION_ROLE];
/// The map from the subjects of their certificates to these roles.
const SUBJECT_MAP: &str = "pgherd_subjects";
/// From this major version on a name that begins with `/` is a regular expression, in quotes as well (`regcomp_auth_token` in `hba.c`), and
/// pg_ident.conf knows `all`.
const KNOWS_EXPRESSIONS: u32 = 16;

/// Which clients are let in besides those with TLS that are no superuser.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Admitted {
    /// Those without TLS.
    pub plain: bool,
    /// The superuser, by TLS and its password.
    pub superuser: bool,
    /// Poolers, by their certificate.
    pub pooler: bool,
    /// Those with a certificate of the user's CA.
    pub client_ca: bool,
}

/// The method for [`CERTIFIED_ROLES`]. A user's CA can be barred from a whole subject, not from a common name, so the whole subject must match.
fn render_own_method(admitted: Admitted) -> String {
    if admitted.client_ca { format!("cert clientname=DN map={SUBJECT_MAP}") } else { "cert".to_owned() }
}

/// The local superuser and pgherd's own role: what comes before everything else.
fn render_own(admitted: Admitted) -> String {
    let cert = render_own_method(admitted);
    let superuser =
        if admitted.superuser { format!("hostssl all {SUPERUSER} all scram-sha-256\n") } else { String::new() };
    format!(
        "# Written by pgherd at every start; changes are lost. Entries of your own go into postgresql.pgHba.\n\
         # TYPE  DATABASE  USER  ADDRESS  METHOD\n\
         local all all peer map={IDENT_MAP}\n\
         hostssl replication {REPLICATION_ROLE} all {cert}\n\
         hostssl postgres {REPLICATION_ROLE} all {cert}\n\
         host all {REPLICATION_ROLE} all reject\n\
         host replication all all reject\n\
         {superuser}host all {SUPERUSER} all reject\n"
    )
}

/// Renders pg_hba.conf of a primary that lets no client in yet: replicas, pg_rewind and the local superuser may come,
/// everybody else gets an error at once.
#[must_use]
pub fn render_closed_hba(admitted: Admitted) -> String {
    let mut text = render_own(Admitted { superuser: false, ..admitted });
    text.push_str(
        "# Clients are let in once enough replicas have what this primary had when it started.\nhost all all all reject\n",
    );
    text
}

/// Renders pg_hba.conf with the user's entries (validated before) between pgherd's own and the closing lines, for a server of this
/// major version. Where plain clients are admitted, whatever lets a client in or keeps it out by TLS does so without, too.
#[must_use]
pub fn render_hba(entries: &[HbaEntry], version: u32, admitted: Admitted) -> String {
    let mut text = render_own(admitted);
    if admitted.pooler {
        let cert = render_own_method(admitted);
        text.push_str(&format!("hostssl postgres {POOLER_ROLE} all {cert}\nhost all {POOLER_ROLE} all reject\n"));
    }
    let clients = if admitted.plain { "host" } else { "hostssl" };
    for entry in entries {
        let address = if entry.address == "all" { "all".to_owned() } else { quote_hba_field(&entry.address) };
        let database = render_name(&entry.database, version);
        let whom = format!("{database} {} {address}", render_name(&entry.user, version));
        if entry.method == "cert" && admitted.client_ca {
            // The user's CA must open none of pgherd's roles. Only that of a migration has a password.
            for own in OWN_ROLES.into_iter().filter(|own| entry.user == "all" || entry.user == *own) {
                text.push_str(&format!("hostssl {database} {own} {address} scram-sha-256\n"));
            }
        }
        if entry.method == "cert" && admitted.plain {
            // A certificate comes by TLS alone, and a later line must not let the same clients in without one.
            text.push_str(&format!("hostnossl {whom} reject\nhostssl {whom} \"cert\"\n"));
        } else {
            text.push_str(&format!("{clients} {whom} {}\n", quote_hba_field(&entry.method)));
        }
    }
    text.push_str(&format!("{clients} all all all scram-sha-256\nhost all all all reject\n"));
    text
}

/// `all` keeps its meaning, every other name is quoted and loses any.
fn render_name(name: &str, version: u32) -> String {
    match name {
        "all" => name.to_owned(),
        name if name.starts_with('/') && version >= KNOWS_EXPRESSIONS => quote_hba_field(&render_expression(name)),
        name => quote_hba_field(name),
    }
}

/// The expression that fits this name alone.
fn render_expression(name: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || c == '_' || !c.is_ascii();
    let escaped: String = name.chars().map(|c| if plain(c) { c.to_string() } else { format!("\\{c}") }).collect();
    format!("/^{escaped}$")
}

/// Renders pg_ident.conf: over the unix socket the operating system user that runs PostgreSQL may be the superuser, and so any role; before
/// PostgreSQL 16 there is no word for that, and the roles that the agent uses are named.
#[must_use]
pub fn render_ident(os_user: &str, version: u32) -> String {
    let mut text = "# Written by pgherd at every start; changes are lost.\n".to_owned();
    for role in CERTIFIED_ROLES {
        text.push_str(&format!("{SUBJECT_MAP} \"CN={role}\" {role}\n"));
    }
    let roles: &[&str] = if version >= KNOWS_EXPRESSIONS { &["all"] } else { &[METRICS_ROLE, POOLER_ROLE, SUPERUSER] };
    for role in roles {
        text.push_str(&format!("{IDENT_MAP} {} {role}\n", quote_hba_field(os_user)));
    }
    text
}

/// The line that pg_ident.conf needs in addition, so that the agent can log in as `role`. None where it can be any role.
#[must_use]
pub fn render_ident_line(os_user: &str, version: u32, role: &str) -> Option<String> {
    (version < KNOWS_EXPRESSIONS)
        .then(|| format!("{IDENT_MAP} {} {}\n", quote_hba_field(os_user), quote_hba_field(role)))
}

/// A pg_hba.conf entry that is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("postgresql.pgHba[{index}].{field}: {why}; {fix}")]
pub struct HbaError {
    /// The entry's index, from 0.
    pub index: usize,
    /// The field.
    pub field: &'static str,
    /// What is wrong.
    pub why: String,
    /// What to write instead.
    pub fix: String,
}

/// Checks the user's entries.
///
/// # Errors
/// Every entry that is refused.
pub fn validate_hba(entries: &[HbaEntry]) -> Result<(), Vec<HbaError>> {
    let mut errors = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let mut refuse = |field: &'static str, why: String, fix: &str| {
            errors.push(HbaError { index, field, why, fix: fix.to_owned() });
        };
        for (field, name) in [("database", &entry.database), ("user", &entry.user)] {
            if let Some(why) = why_no_name(name) {
                refuse(field, why, "write all, or the name as it is in PostgreSQL, without quotes");
            }
        }
        if entry.database == "replication" {
            refuse(
                "database",
                "pgherd makes the entries for replication".to_owned(),
                "leave the entry out: replicas need none",
            );
        }
        if [SUPERUSER, REPLICATION_ROLE].contains(&entry.user.as_str()) {
            refuse(
                "user",
                format!("pgherd makes the entries for the role {}", entry.user),
                "use a role of your own, or give postgres a password in spec.roles",
            );
        }
        if entry.address != "all" && !is_cidr(&entry.address) {
            refuse(
                "address",
                format!("\"{}\" is not an address range", entry.address),
                "write all, 10.0.0.0/8 or fd00::/8",
            );
        }
        if !["scram-sha-256", "md5", "cert", "reject"].contains(&entry.method.as_str()) {
            let fix = "use scram-sha-256, md5, cert or reject";
            refuse("method", format!("\"{}\" is not allowed", entry.method), fix);
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// Why the text can't stand for a database or role name; None when it can.
fn why_no_name(name: &str) -> Option<String> {
    if name.is_empty() {
        return Some("it is empty".to_owned());
    }
    if name.len() > 63 {
        return Some("it is longer than 63 bytes".to_owned());
    }
    name.chars().any(|c| c.is_control() || c == '"').then(|| "it holds a quote or a control character".to_owned())
}

/// An IP address with a prefix length.
#[must_use]
pub fn is_cidr(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else {
        return false;
    };
    let (Ok(address), Ok(length)) = (address.parse::<std::net::IpAddr>(), length.parse::<u8>()) else {
        return false;
    };
    length <= if address.is_ipv4() { 32 } else { 128 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(database: &str, user: &str, address: &str, method: &str) -> HbaEntry {
        let [database, user, address, method] = [database, user, address, method].map(str::to_owned);
        HbaEntry { database, user, address, method }
    }

    #[test]
    fn the_users_entries_stand_between_our_own_and_the_closing_reject() {
        let text = render_hba(&[entry("shop", "all", "10.0.0.0/8", "cert")], 17, Admitted::default());
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(lines.first(), Some(&"local all all peer map=pgherd"));
        let user =
            lines.iter().position(|line| *line == "hostssl \"shop\" all \"10.0.0.0/8\" \"cert\"").expect("the entry");
        let superuser =
            lines.iter().position(|line| *line == "host all postgres all reject").expect("the superuser's line");
        assert!(superuser < user);
        assert_eq!(lines.last(), Some(&"host all all all reject"));
        assert!(lines.iter().all(|line| !line.contains("trust") && !line.contains("password")));
    }

    #[test]
    fn while_closed_only_pgherd_itself_comes_in() {
        let open = render_hba(&[entry("shop", "all", "all", "cert")], 17, Admitted::default());
        let closed = render_closed_hba(Admitted::default());
        let admitting = closed.lines().filter(|line| !line.starts_with('#') && !line.ends_with(" reject"));
        assert!(admitting.clone().count() == 3 && admitting.clone().all(|line| open.contains(line)));
        assert!(admitting.skip(1).all(|line| line.contains(REPLICATION_ROLE)), "{closed}");
        assert_eq!(closed.lines().last(), Some("host all all all reject"));
        let strict = render_closed_hba(Admitted { client_ca: true, ..Admitted::default() });
        assert_eq!(strict, closed.replace(" cert\n", " cert clientname=DN map=pgherd_subjects\n"));
    }

    #[test]
    fn an_entry_cannot_smuggle_in_another_line() {
        let text =
            render_hba(&[entry("a\nhost all all all trust", "b\" \"c", "all", "reject")], 17, Admitted::default());
        assert!(text.lines().all(|line| !line.starts_with("host all all all trust")));
        assert!(validate_hba(&[entry("a\nb", "x", "all", "cert")]).is_err());
    }

    #[test]
    fn a_name_with_a_slash_is_a_name_on_every_version() {
        let entries = [entry("/shop.de", "/", "all", "md5")];
        assert!(render_hba(&entries, 15, Admitted::default()).contains("hostssl \"/shop.de\" \"/\" all \"md5\"\n"));
        let text = render_hba(&entries, 16, Admitted::default());
        assert!(text.contains(r#"hostssl "/^\/shop\.de$" "/^\/$" all "md5""#), "{text}");
        assert_eq!(validate_hba(&entries), Ok(()));
    }

    #[test]
    fn plain_clients_meet_the_same_entries_as_those_with_tls() {
        let entries = [
            entry("all", "all", "10.1.0.0/16", "reject"),
            entry("a", "b", "all", "cert"),
            entry("a", "c", "all", "scram-sha-256"),
        ];
        let text = render_hba(&entries, 17, Admitted { plain: true, ..Admitted::default() });
        let of_clients: Vec<&str> =
            text.lines().skip_while(|line| *line != "host all postgres all reject").skip(1).collect();
        assert_eq!(
            of_clients,
            [
                r#"host all all "10.1.0.0/16" "reject""#,
                r#"hostnossl "a" "b" all reject"#,
                r#"hostssl "a" "b" all "cert""#,
                r#"host "a" "c" all "scram-sha-256""#,
                "host all all all scram-sha-256",
                "host all all all reject",
            ]
        );
    }

    #[test]
    fn the_superuser_is_let_in_by_tls_and_password_alone_and_only_on_request() {
        let line = "hostssl all postgres all scram-sha-256\n";
        let admitted = Admitted { plain: true, superuser: true, ..Admitted::default() };
        let asked = render_hba(&[], 17, admitted);
        assert!(asked.contains(&format!("{line}host all postgres all reject\n")), "{asked}");
        assert!(!render_hba(&[], 17, Admitted::default()).contains(line));
        assert!(!render_closed_hba(admitted).contains(line));
    }

    #[test]
    fn in_the_pod_every_role_is_at_hand_where_there_is_a_word_for_it() {
        assert!(render_ident("postgres", 17).ends_with("pgherd \"postgres\" all\n"));
        assert!(render_ident("postgres", 15).ends_with("pgherd \"postgres\" postgres\n"));
        assert!(render_ident("postgres", 15).contains("pgherd \"postgres\" pgherd_metrics\n"));
    }

    #[test]
    fn trust_and_the_superuser_and_odd_addresses_are_refused() {
        for (bad, field) in [
            (entry("all", "all", "all", "trust"), "method"),
            (entry("all", "postgres", "all", "cert"), "user"),
            (entry("replication", "all", "all", "cert"), "database"),
            (entry("all", "all", "10.0.0.0", "cert"), "address"),
            (entry("all", "all", "10.0.0.0/33", "cert"), "address"),
            (entry("", "all", "all", "cert"), "database"),
        ] {
            let errors = validate_hba(&[bad]).expect_err(field);
            assert_eq!(errors.iter().map(|error| error.field).collect::<Vec<_>>(), [field]);
        }
        assert_eq!(validate_hba(&[entry("shop", "app", "fd00::/8", "scram-sha-256")]), Ok(()));
    }
}
