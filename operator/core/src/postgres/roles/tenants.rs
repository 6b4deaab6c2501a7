//! The boundary between the namespaces that share a cluster. A tenant is a namespace other than the cluster's.
//!
//! A tenant's role has a comment that names the namespace, and a database belongs to the namespace of its owner. An ordinary role can't
//! change that comment, and it is part of the data, so it survives restores, upgrades, migrations and objects that are created again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::postgres::quote::{quote_identifier, quote_literal};

/// Agents that don't know the boundary don't have this path, so they refuse a tenant's request instead of applying it.
pub const PATH: &str = "/v1/tenant-roles";
/// The comment of a tenant's role is this text, followed by the namespace.
pub const COMMENT_PREFIX: &str = "pgherd.dev/namespace=";
/// The group of all roles that belong to no tenant. It may connect where `PUBLIC` could before the first tenant came.
pub const LOCAL_GROUP: &str = "pgherd_local";

/// Names of roles and databases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "the names say everything")]
pub struct Claims {
    pub roles: BTreeSet<String>,
    pub databases: BTreeSet<String>,
}

impl Claims {
    /// There are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.roles.is_empty() && self.databases.is_empty()
    }
}

/// Whose a role or a database is, seen from the namespace that asks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Belonging {
    /// It does not exist.
    Absent,
    /// It belongs to that namespace.
    Own,
    /// It belongs to another namespace, which may be the cluster's.
    Foreign,
}

impl Belonging {
    /// Of a role that exists and has this comment.
    #[must_use]
    pub fn of(comment: Option<&str>, tenant: Option<&str>) -> Self {
        if comment.and_then(|comment| comment.strip_prefix(COMMENT_PREFIX)) == tenant {
            Self::Own
        } else {
            Self::Foreign
        }
    }
}

/// Gives the role to the tenant. It runs in the transaction that creates the role.
#[must_use]
pub fn render_comment(role: &str, tenant: &str) -> String {
    format!("COMMENT ON ROLE {} IS {}", quote_identifier(role), quote_literal(&format!("{COMMENT_PREFIX}{tenant}")))
}

/// A tenant must not create a role that pgherd may later take for one of its own.
#[must_use]
pub fn is_reserved(role: &str) -> bool {
    role.starts_with("pgherd_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_belongs_to_the_namespace_in_its_comment_and_otherwise_to_the_clusters() {
        for (comment, tenant, expected) in [
            (None, None, Belonging::Own),
            (Some("the wiki's role"), None, Belonging::Own),
            (Some("pgherd.dev/namespace=wiki"), Some("wiki"), Belonging::Own),
            (Some("pgherd.dev/namespace=wiki"), None, Belonging::Foreign),
            (Some("pgherd.dev/namespace=wiki-2"), Some("wiki"), Belonging::Foreign),
            (Some("wiki"), Some("wiki"), Belonging::Foreign),
            (None, Some("wiki"), Belonging::Foreign),
        ] {
            assert_eq!(Belonging::of(comment, tenant), expected, "{comment:?} {tenant:?}");
        }
    }
}
