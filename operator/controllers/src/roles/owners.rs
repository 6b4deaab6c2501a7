//! Which Secrets of a cluster go with it, or with a PostgresRole: an owner reference says so. Secrets are made without one; it is given and taken here
//! alone, whether or not the cluster has a primary.

use std::collections::{BTreeMap, btree_map::Entry};

use k8s_openapi::{
    api::core::v1::Secret,
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use kube::{Resource, ResourceExt};
use pgherd_crds::{
    PostgresCluster, PostgresRole, names,
    v1alpha1::{postgres_cluster::ClusterDeletionPolicy, postgres_role::RoleDeletionPolicy},
};

use crate::{
    context::Context,
    declared_roles::{declare_cluster_role, declare_role},
    kubernetes::{events::EventType, owner::controller_reference},
    pod::{extras::PodExtras, tracking::plan_untracking},
    postgres_cluster::deletion::{is_of_cluster, plan_owner},
    telemetry::error_chain,
};

/// Secrets by name, and what each goes with.
type Owners = BTreeMap<String, Option<OwnerReference>>;

/// All Secrets that pgherd makes for the cluster. `roles` are its PostgresRoles.
fn plan_all<'a>(cluster: &PostgresCluster, roles: impl IntoIterator<Item = &'a PostgresRole>) -> Owners {
    let name = cluster.name_any();
    let of_cluster = find_cluster(cluster);
    let own = [names::app_secret(&name), names::ca_secret(&name), names::tls_secret(&name)];
    let declared = cluster.spec.roles.iter().flatten().flat_map(|role| declare_cluster_role(&name, role).secrets);
    let migrates =
        cluster.spec.migration.is_some() || cluster.status.as_ref().is_some_and(|status| status.migration.is_some());
    let of_migration = migrates.then(|| names::migration_secret(&name));
    let names = own.into_iter().chain(of_migration).chain(declared.map(|secret| secret.name));
    let mut owners: Owners = names.map(|name| (name, of_cluster.clone())).collect();
    let mut roles: Vec<&PostgresRole> = roles.into_iter().collect();
    // Of two that declare one role, the older one has it.
    roles.sort_by_key(|role| (role.metadata.creation_timestamp.as_ref().map(|time| time.0), role.name_any()));
    for (name, owner) in roles.into_iter().flat_map(|role| plan_role(cluster, role)) {
        if let Entry::Vacant(entry) = owners.entry(name) {
            entry.insert(owner);
        }
    }
    owners
}

/// The Secrets of a PostgresRole: they go with the cluster where everything does, else with the role where that is dropped.
fn plan_role(cluster: &PostgresCluster, role: &PostgresRole) -> Owners {
    let owner = find_cluster(cluster).or_else(|| find_role_owner(role));
    let secrets = declare_role(&role.name_any(), &role.spec).secrets;
    secrets.into_iter().map(|secret| (secret.name, owner.clone())).collect()
}

/// The role owns its Secrets if it is dropped with its object. The cluster alone controls a Secret.
pub(super) fn find_role_owner(role: &PostgresRole) -> Option<OwnerReference> {
    let is_dropped = role.spec.deletion_policy == Some(RoleDeletionPolicy::Delete);
    controller_reference(role).filter(|_| is_dropped).map(|owner| OwnerReference { controller: None, ..owner })
}

fn find_cluster(cluster: &PostgresCluster) -> Option<OwnerReference> {
    let goes = cluster.spec.deletion_policy == Some(ClusterDeletionPolicy::Delete);
    controller_reference(cluster).filter(|_| goes)
}

