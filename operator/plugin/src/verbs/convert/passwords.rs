//! Keeps the passwords of a cluster that moves with its data. pgherd would otherwise generate new ones at the promotion.

use serde_json::Value;

use super::source::{Source, set};
use crate::json::Fields;

/// A password that CloudNativePG has generated. It deletes that Secret together with the Cluster, so the new cluster needs a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::verbs) struct PasswordCopy {
    pub role: String,
    pub from: String,
    pub to: String,
}

/// Gives each role that can log in either the copy of its generated password, or the policy that leaves its password alone.
pub(super) fn keep(source: &Source, spec: &mut Value, name: &str, owner: &str) -> Vec<PasswordCopy> {
    let mut copies = Vec::new();
    for role in spec["roles"].as_array_mut().into_iter().flatten() {
        if role["login"] == false || role.get("passwordSecretRef").is_some() {
            continue;
        }
        let ending = match role.text("name") {
            known if known == owner => "app",
            "postgres" => "superuser",
            _ => {
                set(role, "passwordPolicy", "External");
                continue;
            }
        };
        let (from, to) = (format!("{}-{ending}", source.document.name()), format!("{name}-{ending}-password"));
        set(role, "passwordSecretRef.name", to.as_str());
        copies.push(PasswordCopy { role: role.text("name").to_owned(), from, to });
    }
    copies
}
