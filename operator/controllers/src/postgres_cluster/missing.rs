//! Checks that the objects that a new pod needs exist: before any pod restarts for a change of the spec, and now and then
//! because a pod can also end unplanned. It only reads.

mod needed;
#[cfg(test)]
mod tests;

use std::{fmt::Debug, time::Duration};

use futures::future::try_join_all;
use k8s_openapi::api::{core::v1::ServiceAccount, scheduling::v1::PriorityClass, storage::v1::StorageClass};
use kube::ResourceExt;
use pgherd_core::cluster::slowdown::Slowdown;
use pgherd_crds::{PostgresCluster, v1alpha1::conditions::PRIMARY_AVAILABLE};
use tokio::time::timeout;

use self::needed::{Needed, Object, find_outdated, list_needed};
use super::validate::Problem;
use crate::{
    clock::Now,
    kubernetes::client::{ApiClient, Kind},
    kubernetes::values::{Missing, find_value, read_values},
    telemetry::error_chain,
};

/// A failover may be waiting behind this check.
const TIMEOUT: Duration = Duration::from_secs(1);
/// A rollout can wait for days, and an object can be deleted meanwhile. So the check is repeated after this many milliseconds.
const REPEAT_MS: u64 = 5_000;
/// The same while no restart is planned.
const REPEAT_IDLE_MS: u64 = 60_000;

/// The result of the last check that the API server answered.
#[derive(Debug, Default)]
pub struct MissingMemory {
    generation: Option<i64>,
    needed: Vec<Needed>,
    at_ms: u64,
    problems: Vec<Problem>,
}

/// What is known of the objects that a new pod needs.
#[derive(Debug)]
pub struct Presence {
    /// One for each object that is missing.
    pub problems: Vec<Problem>,
    /// All objects of the present spec were found. False also if the API server has not answered yet.
    pub is_complete: bool,
}

impl MissingMemory {
    /// Asks the API server if the last result may be out of date. While it does not answer, the last problems hold.
    pub async fn observe(
        &mut self,
        client: &ApiClient,
        slowdown: Slowdown,
        cluster: &PostgresCluster,
        now: Now,
    ) -> Presence {
        let (generation, needed) = (cluster.metadata.generation, list_needed(cluster));
        let mut is_known = self.generation == generation && self.needed == needed;
        if !is_known || !self.problems.is_empty() || self.is_repeated(cluster, now) {
            // The agents report a deleted ServiceAccount themselves, and the status then has better advice.
            let is_routine = is_known && self.problems.is_empty() && find_outdated(cluster).is_none();
            let asked: Vec<Needed> = needed
                .iter()
                .filter(|needed| !is_routine || matches!(needed.object, Object::Values(..)))
                .cloned()
                .collect();
            if is_routine {
                // A slow API server must not delay every reconcile.
                self.at_ms = now.monotonic_ms;
            }
            match timeout(slowdown.stretch(TIMEOUT), find_missing(client, cluster, &asked)).await {
                Ok(Ok(problems)) => {
                    *self = Self { generation, needed, at_ms: now.monotonic_ms, problems };
                    is_known = true;
                }
                Ok(Err(error)) => {
                    tracing::warn!(error = error_chain(&error), "failed to check what the spec refers to")
                }
                Err(_) => tracing::warn!("the API server did not say in time whether the objects in the spec exist"),
            }
        }
        Presence { problems: self.problems.clone(), is_complete: is_known && self.problems.is_empty() }
    }

    /// A change that has already stopped the primary must go on, so the check is repeated only while the primary serves.
    fn is_repeated(&self, cluster: &PostgresCluster, now: Now) -> bool {
        let serves = cluster.status.as_ref().is_some_and(|status| status.is_true(PRIMARY_AVAILABLE));
        let age_ms = now.monotonic_ms.saturating_sub(self.at_ms);
        serves && (age_ms >= REPEAT_IDLE_MS || (age_ms >= REPEAT_MS && find_outdated(cluster).is_some()))
    }
}

async fn find_missing(
    client: &ApiClient,
    cluster: &PostgresCluster,
    needed: &[Needed],
) -> Result<Vec<Problem>, kube::Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let messages =
        try_join_all(needed.iter().map(|needed| explain_missing(client, &namespace, &needed.object))).await?;
    let problems = needed.iter().zip(messages).filter_map(|(needed, message)| {
        Some(Problem { field: needed.field.clone(), message: message?, passing: false })
    });
    Ok(problems.collect())
}

/// None if the object exists.
async fn explain_missing(client: &ApiClient, namespace: &str, object: &Object) -> Result<Option<String>, kube::Error> {
    Ok(match object {
        Object::Values(object, key) => {
            let values = read_values(client, namespace, object).await?;
            let missing = match key {
                Some(key) => find_value(values.as_ref(), object, key).err(),
                None => values.is_none().then(|| Missing::Object(object.clone())),
            };
            missing.map(|missing| missing.to_string())
        }
        Object::ServiceAccount(name) => {
            let account = client.get_metadata::<ServiceAccount>(namespace, name).await?;
            account.is_none().then(|| {
                format!("the ServiceAccount {name} does not exist in this namespace: create it, or correct the name")
            })
        }
        Object::PriorityClass(name) => is_absent::<PriorityClass>(client, name)
            .await?
            .then(|| format!("the PriorityClass {name} does not exist: create it, or correct the name")),
        Object::StorageClass(name) => is_absent::<StorageClass>(client, name).await?.then(|| {
            format!(
                "the StorageClass {name} does not exist: correct the name, or create the class. For volumes that you make by hand, its \
                 provisioner is kubernetes.io/no-provisioner"
            )
        }),
    })
}

/// An operator that watches only some namespaces may not read classes. It goes on, and undoes the change if a pod does not start.
async fn is_absent<K: Kind>(client: &ApiClient, name: &str) -> Result<bool, kube::Error> {
    match client.get_metadata::<K>("", name).await {
        Err(kube::Error::Api(status)) if status.is_forbidden() => Ok(false),
        found => Ok(found?.is_none()),
    }
}
