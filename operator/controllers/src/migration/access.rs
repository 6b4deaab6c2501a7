//! How the two servers reach each other. PostgresClusters get a role for it; of any other server the user says how it is reached.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::ResourceExt;
use pgherd_core::{
    agent_api::{POSTGRES_PORT, ServerAccess},
    postgres::roles::{MIGRATION_ROLE, WantedRole},
    text_file,
};
use pgherd_crds::{PostgresCluster, names, v1alpha1::postgres_cluster::MigrationStatus};

use super::{MigrationReconcileError, login::make_login};
use crate::{
    context::Context,
    declared_roles::ConnectionSecret,
    kubernetes::primary::find_primary,
    lifecycle::count_instances,
    roles::{keep::RolesError, passwords::find_coming_password},
    source_server::clients::list_declared,
};

/// Both ways.
pub(super) struct Accesses {
    pub(super) source: ServerAccess,
    pub(super) own: ServerAccess,
}

/// How they reach each other, or what is missing for that.
pub(super) async fn find_access(
    context: &Context,
    cluster: &PostgresCluster,
    from: &MigrationStatus,
) -> Result<Result<Accesses, String>, MigrationReconcileError> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    // One password for both servers, in the Secret of this cluster.
    let secret = names::migration_secret(&name);
    let connection = ConnectionSecret { name: secret.clone(), database: "postgres".to_owned() };
    if let Err(why) = make_login(context, cluster, None, vec![connection]).await? {
        return Ok(Err(why));
    }
    let keys = read(context, &namespace, &secret).await?;
    let Ok(Some(password)) = decode(&secret, &keys, "password") else {
        return Ok(Err(format!("the Secret {secret} has no password")));
    };
    // Neither the end nor a forced move may wait for a source that is gone.
    let is_forced = super::force::is_forced(cluster.spec.migration.as_ref(), from);
    let gone = || Ok(ServerAccess { uri: String::new(), ca: None });
    let source = match (&from.cluster, &from.connection_secret) {
        (Some(name), _) => match context.stores.clusters.get(&namespace, name) {
            Some(source) if is_forced && find_primary(&context.stores, &source).is_none() => gone(),
            // Its login exists since the copy. If the source still answers, the move should close it.
            Some(source) if is_forced && from.phase.is_begun() => describe(context, &source, &password),
            Some(source) => make_login(context, &source, Some(secret), Vec::new())
                .await?
                .and_then(|()| describe(context, &source, &password)),
            None if is_forced || cluster.spec.migration.is_none() => gone(),
            None => Err(format!("there is no PostgresCluster {name}: correct spec.migration.from.clusterRef")),
        },
        (None, Some(name)) => match read(context, &namespace, name).await? {
            keys if is_forced && keys.is_empty() => gone(),
            keys => describe_server(name, &keys),
        },
        (None, None) => Err("spec.migration.from names no server".to_owned()),
    };
    Ok(source.and_then(|source| Ok(Accesses { source, own: describe(context, cluster, &password)? })))
}

/// Gives the roles the passwords from their `passwordSecretRef`, so that the agent can compare them with the source's.
pub(super) async fn add_passwords(
    context: &Context,
    cluster: &PostgresCluster,
    roles: &mut [WantedRole],
) -> Result<(), MigrationReconcileError> {
    let declared = list_declared(context, cluster);
    for role in roles {
        if let Some(declared) = declared.get(&role.name).filter(|declared| declared.password_secret.is_some()) {
            role.password = find_coming_password(context, cluster, declared).await.map_err(RolesError::from)?;
        }
    }
    Ok(())
}

fn describe_server(secret: &str, keys: &BTreeMap<String, ByteString>) -> Result<ServerAccess, String> {
    let uri = decode(secret, keys, "uri")?.ok_or_else(|| {
        format!("the Secret {secret} of spec.migration.from.connectionSecretRef needs the keys uri and ca.crt")
    })?;
    Ok(ServerAccess { uri, ca: decode(secret, keys, "ca.crt")? })
}

/// A cluster's Services may lead elsewhere, so its pods are named; the one that takes writes is the primary.
fn describe(context: &Context, cluster: &PostgresCluster, password: &str) -> Result<ServerAccess, String> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let identity = context.agents.known(&cluster.uid().unwrap_or_default()).map(|(identity, _)| identity);
    let identity = identity.ok_or_else(|| format!("{name} is still starting"))?;
    let host = |ordinal| names::pod_host(&name, &namespace, &names::pod(&name, ordinal));
    let hosts: Vec<String> =
        (0..count_instances(cluster)).map(|ordinal| format!("{}:{POSTGRES_PORT}", host(ordinal))).collect();
    let uri = format!(
        "postgresql://{MIGRATION_ROLE}:{password}@{}/postgres?target_session_attrs=read-write",
        hosts.join(",")
    );
    Ok(ServerAccess { uri, ca: Some(identity.ca_pem) })
}

/// The keys of a Secret; none where there is no such Secret.
async fn read(
    context: &Context,
    namespace: &str,
    name: &str,
) -> Result<BTreeMap<String, ByteString>, MigrationReconcileError> {
    let found = context.client.get::<Secret>(namespace, name).await.map_err(|source| {
        MigrationReconcileError::Request { verb: "read the Secret", name: name.to_owned(), source: Box::new(source) }
    })?;
    Ok(found.and_then(|secret| secret.data).unwrap_or_default())
}

fn decode(secret: &str, keys: &BTreeMap<String, ByteString>, key: &str) -> Result<Option<String>, String> {
    let text = keys.get(key).map(|value| text_file::decode(&value.0)).transpose();
    let text = text.map_err(|error| format!("the key {key} of the Secret {secret} can't be read, because {error}"))?;
    Ok(text.map(|text| text.trim_end_matches(['\n', '\r']).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_in_another_encoding_is_named_and_a_byte_order_mark_is_skipped() {
        let read = |uri: &[u8]| describe_server("old", &[("uri".to_owned(), ByteString(uri.to_vec()))].into());
        assert_eq!(read(b"\xEF\xBB\xBFhost=old\r\n").map(|access| access.uri), Ok("host=old".to_owned()));
        let refusal = read(b"\xFF\xFEh\0").err().unwrap();
        assert!(
            refusal.starts_with("the key uri of the Secret old can't be read, because it is not UTF-8"),
            "{refusal}"
        );
    }
}
