//! What this cluster's `pg_hba.conf` would ask of a client.

use std::net::IpAddr;

use pgherd_sessions::sql::{Session, SqlError};

use super::clients::Habits;

/// The rules for the role $1 in the database $2, in their order. From PostgreSQL 16 on, a name that begins with `/` is an expression.
const RULES: &str = "WITH groups AS (SELECT rolname::text AS name FROM pg_roles WHERE pg_has_role($1::text::name, oid, 'MEMBER')), \
      version AS (SELECT current_setting('server_version_num')::int4 >= 160000 AS has_expressions) \
    SELECT type, auth_method, address, netmask FROM pg_hba_file_rules, version WHERE type <> 'local' \
      AND EXISTS (SELECT FROM unnest(database) name WHERE CASE WHEN name = 'replication' THEN false WHEN name = 'sameuser' THEN $1 = $2::text \
        WHEN name IN ('samerole', 'samegroup') THEN $2 IN (TABLE groups) \
        WHEN name ~ '^/' AND has_expressions THEN $2 ~ substr(name, 2) ELSE name IN ('all', $2) END) \
      AND EXISTS (SELECT FROM unnest(user_name) name WHERE CASE WHEN name ~ '^[+]' THEN substr(name, 2) IN (TABLE groups) \
        WHEN name ~ '^/' AND has_expressions THEN $1 ~ substr(name, 2) ELSE name IN ('all', $1) END) \
    ORDER BY line_number";

/// What a rule asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Scram,
    /// It accepts both ways to store a password.
    Md5,
    Certificate,
    Reject,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Range {
    All,
    /// An address and its mask.
    Network(IpAddr, IpAddr),
    /// A host name, or a keyword such as `samenet`.
    Unknown,
}

impl Range {
    fn parse(address: &str, mask: Option<&str>) -> Self {
        match (address.parse(), mask.map(str::parse)) {
            _ if address == "all" => Self::All,
            (Ok(network), Some(Ok(mask))) => Self::Network(network, mask),
            _ => Self::Unknown,
        }
    }

    /// None if that can't be told.
    fn contains(self, client: Option<IpAddr>) -> Option<bool> {
        match (self, client) {
            (Self::All, _) => Some(true),
            (Self::Network(IpAddr::V4(network), IpAddr::V4(mask)), Some(IpAddr::V4(it))) => {
                Some(it & mask == network & mask)
            }
            (Self::Network(IpAddr::V6(network), IpAddr::V6(mask)), Some(IpAddr::V6(it))) => {
                Some(it & mask == network & mask)
            }
            (Self::Network(..), Some(_)) => Some(false),
            (Self::Network(_, mask), None) => (mask.is_ipv4() && mask.is_unspecified()).then_some(true),
            (Self::Unknown, _) => None,
        }
    }
}

struct Rule {
    /// Whether it is for clients with TLS, or for those without. None if it is for both.
    has_tls: Option<bool>,
    range: Range,
    method: Method,
}

/// The rules that name one role and one database.
pub(super) struct Rules(Vec<Rule>);

impl Rules {
    /// The role must exist.
    pub(super) async fn observe(admin: &Session, role: &str, database: &str) -> Result<Self, SqlError> {
        let rows = admin.query(RULES, &[&role, &database]).await?;
        Ok(Self(rows.iter().map(|row| Rule::parse(row.get(0), row.get(1), row.get(2), row.get(3))).collect()))
    }

    /// If it can't be told whether a rule has the client's address, the rule counts only if it would admit the client.
    pub(super) fn find_method(&self, habits: Habits, address: Option<IpAddr>) -> Method {
        let mut rules = self.0.iter().filter(|rule| rule.has_tls != Some(habits.is_plain));
        let found = rules.find(|rule| rule.range.contains(address).unwrap_or(rule.method.admits(habits)));
        found.map_or(Method::Reject, |rule| rule.method)
    }
}

impl Method {
    pub(super) fn admits(self, habits: Habits) -> bool {
        match self {
            Self::Scram | Self::Md5 => true,
            Self::Certificate => habits.has_certificate,
            Self::Reject => false,
        }
    }
}

impl Rule {
    fn parse(kind: &str, method: &str, address: &str, mask: Option<&str>) -> Self {
        let has_tls = (kind != "host").then_some(kind == "hostssl");
        let method = match method {
            "reject" => Method::Reject,
            "cert" => Method::Certificate,
            "md5" => Method::Md5,
            _ => Method::Scram,
        };
        Self { has_tls, range: Range::parse(address, mask), method }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(lines: &[&str], is_plain: bool, address: Option<&str>) -> Method {
        let parse = |line: &&str| {
            let words: Vec<&str> = line.split(' ').collect();
            Rule::parse(words[0], words[1], words[2], words.get(3).copied())
        };
        let habits = Habits { is_plain, has_certificate: false };
        Rules(lines.iter().map(parse).collect()).find_method(habits, address.map(|it| it.parse().unwrap()))
    }

    #[test]
    fn the_first_rule_with_the_clients_address_decides() {
        let rules = ["hostssl reject 10.1.0.0 255.255.0.0", "hostssl md5 10.0.0.0 255.0.0.0", "host reject all"];
        assert_eq!(find(&rules, false, Some("10.1.2.3")), Method::Reject);
        assert_eq!(find(&rules, false, Some("10.2.2.3")), Method::Md5);
        assert_eq!(find(&rules, false, Some("fd00::1")), Method::Reject);
        assert_eq!(find(&rules, true, Some("10.2.2.3")), Method::Reject);
    }

    #[test]
    fn without_an_address_only_a_rule_for_all_addresses_keeps_a_client_out() {
        let last = "hostssl scram-sha-256 all";
        for narrow in ["hostssl reject 10.1.0.0 255.255.0.0", "hostssl cert .example.com", "hostssl reject :: ::"] {
            assert_eq!(find(&[narrow, last], false, None), Method::Scram);
        }
        assert_eq!(find(&["hostssl reject 0.0.0.0 0.0.0.0", last], false, None), Method::Reject);
        assert_eq!(find(&["hostssl cert all", last], false, None), Method::Certificate);
    }
}
