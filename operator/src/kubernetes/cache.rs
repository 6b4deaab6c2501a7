//! Reflector stores: what watches have seen, selected by the label `app.kubernetes.io/managed-by=pgherd`. Reads are
//! stale by the watch's delay; the register is never read from here.

use std::{fmt::Debug, future::ready, sync::Arc};

use futures::StreamExt;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::{
    apps::v1::{Deployment, StatefulSet},
    batch::v1::Job,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
    rbac::v1::{Role, RoleBinding},
};
use kube::{
    Client, Resource, ResourceExt,
    runtime::{
        WatchStreamExt,
        reflector::{ObjectRef, Store, store},
        watcher,
        watcher::Event,
    },
};
use pgherd_crds::{
    Backup, BackupSchedule, PostgresCluster, PostgresRole,
    names::{MANAGER, keys},
};
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use super::{
    changes::Changes,
    client::watch_config,
    nodes::Nodes,
    scope::Scope,
    watched::{Watched, keep_readable},
};
use crate::telemetry::error_chain;

/// All stores.
#[derive(Clone)]
#[expect(missing_docs, reason = "each field is named after its kind")]
pub struct Stores {
    pub clusters: Store<PostgresCluster>,
    pub schedules: Store<BackupSchedule>,
    pub backups: Store<Backup>,
    pub postgres_roles: Store<PostgresRole>,
    /// Without what [`trim_pod`] drops.
    pub pods: Store<Pod>,
    pub claims: Store<PersistentVolumeClaim>,
    pub jobs: Store<Job>,
    pub stateful_sets: Store<StatefulSet>,
    pub deployments: Store<Deployment>,
    pub services: Store<Service>,
    pub config_maps: Store<ConfigMap>,
    pub accounts: Store<ServiceAccount>,
    pub roles: Store<Role>,
    pub role_bindings: Store<RoleBinding>,
    pub budgets: Store<PodDisruptionBudget>,
    pub network_policies: Store<NetworkPolicy>,
    pub nodes: Nodes,
    pub changes: Changes,
}

/// The tasks that fill the stores; dropping them ends the watches.
pub struct Watches(#[expect(dead_code, reason = "held for its drop")] JoinSet<()>);

impl Stores {
    /// Starts one watch for each kind.
    #[must_use]
    pub fn start(client: &Client, scope: &Scope) -> (Self, Watches) {
        let mut starter = Starter { client, scope, tasks: JoinSet::new(), changes: Changes::default() };
        let (nodes, watch_nodes) = Nodes::start(client);
        starter.tasks.spawn(watch_nodes);
        let stores = Self {
            // Their controller has a watch of its own.
            clusters: starter.start(None, |_| None, |_| ()),
            schedules: starter.start(None, |schedule: &BackupSchedule| Some(&schedule.spec.cluster_ref.name), |_| ()),
            backups: starter.start(None, |backup: &Backup| Some(&backup.spec.cluster_ref.name), |_| ()),
            postgres_roles: starter.start(None, |role: &PostgresRole| Some(&role.spec.cluster_ref.name), |_| ()),
            pods: starter.start(Some(managed()), find_cluster, trim_pod),
            claims: starter.start_owned(),
            jobs: starter.start_owned(),
            stateful_sets: starter.start_owned(),
            deployments: starter.start_owned(),
            services: starter.start_owned(),
            config_maps: starter.start_owned(),
            accounts: starter.start_owned(),
            roles: starter.start_owned(),
            role_bindings: starter.start_owned(),
            budgets: starter.start_owned(),
            network_policies: starter.start_owned(),
            nodes,
            changes: starter.changes,
        };
        (stores, Watches(starter.tasks))
    }

    /// Waits until every store holds what was there at the start: before, a missing object means nothing.
    pub async fn wait_until_ready(&self) {
        let Self {
            clusters,
            schedules,
            backups,
            pods,
            claims,
            jobs,
            stateful_sets,
            services,
            config_maps,
            accounts,
            roles,
            role_bindings,
            budgets,
            network_policies,
            // Failovers must not wait for them: the operator may have no right to read nodes, and be newer than the definitions that are there.
            nodes: _,
            postgres_roles: _,
            deployments: _,
            changes: _,
        } = self;
        wait(clusters).await;
        wait(schedules).await;
        wait(backups).await;
        wait(pods).await;
        wait(claims).await;
        wait(jobs).await;
        wait(stateful_sets).await;
        wait(services).await;
        wait(config_maps).await;
        wait(accounts).await;
        wait(roles).await;
        wait(role_bindings).await;
        wait(budgets).await;
        wait(network_policies).await;
    }
}

async fn wait<K>(store: &Store<K>)
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    if store.wait_until_ready().await.is_err() {
        tracing::error!(kind = %K::kind(&()), "a watch ended");
    }
}

