//! Counts the clients that were refused for connecting without TLS.
//!
//! By default libpq tries again without TLS after any refusal, for example of a wrong password. That second attempt is not counted: such
//! a client can use TLS, and allowing plain connections would not help it.

use std::{collections::VecDeque, time::Duration};

use pgherd_core::agent_api::{PlainRefusals, REPLICATION_ROLE};

use crate::{base::clock::Boottime, postgres::sql::SUPERUSER};

/// A client's second attempt follows its first within this time.
const RETRIES_WITHIN: Duration = Duration::from_secs(10);
/// So many refused logins are remembered.
const MAX_REFUSED: usize = 256;

#[derive(Debug, Default)]
pub(super) struct PlainClients {
    pub(super) refusals: PlainRefusals,
    /// Recently refused logins over TLS, by user if PostgreSQL names one. Its messages about passwords don't name the host.
    refused: VecDeque<(Option<String>, Boottime)>,
}

impl PlainClients {
    /// Takes in the message of a FATAL error.
    pub(super) fn note(&mut self, message: &str, now: Boottime) {
        self.refused.retain(|(_, at)| now.since(*at) < RETRIES_WITHIN);
        let (message, user) = (message.trim_end(), find_user(message));
        if let Some(client) = find_plain_client(message) {
            match self.refused.iter().position(|(refused, _)| refused.is_none() || refused.as_deref() == user) {
                Some(first_attempt) => _ = self.refused.remove(first_attempt),
                None => self.refusals = PlainRefusals { count: self.refusals.count.saturating_add(1), last: client },
            }
        } else if is_refused_over_tls(message) && self.refused.len() < MAX_REFUSED {
            self.refused.push_back((user.map(str::to_owned), now));
        }
    }
}

/// The messages of `auth.c`.
fn is_refused_over_tls(message: &str) -> bool {
    message.contains("authentication failed for user ")
        || message.ends_with(", SSL encryption")
        || message.ends_with("connection requires a valid client certificate")
}

fn find_user(message: &str) -> Option<&str> {
    message.split_once(" user \"")?.1.split('"').next()
}

/// `pg_hba.conf rejects connection for host "10.0.0.7", user "app", database "app", no encryption`. The superuser and replicas need TLS in
/// any case.
fn find_plain_client(message: &str) -> Option<String> {
    let is_refusal = ["pg_hba.conf rejects ", "no pg_hba.conf entry "].iter().any(|words| message.starts_with(words));
    let (_, client) = message.strip_suffix(", no encryption").filter(|_| is_refusal)?.split_once(" for host ")?;
    let is_own = matches!(find_user(message), Some(SUPERUSER | REPLICATION_ROLE));
    (!is_own && !message.contains("replication connection")).then(|| format!("host {client}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected(user: &str, end: &str) -> String {
        format!(r#"pg_hba.conf rejects connection for host "10.0.0.7", user "{user}", database "app", {end}"#)
    }

    /// Each message comes with its second.
    fn count(messages: &[(u64, &str)]) -> PlainRefusals {
        let mut clients = PlainClients::default();
        for (second, message) in messages {
            clients.note(message, Boottime(second * 1_000_000_000));
        }
        clients.refusals
    }

    #[test]
    fn a_client_without_tls_is_counted_and_whoever_needs_tls_in_any_case_is_not() {
        let last = r#"host "10.0.0.7", user "app", database "app""#.to_owned();
        assert_eq!(count(&[(0, &rejected("app", "no encryption\n"))]), PlainRefusals { count: 1, last });
        let replica = "pg_hba.conf rejects replication connection for host \"x\", user \"a\", no encryption";
        for message in [&rejected("app", "SSL encryption"), &rejected("postgres", "no encryption"), replica] {
            assert!(count(&[(0, message)]).is_empty(), "{message}");
        }
    }

    #[test]
    fn the_second_attempt_of_a_client_that_was_refused_over_tls_is_not_counted() {
        let (plain, password) = (&rejected("app", "no encryption"), r#"password authentication failed for user "app""#);
        for first in [password, &rejected("app", "SSL encryption"), "connection requires a valid client certificate"] {
            assert_eq!(count(&[(0, first), (0, first), (1, plain), (1, plain)]).count, 0, "{first}");
        }
        assert_eq!(count(&[(0, password), (1, plain), (2, plain)]).count, 1, "one refusal explains one attempt");
        assert_eq!(count(&[(0, password), (1, &rejected("crm", "no encryption"))]).count, 1);
        assert_eq!(count(&[(0, password), (60, plain)]).count, 1);
    }
}
