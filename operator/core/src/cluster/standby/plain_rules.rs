//! Which rules of a source's `pg_hba.conf` admit clients without TLS.

use crate::postgres::source::find_lost_entries;

/// The rules for clients on the network, without their options, which may hold passwords. None if the file does not tell, because it
/// is empty or includes others.
#[must_use]
pub fn list_plain_rules(hba: &str) -> Option<Vec<String>> {
    let mut plain = Vec::new();
    for rule in find_lost_entries(hba, "") {
        match rule.split(' ').collect::<Vec<_>>().as_slice() {
            // The first rule that matches decides.
            ["host" | "hostnossl", "all", "all", "all" | "0.0.0.0/0", "reject"] => break,
            ["host" | "hostnossl" | "hostnogssenc", .., method] if method.trim_matches('"') != "reject" => {
                plain.push(rule);
            }
            _ => {}
        }
    }
    let is_whole = !hba.trim().is_empty() && !hba.lines().any(|line| line.trim_start().starts_with("include"));
    (is_whole || !plain.is_empty()).then_some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_counts_if_a_client_without_tls_can_reach_it() {
        let open = "host all all all scram-sha-256";
        for (hba, expected) in [
            (format!("local all all peer\nhostssl all a all cert\n{open} # default"), Some(vec![open])),
            (
                "hostnossl shop app 10.0.0.0/8 ldap ldapbindpasswd=x".into(),
                Some(vec!["hostnossl shop app 10.0.0.0/8 ldap"]),
            ),
            (format!("hostnossl all all all reject\n{open}"), Some(vec![])),
            (format!("hostnossl all dba all reject\n{open}"), Some(vec![open])),
            ("host replication mover all md5\nhost all all 127.0.0.1/32 trust".into(), Some(vec![])),
            ("include_dir rules".into(), None),
            (String::new(), None),
        ] {
            assert_eq!(list_plain_rules(&hba), expected.map(|it| it.into_iter().map(String::from).collect()), "{hba}");
        }
    }
}
