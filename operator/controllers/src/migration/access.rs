//! How the two servers reach each other. PostgresClusters get a role for it; of any other server the user says how it is reached.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::ResourceExt;
use pgherd_core::{
    agent_api::{POSTGRES_PORT, ServerAccess},
    postgres::roles::MIGRATION_ROLE,
};
use pgherd_crds::{PostgresCluster, names, v1alpha1::postgres_cluster::MigrationStatus};

use super::{MigrationRoundError, login::make_login};
use crate::{context::Context, declared_roles::ConnectionSecret, lifecycle::count_instances};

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
) -> Result<Result<Accesses, String>, MigrationRoundError> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    // One password for both servers, in the Secret of this cluster.
    let secret = names::migration_secret(&name);
    let connection = ConnectionSecret { name: secret.clone(), database: "postgres".to_owned() };
    if let Err(why) = make_login(context, cluster, None, vec![connection]).await? {
        return Ok(Err(why));
    }
    let Some(password) = read(context, &namespace, &secret).await?.remove("password") else {
        return Ok(Err(format!("the Secret {secret} has no password")));
    };
    let source = match (&from.cluster, &from.connection_secret) {
        (Some(name), _) => match context.stores.clusters.get(&namespace, name) {
            Some(source) => make_login(context, &source, Some(secret), Vec::new())
                .await?
                .and_then(|()| describe(context, &source, &password)),
            // The end must not wait for a cluster that is gone: the login here would stay.
            None if cluster.spec.migration.is_none() => Ok(ServerAccess { uri: String::new(), ca: None }),
            None => Err(format!("there is no PostgresCluster {name}: correct spec.migration.from.clusterRef")),
        },
        (None, Some(name)) => {
            let mut keys = read(context, &namespace, name).await?;
            let uri = keys.remove("uri").ok_or_else(|| {
                format!("the Secret {name} of spec.migration.from.connectionSecretRef needs the keys uri and ca.crt")
            });
            uri.map(|uri| ServerAccess { uri, ca: keys.remove("ca.crt") })
        }
        (None, None) => Err("spec.migration.from names no server".to_owned()),
    };
    Ok(source.and_then(|source| Ok(Accesses { source, own: describe(context, cluster, &password)? })))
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

/// The texts of a Secret; none where there is no such Secret.
async fn read(context: &Context, namespace: &str, name: &str) -> Result<BTreeMap<String, String>, MigrationRoundError> {
    let found = context.client.get::<Secret>(namespace, name).await.map_err(|source| MigrationRoundError::Request {
        verb: "read the Secret",
        name: name.to_owned(),
        source: Box::new(source),
    })?;
    let data = found.and_then(|secret| secret.data).unwrap_or_default();
    let text = |(key, value): (String, ByteString)| {
        let text = String::from_utf8(value.0).ok()?;
        Some((key, text.trim_end_matches(['\n', '\r']).to_owned()))
    };
    Ok(data.into_iter().filter_map(text).collect())
}