/// Gives and takes the references. What fails is tried again with the next look.
pub(super) async fn keep_owners(context: &Context, cluster: &PostgresCluster) {
    let name = cluster.name_any();
    let roles = context.stores.postgres_roles.of_cluster(&cluster.namespace().unwrap_or_default(), &name);
    let (book, now) = (&context.roles, context.clock.now());
    let mut kept = Vec::new();
    for (secret, owner) in plan_all(cluster, roles.iter().map(|role| &**role)) {
        let owner_uid = owner.as_ref().map(|owner| owner.uid.clone());
        if book.is_settled(cluster, &secret, owner_uid.as_ref(), now) {
            continue;
        }
        match settle(context, cluster, &secret, owner.as_ref()).await {
            Ok(None) => {}
            Ok(Some(found)) => {
                book.note_owner(cluster, &secret, owner_uid, now);
                let made = |meta: &ObjectMeta| meta.creation_timestamp.as_ref().map(|time| time.0);
                if made(&found) < made(&cluster.metadata) {
                    kept.push(secret);
                }
            }
            Err(error) => {
                tracing::warn!(secret, error = error_chain(&error), "a Secret does not follow deletionPolicy yet");
            }
        }
    }
    // Of a cluster that has its database it is known by now.
    let is_new = cluster.status.as_ref().is_none_or(|status| status.system_id.is_none());
    if is_new && !kept.is_empty() {
        let note = format!(
            "{}: made for an earlier PostgresCluster {name}, and used again, so that applications go on with what they have; to begin with new \
             ones, delete PostgresCluster and Secrets and apply it again",
            kept.join(", ")
        );
        context.recorder.publish(&cluster.object_ref(&()), EventType::Normal, "SecretsKept", "Bootstrap", &note);
    }
}

/// Gives one Secret its owner, and removes the keys by which a GitOps tool would prune it.
/// None where there is none that pgherd made: a user's is left alone.
async fn settle(
    context: &Context,
    cluster: &PostgresCluster,
    secret: &str,
    owner: Option<&OwnerReference>,
) -> kube::Result<Option<ObjectMeta>> {
    let namespace = cluster.namespace().unwrap_or_default();
    let (name, uid) = (cluster.name_any(), cluster.uid().unwrap_or_default());
    let found = context.client.get_metadata::<Secret>(&namespace, secret).await?;
    let Some(found) = found.filter(|found| is_of_cluster(found, &name, &uid)) else { return Ok(None) };
    let untracking = plan_untracking(&found, &PodExtras::of(&cluster.spec).labels);
    for patch in plan_owner(&found, owner).into_iter().chain(untracking) {
        context.client.merge::<Secret>(&namespace, secret, patch).await?;
    }
    Ok(Some(found))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cluster(policy: &str) -> PostgresCluster {
        serde_json::from_value(json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster",
            "metadata": {"name": "shop", "namespace": "web", "uid": "c"},
            "spec": {"instances": 1, "storage": {"size": "1Gi"}, "deletionPolicy": policy, "roles": [{"name": "wiki"}]}}))
        .unwrap()
    }

    fn role(name: &str, second: u32, policy: &str) -> PostgresRole {
        serde_json::from_value(json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresRole",
            "metadata": {"name": name, "namespace": "web", "uid": name, "creationTimestamp": format!("2026-01-01T00:00:0{second}Z")},
            "spec": {"clusterRef": {"name": "shop"}, "name": "chat", "deletionPolicy": policy}}))
        .unwrap()
    }

    /// Each Secret with the UID of its owner.
    fn plan(policy: &str, roles: &[PostgresRole]) -> Vec<(String, String)> {
        let uid = |owner: Option<OwnerReference>| owner.map_or_else(|| "-".to_owned(), |owner| owner.uid);
        plan_all(&cluster(policy), roles).into_iter().map(|(name, owner)| (name, uid(owner))).collect()
    }

    fn expect(owner: &str, of_chat: &str) -> Vec<(String, String)> {
        let each = [
            ("shop-app", owner),
            ("shop-ca", owner),
            ("shop-chat-app", of_chat),
            ("shop-tls", owner),
            ("shop-wiki-app", owner),
        ];
        each.map(|(name, owner)| (name.to_owned(), owner.to_owned())).into()
    }

    #[test]
    fn secrets_go_with_a_cluster_that_takes_everything_and_else_stay() {
        let stays = role("one", 1, "Retain");
        assert_eq!(plan("Retain", std::slice::from_ref(&stays)), expect("-", "-"));
        assert_eq!(plan("Forbid", std::slice::from_ref(&stays)), expect("-", "-"));
        assert_eq!(plan("Delete", &[stays]), expect("c", "c"));
    }

    #[test]
    fn the_secret_of_a_role_that_is_dropped_goes_with_it_unless_an_older_one_has_the_role() {
        assert_eq!(plan("Retain", &[role("one", 1, "Delete")]), expect("-", "one"));
        assert_eq!(plan("Delete", &[role("one", 1, "Delete")]), expect("c", "c"));
        assert_eq!(plan("Retain", &[role("two", 2, "Delete"), role("one", 1, "Retain")]), expect("-", "-"));
    }
}
