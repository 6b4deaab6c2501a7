//! The boundary between the namespaces that share a cluster. A tenant is a namespace other than the cluster's.
//!
//! A tenant's role is a member of its namespace's group, and a database belongs to the namespace of its owner. An ordinary role can't
//! leave that group, and it is part of the data, so it survives restores, upgrades, migrations and objects that are created again.
//!
//! A comment that names a namespace moves the role into that namespace's group. A new role of a tenant is created with it,
//! and joins the group later. Any other comment changes nothing.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::RolesRequest;
use crate::postgres::quote::{quote_identifier, quote_literal};

/// A tenant's request has its own path, so that only an agent which knows the boundary can apply it.
pub const PATH: &str = "/v1/tenant-roles";
/// The comment of a tenant's role is this text, followed by the namespace.
pub const COMMENT_PREFIX: &str = "pgherd.dev/namespace=";
/// The name of a tenant's group begins with this. The group has no rights.
pub const GROUP_PREFIX: &str = "pgherd_tenant_";
/// PostgreSQL cuts a longer name.
const LONGEST_NAME: usize = 63;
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

/// What PostgreSQL has that says whose a role is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantMarks {
    /// The role's name.
    pub role: String,
    /// Its comment.
    pub comment: Option<String>,
    /// The tenants' groups of which it is a direct member.
    pub groups: Vec<String>,
}

impl TenantMarks {
    /// The group of the role's tenant, or None if the role belongs to `home`, which is the cluster's namespace.
    #[must_use]
    pub fn find_group(&self, home: &str) -> Option<String> {
        if self.role.starts_with(GROUP_PREFIX) {
            return Some(self.role.clone());
        }
        let named = self.comment.as_deref().and_then(|comment| comment.strip_prefix(COMMENT_PREFIX));
        named.map(name_group).or_else(|| self.groups.first().cloned()).filter(|group| *group != name_group(home))
    }

    /// `spec.roles` may also take a role whose namespace is no tenant of this cluster, as in a restored copy.
    #[must_use]
    pub fn judge(&self, request: &RolesRequest, home: &str) -> Belonging {
        let group = self.find_group(home);
        let is_abandoned = |admitted: &Vec<String>| admitted.iter().all(|tenant| Some(name_group(tenant)) != group);
        if group == request.tenant.as_deref().map(name_group) || request.admitted.as_ref().is_some_and(is_abandoned) {
            Belonging::Own
        } else {
            Belonging::Foreign
        }
    }

    /// Why a foreign role is refused, and what helps.
    #[must_use]
    pub fn explain_refusal(&self, request: &RolesRequest, home: &str) -> String {
        let group = self.find_group(home);
        let owner = group.as_deref().and_then(|group| group.strip_prefix(GROUP_PREFIX)).unwrap_or(home);
        let statement = render_comment(&self.role, request.tenant.as_deref().unwrap_or(home));
        format!(
            "the role \"{}\" belongs to another namespace, {owner}: choose another name, or let a superuser hand it over with {statement}",
            self.role
        )
    }
}

/// A name that would be too long ends with a hash. No namespace has an underscore, so that name can't be the one of another namespace.
fn name_group(namespace: &str) -> String {
    let name = format!("{GROUP_PREFIX}{namespace}");
    if name.len() <= LONGEST_NAME {
        return name;
    }
    let hash = hex::encode(&Sha256::digest(namespace)[..10]);
    format!("{}_{hash}", &name[..name.floor_char_boundary(LONGEST_NAME - hash.len() - 1)])
}

/// Gives the role to a namespace. It runs in the transaction that creates a tenant's role.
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
    fn a_role_belongs_to_the_namespace_that_its_comment_names_and_otherwise_to_that_of_its_group() {
        for (comment, group, tenant, expected) in [
            (None, None, None, Belonging::Own),
            (Some("the wiki's role"), None, None, Belonging::Own),
            (Some("pgherd.dev/namespace=wiki"), None, Some("wiki"), Belonging::Own),
            (Some("pgherd.dev/namespace=wiki"), None, None, Belonging::Foreign),
            (Some("pgherd.dev/namespace=wiki-2"), Some("wiki"), Some("wiki"), Belonging::Foreign),
            (Some("pgherd.dev/namespace=home"), Some("wiki"), None, Belonging::Own),
            (Some("the wiki's role"), Some("wiki"), Some("wiki"), Belonging::Own),
            (None, Some("wiki"), None, Belonging::Foreign),
            (None, Some("home"), None, Belonging::Own),
            (Some("wiki"), None, Some("wiki"), Belonging::Foreign),
            (None, None, Some("wiki"), Belonging::Foreign),
        ] {
            let groups = group.into_iter().map(name_group).collect();
            let marks = TenantMarks { role: "wiki".into(), comment: comment.map(String::from), groups };
            let request = RolesRequest { tenant: tenant.map(String::from), ..RolesRequest::default() };
            assert_eq!(marks.judge(&request, "home"), expected, "{marks:?} {tenant:?}");
        }
    }

    #[test]
    fn the_spec_takes_a_role_only_from_a_namespace_that_is_no_tenant() {
        let marks = TenantMarks { groups: vec![name_group("wiki")], ..TenantMarks::default() };
        let judge = |tenant: &str| {
            marks.judge(&RolesRequest { admitted: Some(vec![tenant.into()]), ..RolesRequest::default() }, "home")
        };
        assert_eq!((judge("wiki"), judge("chat")), (Belonging::Foreign, Belonging::Own));
    }

    #[test]
    fn the_stored_names_of_groups_never_change() {
        assert_eq!(name_group("team-a"), "pgherd_tenant_team-a");
        assert_eq!(name_group(&"a".repeat(63)), "pgherd_tenant_aaaaaaaaaaaaaaaaaaaaaaaaaaaa_7d3e74a05d7db15bce4a");
    }
}
