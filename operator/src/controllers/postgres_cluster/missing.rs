//! Checks that the Secrets, ConfigMaps and the ServiceAccount that pods need exist, before any pod restarts for them.

use std::time::Duration;

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::{Api, Client, ResourceExt};
use pgherd_crds::PostgresCluster;
use tokio::time::timeout;

use super::validate::{
    Problem,
    sources::{Source, list_sources},
};
use crate::{
    kubernetes::values::{Missing, find_value, read_values},
    telemetry::error_chain,
};

/// A failover may be waiting behind this check.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The result of the last check. A generation of the spec is not checked again once all was found.
#[derive(Debug, Default)]
pub struct MissingMemory {
    generation: Option<i64>,
    problems: Vec<Problem>,
}

impl MissingMemory {
    /// What the spec refers to and the namespace lacks. While the API server does not answer, the last result holds.
    pub async fn observe(&mut self, client: &Client, cluster: &PostgresCluster) -> Vec<Problem> {
        if self.generation == cluster.metadata.generation && self.problems.is_empty() {
            return Vec::new();
        }
        match timeout(TIMEOUT, find_missing(client, cluster)).await {
            Ok(Ok(problems)) => *self = Self { generation: cluster.metadata.generation, problems },
            Ok(Err(error)) => tracing::warn!(error = error_chain(&error), "failed to check what the spec refers to"),
            Err(_) => tracing::warn!("the API server did not say in time whether the objects in the spec exist"),
        }
        self.problems.clone()
    }
}

async fn find_missing(client: &Client, cluster: &PostgresCluster) -> Result<Vec<Problem>, kube::Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let checks = list_sources(cluster).into_iter().map(|source| check_source(client, &namespace, source));
    let mut problems: Vec<Problem> = try_join_all(checks).await?.into_iter().flatten().collect();
    if let Some(name) = cluster.spec.service_account.as_ref().and_then(|account| account.name.as_ref())
        && Api::<ServiceAccount>::namespaced(client.clone(), &namespace).get_opt(name).await?.is_none()
    {
        let message =
            format!("the ServiceAccount {name} does not exist in this namespace: create it, or correct the name");
        problems.push(Problem { field: "spec.serviceAccount.name".to_owned(), message, passing: false });
    }
    Ok(problems)
}

async fn check_source(client: &Client, namespace: &str, source: Source) -> Result<Option<Problem>, kube::Error> {
    let Source { field, object, key } = source;
    let values = read_values(client, namespace, &object).await?;
    let missing = match key {
        Some(key) => find_value(values.as_ref(), &object, &key).err(),
        None => values.is_none().then_some(Missing::Object(object)),
    };
    Ok(missing.map(|missing| Problem { field, message: missing.to_string(), passing: false }))
}
