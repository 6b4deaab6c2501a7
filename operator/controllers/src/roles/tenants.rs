//! A PostgresRole whose cluster is in another namespace. The primary's agent decides whose a role or a database is. This module knows
//! what only Kubernetes can tell: which namespaces are admitted, and who has declared a name that does not exist yet.

use std::sync::Arc;

use http::StatusCode;
use k8s_openapi::{
    api::core::v1::Secret,
    apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta},
};
use kube::{ResourceExt, api::PostParams};
use pgherd_core::postgres::roles::{Access, WantedRole, tenants::Claims};
use pgherd_crds::{PostgresCluster, PostgresRole, v1alpha1::postgres_cluster::NetworkClient};

use crate::{
    context::Context,
    declared_roles::{declare_cluster_role, declare_role, find_app_database},
};

/// Kubernetes gives each namespace this label, with its name as the value.
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

pub(super) fn is_admitted(cluster: &PostgresCluster, role: &PostgresRole) -> bool {
    role.tenant().is_none_or(|tenant| cluster.spec.role_namespaces.iter().flatten().any(|admitted| admitted == tenant))
}

/// The names that this role declares, and that another namespace has declared first. Without them, the faster of two objects would get a
/// name in a new cluster, or after a restore to an earlier time.
pub(super) fn find_claims(context: &Context, cluster: &PostgresCluster, role: &PostgresRole) -> Claims {
    if cluster.spec.role_namespaces.is_none() {
        return Claims::default();
    }
    let all: Vec<Arc<PostgresRole>> =
        context.list_all().flat_map(|context| context.stores.postgres_roles.all()).collect();
    decide_claims(cluster, role, all.iter().map(|other| &**other))
}

fn decide_claims<'a>(
    cluster: &PostgresCluster,
    role: &PostgresRole,
    all: impl Iterator<Item = &'a PostgresRole>,
) -> Claims {
    let declare = |role: &PostgresRole| declare_role(&role.name_any(), &role.spec).wanted;
    let age = |role: &PostgresRole| (role.creation_timestamp().map(|time| time.0), role.namespace());
    let is_earlier = |other: &&PostgresRole| {
        (other.cluster_namespace(), &other.spec.cluster_ref.name)
            == (role.cluster_namespace(), &role.spec.cluster_ref.name)
            && other.tenant() != role.tenant()
            && is_admitted(cluster, other)
            && age(other) < age(role)
    };
    let mut earlier: Vec<WantedRole> = all.filter(is_earlier).map(declare).collect();
    let mut claims = Claims::default();
    if role.tenant().is_some() {
        earlier.extend(
            cluster.spec.roles.iter().flatten().map(|own| declare_cluster_role(&cluster.name_any(), own).wanted),
        );
        claims.databases.insert(find_app_database(&cluster.spec).to_owned());
    }
    for other in earlier {
        let owned = other.databases.into_iter().filter(|database| database.access == Access::Owner);
        claims.databases.extend(owned.map(|database| database.name));
        claims.roles.insert(other.name);
    }
    let wanted = declare(role);
    claims.roles.retain(|name| *name == wanted.name);
    claims.databases.retain(|name| wanted.databases.iter().any(|database| database.name == *name));
    claims
}

/// A hint, if the cluster's NetworkPolicy surely admits no pod of the tenant. The operator may not read the labels of namespaces.
pub(super) fn find_network_hint(cluster: &PostgresCluster, tenant: &str) -> Option<String> {
    let clients = cluster.spec.network_policy.as_ref()?.clients.as_ref()?;
    let may_admit = |client: &NetworkClient| {
        client.ip_block.is_some()
            || client.namespace_selector.as_ref().is_some_and(|selector| may_select(selector, tenant))
    };
    (!clients.iter().any(may_admit)).then(|| {
        format!("its pods can't connect, because the cluster's spec.networkPolicy.clients does not admit the namespace {tenant}")
    })
}

fn may_select(selector: &LabelSelector, namespace: &str) -> bool {
    let by_label = selector.match_labels.as_ref().and_then(|labels| labels.get(NAME_LABEL));
    let mut lists =
        selector.match_expressions.iter().flatten().filter(|rule| rule.key == NAME_LABEL && rule.operator == "In");
    by_label.is_none_or(|name| name == namespace)
        && lists.all(|rule| rule.values.iter().flatten().any(|name| name == namespace))
}

/// Whether the namespace is being deleted. The operator may not read namespaces, but the API server refuses to create anything in such a one.
/// It checks that before the object itself. The Secret of this dry run has an invalid name, so no policy or quota gets to refuse it.
pub(super) async fn is_being_deleted(context: &Context, namespace: &str) -> kube::Result<bool> {
    let metadata =
        ObjectMeta { name: Some("pgherd-".to_owned()), namespace: Some(namespace.to_owned()), ..ObjectMeta::default() };
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    match context.client.create(&Secret { metadata, ..Secret::default() }, &dry_run).await {
        Ok(_) => Ok(false),
        Err(kube::Error::Api(status)) if status.code == StatusCode::UNPROCESSABLE_ENTITY => Ok(false),
        Err(kube::Error::Api(status)) => {
            let mut causes = status.details.iter().flat_map(|details| &details.causes);
            let is_terminating = causes.any(|cause| cause.reason == "NamespaceTerminating");
            if is_terminating { Ok(true) } else { Err(kube::Error::Api(status)) }
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::test_support::cluster;

    fn role(namespace: &str, second: u32, name: &str, database: &str) -> PostgresRole {
        serde_json::from_value(json!({
            "apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresRole",
            "metadata": {"name": name, "namespace": namespace, "creationTimestamp": format!("2027-01-01T00:00:0{second}Z")},
            "spec": {"clusterRef": {"name": "shop", "namespace": "data"}, "databases": [{"name": database}]},
        }))
        .unwrap()
    }

    #[test]
    fn a_name_is_kept_for_the_admitted_namespace_that_declared_it_first() {
        let shop = cluster(
            "{instances: 1, storage: {size: 1Gi}, roleNamespaces: [a, b], roles: [{name: dba, databases: [{name: shop}]}]}",
        );
        let all =
            [role("unknown", 0, "chat", "chat"), role("a", 1, "wiki", "pages"), role("data", 2, "local", "local")];
        let claimed = |role: PostgresRole| {
            let claims = decide_claims(&shop, &role, all.iter());
            claims.roles.into_iter().chain(claims.databases).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(claimed(role("b", 5, "wiki", "pages")), "wiki pages");
        assert_eq!(claimed(role("b", 5, "local", "shop")), "local shop");
        assert_eq!(claimed(role("data", 5, "other", "pages")), "pages");
        assert_eq!(claimed(role("a", 5, "other", "pages")), "");
        assert_eq!(claimed(role("b", 0, "wiki", "pages")), "");
        assert_eq!(claimed(role("b", 5, "chat", "chat")), "");
    }

    #[test]
    fn the_network_hint_is_given_only_if_no_entry_can_admit_the_namespace() {
        for (clients, has_hint) in [
            ("[{podSelector: {}}]", true),
            ("[{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: chat}}}]", true),
            (
                "[{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [chat]}]}}]",
                true,
            ),
            ("[{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: wiki}}}]", false),
            ("[{namespaceSelector: {matchLabels: {team: docs}}}]", false),
        ] {
            let shop =
                cluster(&format!("{{instances: 1, storage: {{size: 1Gi}}, networkPolicy: {{clients: {clients}}}}}"));
            assert_eq!(find_network_hint(&shop, "wiki").is_some(), has_hint, "{clients}");
        }
    }
}
