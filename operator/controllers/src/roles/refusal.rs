//! Why a PostgresRole is refused before the primary is asked. Pure.

use kube::ResourceExt;
use pgherd_core::postgres::roles::{WantedRole, why_not_ordinary};
use pgherd_crds::{PostgresCluster, PostgresRole, Reason};

use super::tenants;
use crate::connection_secret::list_bad_keys;

/// `rival` is the answer of [`find_rival`].
pub(crate) fn find_refusal(
    cluster: &PostgresCluster,
    role: &PostgresRole,
    wanted: &WantedRole,
    rival: Option<String>,
) -> Option<(Reason, String)> {
    if !tenants::is_admitted(cluster, role) {
        let (cluster, namespace) = (cluster.name_any(), role.namespace().unwrap_or_default());
        let why =
            format!("spec.roleNamespaces of the PostgresCluster {cluster} does not list the namespace {namespace}");
        return Some((Reason::NamespaceRefused, why));
    }
    if let Some(rival) = rival {
        return Some((Reason::RoleConflict, format!("{rival} declares the role {} already", wanted.name)));
    }
    if let Some((field, why)) = list_bad_keys(role.spec.definition.secret.as_ref()).first() {
        return Some((Reason::RoleRefused, format!("spec.{field}: {why}")));
    }
    why_not_ordinary(wanted).map(|why| (Reason::RoleRefused, why))
}

/// Who has declared the role before: the cluster itself, or an older PostgresRole of the same namespace. Between the cluster and a
/// tenant, the primary decides by whose the role is.
pub(crate) fn find_rival<'a>(
    cluster: &PostgresCluster,
    role: &PostgresRole,
    name: &str,
    others: impl IntoIterator<Item = &'a PostgresRole>,
) -> Option<String> {
    if role.tenant().is_none() && cluster.spec.roles.iter().flatten().any(|known| known.name == name) {
        return Some("spec.roles of the PostgresCluster".to_owned());
    }
    let age = |role: &PostgresRole| (role.metadata.creation_timestamp.as_ref().map(|time| time.0), role.name_any());
    let is_rival = |other: &&PostgresRole| {
        (other.tenant(), other.cluster_namespace(), &other.spec.cluster_ref.name)
            == (role.tenant(), role.cluster_namespace(), &role.spec.cluster_ref.name)
            && other.spec.name.clone().unwrap_or_else(|| other.name_any()) == name
            && age(other) < age(role)
    };
    others.into_iter().find(is_rival).map(|rival| format!("the PostgresRole {}", rival.name_any()))
}
