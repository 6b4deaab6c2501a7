//! pg_hba.conf, the same on every instance: no entry names a node, so a new replica joins without a change of it.
//!
//! The order carries the safety: the replication role is settled before the user's entries come, and the last line rejects whatever no
//! line before it has taken. The superuser reaches those entries only if it is declared and uses TLS, and none of them waives its password.

mod check;
mod names;

pub use self::check::{HbaError, is_cidr, list_lacking_forms, validate_hba};
use self::names::{Field, Names};
use super::{
    quote::quote_hba_field,
    roles::{OWN_ROLES, SUPERUSER},
};
use crate::agent_api::{HbaEntry, METRICS_ROLE, POOLER_ROLE, REPLICATION_ROLE, ReplicaLogin};

/// Name of the map in pg_ident.conf that lets the instance's operating system user in as a local role.
pub const IDENT_MAP: &str = "pgherd";
/// pgherd's roles that log in by certificate.
pub const CERTIFIED_ROLES: [&str; 2] = [POOLER_ROLE, REPLICATION_ROLE];
/// The map from the subjects of their certificates to these roles.
const SUBJECT_MAP: &str = "pgherd_subjects";
/// The map in which a certificate opens the role of its name, unless that is the superuser or one of pgherd's. A group could have them
/// as members.
const CLIENT_MAP: &str = "pgherd_clients";
/// From this major version on a name that begins with `/` is a regular expression, in quotes as well (`regcomp_auth_token` in `hba.c`), and
/// pg_ident.conf knows `all`.
const KNOWS_EXPRESSIONS: u32 = 16;

/// Which clients are let in besides those with TLS that are no superuser.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Admitted<'a> {
    /// A physical replica from outside, by TLS and its password.
    pub replica: Option<&'a ReplicaLogin>,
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
fn render_own_method(admitted: Admitted<'_>) -> String {
    if admitted.client_ca { format!("cert clientname=DN map={SUBJECT_MAP}") } else { "cert".to_owned() }
}

/// The local superuser and pgherd's own role: what comes before everything else.
fn render_own(admitted: Admitted<'_>) -> String {
    let cert = render_own_method(admitted);
    let refused = if admitted.superuser { "hostnossl" } else { "host" };
    let replica = admitted.replica.map(render_replica).unwrap_or_default();
    format!(
        "# Written by pgherd at every start; changes are lost. Entries of your own go into postgresql.pgHba.\n\
         # TYPE  DATABASE  USER  ADDRESS  METHOD\n\
         local all all peer map={IDENT_MAP}\n\
         hostssl replication {REPLICATION_ROLE} all {cert}\n\
         hostssl postgres {REPLICATION_ROLE} all {cert}\n\
         host all {REPLICATION_ROLE} all reject\n\
         {replica}host replication all all reject\n\
         {refused} all {SUPERUSER} all reject\n"
    )
}

/// In quotes, a name is neither a keyword nor a group.
fn render_replica(login: &ReplicaLogin) -> String {
    let address = login.address.as_deref().map_or_else(|| "all".to_owned(), quote_hba_field);
    format!("hostssl replication {} {address} scram-sha-256\n", quote_hba_field(&login.role))
}

/// Renders pg_hba.conf of a primary that lets no client in yet: replicas, pg_rewind and the local superuser may come,
/// everybody else gets an error at once.
#[must_use]
pub fn render_closed_hba(admitted: Admitted<'_>) -> String {
    let mut text = render_own(Admitted { superuser: false, replica: None, ..admitted });
    text.push_str(
        "# Clients are let in once enough replicas have what this primary had when it started.\nhost all all all reject\n",
    );
    text
}

