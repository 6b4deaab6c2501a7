//! Finds the rules of `pgHba` that are refused, and those that don't do what they seem to say.

use super::names::{Field, MAX_NAME_BYTES, Name, Names};
use crate::agent_api::{HbaEntry, REPLICATION_ROLE};

/// A longer list is refused, so that it stays below the longest field that early releases of PostgreSQL 15 accept.
const MAX_LIST_BYTES: usize = 250;

const FIELDS: [(Field, &str); 2] = [(Field::Database, "database"), (Field::User, "user")];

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
        // Such a rule would match nobody, and a later rule would admit those whom it should keep out.
        if ["reject", "cert"].contains(&entry.method.as_str()) {
            for (field, word) in FIELDS {
                if let Some((name, form)) = list_plain(entry, field).find_map(|name| Some((name, name_form(name)?))) {
                    refuse(
                        word,
                        format!("{name} would count as a name, and not as {form}"),
                        "list the names, or name a group as +NAME",
                    );
                }
            }
        }
        if entry.database == "replication" {
            refuse(
                "database",
                "pgherd makes the entries for replication".to_owned(),
                "leave the entry out: replicas need none",
            );
        }
        if entry.user == REPLICATION_ROLE {
            refuse("user", format!("pgherd makes the entries for the role {}", entry.user), "use a role of your own");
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
    let is_too_long = |part: &str| part.trim().trim_start_matches('+').len() > MAX_NAME_BYTES;
    if name.len() > MAX_LIST_BYTES || name.split(',').any(is_too_long) {
        return Some(format!("a name may have {MAX_NAME_BYTES} bytes, and a list {MAX_LIST_BYTES}"));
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

fn list_plain(entry: &HbaEntry, field: Field) -> impl Iterator<Item = &str> {
    Names::of(entry, field)
        .parts
        .into_iter()
        .filter_map(|name| if let Name::Plain(name) = name { Some(name) } else { None })
}

/// What PostgreSQL would take this name for, if pgherd lacks that form.
fn name_form(name: &str) -> Option<&'static str> {
    match name.chars().next()? {
        '/' => Some("a regular expression"),
        '@' => Some("a file"),
        _ => None,
    }
}

/// A sentence for each name that has a special meaning in PostgreSQL, but not here.
#[must_use]
pub fn list_lacking_forms(entries: &[HbaEntry]) -> Vec<String> {
    let mut sentences = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        for (field, word) in FIELDS {
            for name in list_plain(entry, field) {
                let why = match (field, name, name_form(name)) {
                    (_, _, Some(form)) => format!("counts as a name, and not as {form}: list the names"),
                    (Field::Database, "replication", _) | (Field::User, REPLICATION_ROLE, _) => {
                        "has no effect on replication, whose rules pgherd writes: leave it out".to_owned()
                    }
                    _ => continue,
                };
                sentences.push(format!("spec.postgresql.pgHba[{index}].{word}: {name} {why}"));
            }
        }
    }
    sentences
}

#[cfg(test)]
mod tests {
    use super::{super::tests::entry, *};

    #[test]
    fn only_forms_that_pgherd_lacks_get_a_warning() {
        let entries = [entry("sameuser, a", "+staff,b", "all", "md5"), entry("a,@file", "/^x", "all", "md5")];
        assert_eq!(validate_hba(&entries), Ok(()));
        let fields: Vec<String> =
            list_lacking_forms(&entries).iter().map(|text| text.split(' ').take(2).collect()).collect();
        assert_eq!(fields, ["spec.postgresql.pgHba[1].database:@file", "spec.postgresql.pgHba[1].user:/^x"]);
    }

    #[test]
    fn trust_and_replication_and_odd_addresses_are_refused() {
        for (bad, field) in [
            (entry("all", "all", "all", "trust"), "method"),
            (entry("all", REPLICATION_ROLE, "all", "cert"), "user"),
            (entry("replication", "all", "all", "cert"), "database"),
            (entry("all", "all", "10.0.0.0", "cert"), "address"),
            (entry("all", "all", "10.0.0.0/33", "cert"), "address"),
            (entry("all", "app, /^ops_", "all", "reject"), "user"),
            (entry("@internal", "all", "all", "cert"), "database"),
            (entry("", "all", "all", "cert"), "database"),
        ] {
            let errors = validate_hba(&[bad]).expect_err(field);
            assert_eq!(errors.iter().map(|error| error.field).collect::<Vec<_>>(), [field]);
        }
        assert_eq!(validate_hba(&[entry("shop", "app", "fd00::/8", "scram-sha-256")]), Ok(()));
    }
}
