//! Finds out whether the old cluster admits clients without TLS. CloudNativePG ends `pg_hba.conf` with a rule that does.

use serde_json::Value;

use super::source::{Field, FieldVerdict, set};

/// A rule with one of these addresses is meant for every client.
const EVERYWHERE: [&str; 3] = ["all", "0.0.0.0/0", "::/0"];

/// The words of a rule, without its comment.
pub(super) fn split_rule(line: &str) -> Vec<&str> {
    line.split_whitespace().take_while(|word| !word.starts_with('#')).collect()
}

/// Lets the applications of a cluster that moves connect as they do today. Returns whether they need TLS.
pub(super) fn keep_clients(old: &Field<'_>, spec: &mut Value) -> bool {
    let rules = old.get("postgresql.pg_hba").items();
    let rules: Vec<_> = rules.iter().map(|rule| (rule, split_rule(rule.value.as_str().unwrap_or_default()))).collect();
    let closing = rules.iter().position(|(_, words)| rejects_all_without_tls(words));
    let (before, _) = rules.split_at(closing.unwrap_or(rules.len()));
    if closing.is_some() && !before.iter().any(|(_, words)| admits_without_tls(words)) {
        return true;
    }
    set(spec, "tls.mode", "Optional");
    for (rule, words) in &rules {
        if matches!(words[..], ["hostnossl", .., "reject"]) {
            rule.refuse(
                "pgherd demands TLS of all clients or of none, and the new cluster admits clients without it. If all of your \
                 clients use TLS, remove tls.mode.",
            );
        }
    }
    for (rule, words) in before.iter().filter(|_| closing.is_some()) {
        if matches!(words[..], ["hostssl", database, _, _, "scram-sha-256" | "md5"] if database != "replication") {
            rule.note(FieldVerdict::Differs, "With tls.mode: Optional, this rule also admits clients without TLS.");
        }
    }
    false
}

fn rejects_all_without_tls(words: &[&str]) -> bool {
    matches!(words, ["host" | "hostnossl", "all", "all", address, "reject"] if EVERYWHERE.contains(address))
}

fn admits_without_tls(words: &[&str]) -> bool {
    matches!(words, ["host" | "hostnossl" | "hostnogssenc", database, .., last] if *database != "replication" && *last != "reject")
}