/// Renders pg_hba.conf with the user's entries (validated before) between pgherd's own and the closing lines, for a server of this
/// major version. Where plain clients are admitted, whatever lets a client in or keeps it out by TLS does so without, too.
#[must_use]
pub fn render_hba(entries: &[HbaEntry], version: u32, admitted: Admitted<'_>) -> String {
    let mut text = render_own(admitted);
    if admitted.pooler {
        let cert = render_own_method(admitted);
        text.push_str(&format!("hostssl postgres {POOLER_ROLE} all {cert}\nhost all {POOLER_ROLE} all reject\n"));
    }
    let clients = if admitted.plain { "host" } else { "hostssl" };
    text.extend(entries.iter().map(|entry| render_entry(entry, version, admitted)));
    text.push_str(&format!("{clients} all all all scram-sha-256\nhost all all all reject\n"));
    text
}

fn render_entry(entry: &HbaEntry, version: u32, admitted: Admitted<'_>) -> String {
    let address = if entry.address == "all" { "all".to_owned() } else { quote_hba_field(&entry.address) };
    let (databases, users) = (Names::of(entry, Field::Database).render(version), Names::of(entry, Field::User));
    let line = |kind: &str, users: &str, method: &str| format!("{kind} {databases} {users} {address} {method}\n");
    let (whom, method) = (users.render(version), quote_hba_field(&entry.method));
    let mut text = match (admitted.superuser && users.contains(SUPERUSER), entry.method.as_str()) {
        (true, "cert") => line("hostssl", SUPERUSER, "scram-sha-256 clientcert=verify-full"),
        (true, "md5") => line("hostssl", SUPERUSER, "scram-sha-256"),
        _ => String::new(),
    };
    if entry.method != "cert" {
        return text + &line(if admitted.plain { "host" } else { "hostssl" }, &whom, &method);
    }
    // The user's CA must open none of pgherd's roles. Only those of a migration have passwords.
    for own in OWN_ROLES.into_iter().filter(|own| admitted.client_ca && users.contains(own)) {
        text.push_str(&line("hostssl", own, "scram-sha-256"));
    }
    if admitted.plain {
        // A certificate comes by TLS alone, and a later line must not let the same clients in without one.
        text.push_str(&line("hostnossl", &whom, "reject"));
    }
    text + &line("hostssl", &whom, &if users.has_group() { format!("{method} map={CLIENT_MAP}") } else { method })
}

/// Renders pg_ident.conf: over the unix socket the operating system user that runs PostgreSQL may be the superuser, and so any role; before
/// PostgreSQL 16 there is no word for that, and the roles that the agent uses are named.
#[must_use]
pub fn render_ident(os_user: &str, version: u32) -> String {
    let mut text = "# Written by pgherd at every start; changes are lost.\n".to_owned();
    for role in CERTIFIED_ROLES {
        text.push_str(&format!("{SUBJECT_MAP} \"CN={role}\" {role}\n"));
    }
    text.push_str(&format!("{CLIENT_MAP} \"/^(?!(?:{SUPERUSER}|{})$)(.*)$\" \\1\n", OWN_ROLES.join("|")));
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

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn entry(database: &str, user: &str, address: &str, method: &str) -> HbaEntry {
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
        let admitted = Admitted { plain: true, superuser: true, ..Admitted::default() };
        let asked = render_hba(&[entry("all", "all", "all", "cert")], 17, admitted);
        let lines =
            "hostnossl all postgres all reject\nhostssl all postgres all scram-sha-256 clientcert=verify-full\n";
        assert!(asked.contains(lines), "{asked}");
        for text in [render_hba(&[], 17, Admitted::default()), render_closed_hba(admitted)] {
            assert!(text.contains("host all postgres all reject\n"), "{text}");
        }
    }

    #[test]
    fn in_the_pod_every_role_is_at_hand_where_there_is_a_word_for_it() {
        assert!(render_ident("postgres", 17).ends_with("pgherd \"postgres\" all\n"));
        assert!(render_ident("postgres", 15).ends_with("pgherd \"postgres\" postgres\n"));
        assert!(render_ident("postgres", 15).contains("pgherd \"postgres\" pgherd_metrics\n"));
    }
}