fn managed() -> String {
    format!("{}={MANAGER}", keys::MANAGED_BY)
}

fn find_cluster<K: ResourceExt>(object: &K) -> Option<&String> {
    object.labels().get(keys::CLUSTER)
}

/// Pods take most of the operator's memory, and nobody reads the largest parts of them.
fn trim_pod(pod: &mut Pod) {
    let Some(spec) = &mut pod.spec else { return };
    spec.affinity = None;
    for container in spec.init_containers.iter_mut().flatten().chain(&mut spec.containers) {
        (container.env, container.volume_mounts, container.ports) = (None, None, None);
    }
    if let Some(volumes) = &mut spec.volumes {
        volumes.retain(|volume| volume.persistent_volume_claim.is_some());
        volumes.shrink_to_fit();
    }
}

struct Starter<'a> {
    client: &'a Client,
    scope: &'a Scope,
    tasks: JoinSet<()>,
    changes: Changes,
}

impl Starter<'_> {
    fn start_owned<K>(&mut self) -> Store<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned
            + Send
            + Sync
            + 'static,
    {
        self.start(Some(managed()), find_cluster, |_| ())
    }

    fn start<K>(&mut self, labels: Option<String>, cluster_of: fn(&K) -> Option<&String>, trim: fn(&mut K)) -> Store<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned
            + Send
            + Sync
            + 'static,
    {
        let config = watcher::Config { label_selector: labels, ..watch_config() };
        let (reader, writer) = store::<K>();
        let known = reader.clone();
        let events = watcher(self.scope.api::<Watched<K>>(self.client), config)
            .default_backoff()
            .filter_map(move |event| ready(event.map(|event| keep_readable(event, &known)).transpose()))
            .modify(trim)
            .reflect(writer);
        let changes = self.changes.clone();
        self.tasks.spawn(events.for_each(move |event| {
            match event {
                Ok(Event::Apply(object) | Event::Delete(object)) => {
                    if let Some(cluster) = cluster_of(&object) {
                        changes.tell(object.namespace().unwrap_or_default(), cluster.clone());
                    }
                }
                Ok(Event::InitDone) => changes.tell_all(),
                Ok(Event::Init | Event::InitApply(_)) => {}
                Err(error) => {
                    tracing::warn!(kind = %K::kind(&()), error = error_chain(&error), "a watch failed and begins again");
                }
            }
            ready(())
        }));
        reader
    }
}

/// The object with this name.
#[must_use]
pub fn get<K>(store: &Store<K>, namespace: &str, name: &str) -> Option<Arc<K>>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    store.get(&ObjectRef::new(name).within(namespace))
}

/// The objects that carry the label of this cluster, in no order.
#[must_use]
pub fn of_cluster<K>(store: &Store<K>, namespace: &str, cluster: &str) -> Vec<Arc<K>>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    store.state_filter(|object| {
        object.meta().namespace.as_deref() == Some(namespace)
            && find_cluster(object).is_some_and(|label| label == cluster)
    })
}

/// The Backups of this cluster, in no order.
#[must_use]
pub fn list_backups(store: &Store<Backup>, namespace: &str, cluster: &str) -> Vec<Arc<Backup>> {
    store.state_filter(|backup| {
        backup.metadata.namespace.as_deref() == Some(namespace) && backup.spec.cluster_ref.name == cluster
    })
}
